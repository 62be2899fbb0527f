"""What the commands of one AlterConfigs request would change, and which records brokers could then delete.

The commands are judged by this node's image, before the controller decides them. The defaults in the brokers' files
are known only as far as `broker_properties` repeats them, and a change from an unknown value can be a loss.
"""

from collections.abc import Iterator, Mapping
from functools import cached_property

import attrs

from yakt.controller.configs import configs_after
from yakt.kafka.request_context import RequestContext
from yakt.metadata import config_keys, retention
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.broker_properties import defaults_of
from yakt.metadata.commands import AlterConfigs
from yakt.metadata.retention import Loss, Values
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG

_STORED_DEFAULTS = {BROKER_SYNONYMS[key]: key for key in retention.TOPIC_KEYS if key in BROKER_SYNONYMS}
"""By config of brokers, the config of topics whose default it is."""


@attrs.frozen(slots=False)
class ConfigChanges:
    """Judges the commands of one request. A method raises the controller's RefusedError for an invalid command."""

    _context: RequestContext

    def changed_keys(self, command: AlterConfigs) -> list[str]:
        """The configs of a broker that get another value, or are deleted."""
        before = self._context.image.configs_set(BROKER_CONFIG, command.entity.name)
        after = configs_after(self._context.image, command)
        return [key for key in before | after if before.get(key) != after.get(key)]

    def first_loss(self, command: AlterConfigs) -> Loss | None:
        """A way in which brokers could keep less after a change of a topic or of their defaults; None if none."""
        if command.entity.kind != "topic":
            return next(self._of_defaults(command), None)
        if self._is_safe_with_any_defaults(command):
            return None
        return next(self._of_topic(command), None)

    def _is_safe_with_any_defaults(self, command: AlterConfigs) -> bool:
        """Whether each change of a topic keeps all records, even if all other settings count as unknown.

        That is so for most commands. Not reading the defaults of each broker saves a tenth of such a request.
        """
        if command.replace:
            return False
        for change in command.changes:
            key = change.key
            if key not in retention.TOPIC_KEYS:
                continue
            if change.operation != "set":
                return False
            stored = self._context.image.config(TOPIC_CONFIG, command.entity.name, key)
            before = {} if stored is None else {key: stored}
            if retention.losses(before, {key: change.value}):
                return False
        return True

    def _of_topic(self, command: AlterConfigs) -> Iterator[Loss]:
        image = self._context.image
        if image.topics.get(command.entity.name) is None:
            return
        before = _of_retention(image.configs_set(TOPIC_CONFIG, command.entity.name))
        after = _of_retention(configs_after(image, command))
        if before == after:
            return
        for key, value in after.items():
            if value != before.get(key):  # A mistyped value would otherwise be denied as an unknown one.
                config_keys.check_value("topic", key, value)

        # A partition can move to any broker, so the defaults of each count.
        for defaults in self._defaults_of_brokers:
            yield from retention.losses({**defaults, **before}, {**defaults, **after})

    def _of_defaults(self, command: AlterConfigs) -> Iterator[Loss]:
        image = self._context.image
        inherited = self._of_cluster if command.entity.name else self._in_files
        before = _stored_in(image.configs_set(BROKER_CONFIG, command.entity.name))
        after = _stored_in(configs_after(image, command))
        yield from retention.losses_of_defaults({**inherited, **before}, {**inherited, **after})

    @cached_property
    def _in_files(self) -> Values:
        return {retention.TIERED: "false", **_of_retention(defaults_of(self._context.static_configs, {}))}

    @cached_property
    def _of_cluster(self) -> Values:
        return {**self._in_files, **_stored_in(self._context.image.configs_set(BROKER_CONFIG, ""))}

    @cached_property
    def _defaults_of_brokers(self) -> list[Values]:
        """Each distinct set of defaults. Most clusters have one, however many brokers and topics a request concerns."""
        image = self._context.image
        own = (_stored_in(image.configs_set(BROKER_CONFIG, str(broker))) for broker in image.broker_ids())
        distinct = dict.fromkeys([(), *(tuple(sorted(values.items())) for values in own)])
        return [{**self._of_cluster, **dict(values)} for values in distinct]


def _of_retention(topic_configs: Mapping[str, str]) -> Values:
    return {key: topic_configs[key] for key in retention.TOPIC_KEYS if key in topic_configs}


def _stored_in(broker_configs: Mapping[str, str]) -> Values:
    return {key: broker_configs[name] for name, key in _STORED_DEFAULTS.items() if name in broker_configs}
