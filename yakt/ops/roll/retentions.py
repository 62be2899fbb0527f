"""Asks a broker by which defaults it deletes records, so that its answers before and after a restart can be compared.

One DescribeConfigs about the broker is enough, however many topics it has. Only the *values* in the response are in
force. A broker that has rejected its stored defaults can still name them as the source, and list them as synonyms.
"""

from collections.abc import Collection
from typing import NamedTuple, Protocol

from yakt.image.effective_configs import ConfigSource
from yakt.kafka import apis
from yakt.kafka.client import KafkaError
from yakt.kafka.messages import configs
from yakt.metadata.retention import PROPERTIES_OF, Loss, Values, losses_of_defaults
from yakt.metadata.rows import BROKER_CONFIG
from yakt.ops.brokers import defaults
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.brokers.liveness import check_error
from yakt.ops.roll.report import Report


class Retentions(NamedTuple):
    """A broker's answer: its effective defaults, and the stored ones that it knows of."""

    effective: Values
    stored: Values


class RestartGuard(Protocol):
    """Judges each broker that a roll restarts. No two calls overlap. A YaktError ends the roll."""

    async def before_restart(self, broker_ids: Collection[int]) -> None:
        """Called before the roll restarts these brokers. The round may still be put off."""

    async def after_restart(self, broker_ids: Collection[int], *, are_back: bool) -> None:
        """Called repeatedly while these brokers start, and with `are_back` before they get their leaderships."""


def request_for(broker_id: int) -> configs.DescribeConfigsRequest:
    """The question, which only that broker can answer."""
    names = tuple(name for names in PROPERTIES_OF.values() for name in names)
    resource = configs.DescribeConfigsResource(BROKER_CONFIG, str(broker_id), names)
    return configs.DescribeConfigsRequest((resource,), include_synonyms=True)


def retentions_in(response: configs.DescribeConfigsResponse) -> Retentions:
    """Raises KafkaError if the response has an error, or no retention."""
    for result in response.results:
        check_error(apis.DESCRIBE_CONFIGS, result.error_code)
    described = [config for result in response.results for config in result.configs]

    properties = {config.name: config.value for config in described if config.value is not None}
    effective = defaults.retention_values(defaults.effective_values(properties))
    if not effective:
        raise KafkaError("DescribeConfigs has reported no retention")

    # The first synonym overrides the later ones.
    stored = {
        synonym.name: synonym.value
        for config in described
        for synonym in reversed(config.synonyms)
        if synonym.source in (ConfigSource.BROKER, ConfigSource.CLUSTER) and synonym.value is not None
    }
    return Retentions(effective, defaults.retention_values(stored))


def certain_losses(before: Values, after: Values) -> list[Loss]:
    """The losses among the defaults that are known both before and after."""
    return [loss for loss in losses_of_defaults(before, after) if loss.is_certain]


def losses_by_restart(before: Retentions, after: Retentions, in_file: Values) -> list[Loss]:
    """The losses that no change of a stored default explains. `in_file` has what counts without a stored default."""
    changed = dict(before.stored.items() ^ after.stored.items())
    below_intended = {loss.key for loss in certain_losses({**in_file, **after.stored}, after.effective)}
    losses = certain_losses(before.effective, after.effective)
    return [loss for loss in losses if loss.key not in changed or loss.key in below_intended]


def describe_loss(loss: Loss) -> str:
    """The setting, both values, and what the broker deletes."""
    return f"{PROPERTIES_OF[loss.key][0]} is {loss.change}, with which {loss.effect}"


class RetentionWarnings:
    """The guard of `yakt roll`, which cannot know whether a shorter retention is intended."""

    def __init__(self, links: BrokerLinks, report: Report) -> None:
        self._links = links
        self._report = report
        self._before: dict[int, Retentions] = {}

    async def before_restart(self, broker_ids: Collection[int]) -> None:
        for broker_id in broker_ids:
            if answer := await self._ask(broker_id):
                self._before[broker_id] = answer

    async def after_restart(self, broker_ids: Collection[int], *, are_back: bool) -> None:
        if not are_back:
            return
        for broker_id in sorted(self._before.keys() & broker_ids):
            before = self._before.pop(broker_id)
            after = await self._ask(broker_id) or before
            unexplained = losses_by_restart(before, after, {})
            for loss in certain_losses(before.effective, after.effective):
                text = f"broker {broker_id} keeps less since its restart: {describe_loss(loss)}"
                if loss not in unexplained:
                    # Only the quorum could confirm the change, and a roll may reach nothing but brokers.
                    text += (
                        ". The broker reports a changed dynamic config, but a starting broker can also revive a "
                        "deleted one, or reject a stored one"
                    )
                self._report.warn_once(
                    f"{text}. If you do not mean that, stop this roll and that broker now: see "
                    "docs/shortened-retention.md"
                )

    async def _ask(self, broker_id: int) -> Retentions | None:
        try:
            return retentions_in(await self._links.ask_broker(broker_id, apis.DESCRIBE_CONFIGS, request_for(broker_id)))
        except KafkaError as exc:
            self._report.warn_once(f"broker {broker_id} could not be asked for its retentions: {exc}")
            return None
