"""The real `ports.Brokers`: asks each broker itself, with the login and on the listener that the roll uses."""

from collections.abc import Sequence
from contextlib import closing

import trio

from yakt.errors import YaktError
from yakt.kafka import apis
from yakt.kafka.client import ClientSettings
from yakt.ops.apply.goal import Goal, Server
from yakt.ops.apply.roller import addresses_of, broker_options, parse_roll_options
from yakt.ops.brokers.admin import for_each_broker
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.command_config.client_settings import load_client_settings
from yakt.ops.directory.reading import ClusterDirectory
from yakt.ops.roll.retentions import Retentions, request_for, retentions_in

BRIEF_S = 5.0
"""A broker that is still starting holds up the answers of the others for this long."""
PATIENT_S = 30.0


class KafkaBrokers:
    """`roll_options` are the user's, and can name another listener and login."""

    def __init__(self, directory: ClusterDirectory, goal: Goal, roll_options: Sequence[str]) -> None:
        self._directory = directory
        self._goal = goal
        self._given = parse_roll_options(roll_options)

    def retentions(
        self, brokers: Sequence[Server], *, is_patient: bool
    ) -> tuple[dict[Server, Retentions], dict[Server, str]]:
        if not brokers:
            return {}, {}
        try:
            with broker_options(self._directory, self._goal) as options:
                settings = load_client_settings(
                    self._given.command_config or parse_roll_options(options).command_config
                )
        except YaktError as exc:
            return {}, dict.fromkeys(brokers, str(exc))

        by_id = {broker.id: broker for broker in brokers}
        limit_s = PATIENT_S if is_patient else BRIEF_S
        answers = {}
        failures = {}

        async def ask(broker_id: int) -> None:
            broker = by_id[broker_id]
            try:
                with trio.fail_after(limit_s):
                    answers[broker] = await self._ask(broker, settings)
            except trio.TooSlowError:
                failures[broker] = f"it has not answered within {limit_s:g} s"
            except YaktError as exc:
                failures[broker] = str(exc)

        trio.run(for_each_broker, by_id, ask)
        return answers, failures

    async def _ask(self, broker: Server, settings: ClientSettings) -> Retentions:
        bootstrap = self._given.bootstrap_server or addresses_of(self._goal, broker)
        request = request_for(broker.id)
        with closing(BrokerLinks(bootstrap, settings, self._goal.cluster_id, client_id="yakt-apply")) as links:
            await links.connect()
            if self._given.bootstrap_server:
                return retentions_in(await links.ask_broker(broker.id, apis.DESCRIBE_CONFIGS, request))
            return retentions_in(await links.ask_at(links.addresses[0], apis.DESCRIBE_CONFIGS, request))
