"""A controller of Kafka's and a node of YAKt that get the same requests, and whose answers are compared.

The brokers are only registered: no process runs for them.
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import attrs
import trio

from tests.kafka.harness import Client, KafkaServer, running_server
from tests.kafka.lab.kafka_controller import AT_3_9, KafkaController
from tests.kafka.lab.tools import Tools
from tests.node.cluster import CLUSTER_ID
from yakt.ids import Uuid
from yakt.kafka import apis
from yakt.kafka.apis import Api
from yakt.kafka.messages import brokers as wire
from yakt.lab.dev import processes
from yakt.lab.dev.configs import dev_configs

BROKERS = (1, 2, 3, 4, 5)
CONTROLLER_ID = 3000
START_S = 120.0
SESSION_MS = 3_600_000
NO_LIMIT = 2**62
"""A metadata offset that every record is below: a broker that names it has caught up."""


@attrs.define(eq=False)
class Twins:
    """The two controllers. `epochs` are those of the brokers, first at Kafka's controller and then at YAKt's node."""

    kafka: Client
    yakt: Client
    server: KafkaServer
    data: Path
    """The directory of Kafka's controller."""
    epochs: dict[int, tuple[int, int]] = attrs.Factory(dict)

    async def ask(self, api: Api, version: int, body: Any, client_id: str = "tool") -> tuple[Any, Any]:
        """The responses of Kafka's controller and of YAKt's node."""
        return (
            await self.kafka.ask(api, version, body, client_id),
            await self.yakt.ask(api, version, body, client_id),
        )

    async def register(self, broker_id: int, levels: Sequence[tuple[str, int, int]]) -> None:
        """Register a broker at both, and unfence it."""
        request = wire.BrokerRegistrationRequest(
            broker_id,
            CLUSTER_ID,
            Uuid(bytes([broker_id]) * 16),
            (wire.BrokerRegistrationListener("PLAINTEXT", "127.0.0.1", 9000 + broker_id),),
            tuple(wire.BrokerRegistrationFeature(*level) for level in levels),
            log_dirs=(Uuid(bytes([100 + broker_id]) * 16),),
        )
        ours, theirs = await self.ask(apis.BROKER_REGISTRATION, 4, request)
        assert ours.error_code == theirs.error_code == 0, (ours, theirs)
        self.epochs[broker_id] = ours.broker_epoch, theirs.broker_epoch
        assert await self.beat(broker_id) == (False, False)

    async def beat(self, broker_id: int, *, want_fence: bool = False) -> tuple[bool, bool]:
        """Send a heartbeat to both; returns whether the broker is fenced."""
        fenced = []
        for client, epoch in zip((self.kafka, self.yakt), self.epochs[broker_id], strict=True):
            answer = await client.ask(
                apis.BROKER_HEARTBEAT, 1, wire.BrokerHeartbeatRequest(broker_id, epoch, NO_LIMIT, want_fence)
            )
            assert answer.error_code == 0, answer
            fenced.append(answer.is_fenced)
        return fenced[0], fenced[1]


FEATURES = (("metadata.version", 1, 33), ("kraft.version", 0, 1), ("group.version", 0, 1),
            ("transaction.version", 0, 2), ("eligible.leader.replicas.version", 0, 1), ("share.version", 0, 2),
            ("streams.version", 0, 1))  # fmt: skip


@asynccontextmanager
async def running_twins(
    tools: Tools, directory: Path, *, has_tiered_storage: bool = False, properties=(), **settings
) -> AsyncIterator[Twins]:
    """Start both controllers, with the brokers `BROKERS`. Kafka gets the `properties`, and YAKt the `settings`."""
    listener = dev_configs(directory, nodes=1, base_port=0)[0].kafka
    assert listener is not None
    port = listener.listen.port
    controller = KafkaController(
        id=CONTROLLER_ID, port=port, voters=[f"{CONTROLLER_ID}@127.0.0.1:{port}"], data=directory / "kafka",
        release=tools.release, log_path=directory / "kafka.log", report=lambda line: None,
        more={
            "broker.session.timeout.ms": str(SESSION_MS),
            "remote.log.storage.system.enable": str(has_tiered_storage).lower(),
            **dict(properties),
        },
    )  # fmt: skip
    controller.format(tools, CLUSTER_ID, *AT_3_9)
    async with (
        trio.open_nursery() as nursery,
        running_server(
            broker_session_timeout_ms=SESSION_MS,
            tiered_storage=has_tiered_storage,
            **{"is_formatted": True, "default_replication": 1, "min_insync_replicas": 1, **settings},
        ) as server,
    ):
        controller.start(nursery)
        try:
            await processes.wait_serving([controller], START_S)
            async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
                twins = Twins(Client(stream), await server.connect(), server, controller.data)
                for broker_id in BROKERS:
                    await twins.register(broker_id, FEATURES)
                yield twins
        finally:
            with trio.CancelScope(shield=True):
                await controller.kill()
        nursery.cancel_scope.cancel()
