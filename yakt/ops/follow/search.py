"""Finds Kafka's active controller.

Any controller answers a Fetch of epoch 0 with the leader and its epoch, and from Kafka 3.9 on with its address. The
given addresses go first, since they may be forwarded ports, and the leader is where a Fetch of its epoch succeeds.
"""

from collections.abc import Sequence

import attrs
import trio

from yakt.ids import Epoch, NodeId
from yakt.kafka.client import ClientSettings, Connection, KafkaError, KafkaRefusalError, connect
from yakt.kafka.messages.fetch import FetchPartition
from yakt.net.address import Address
from yakt.ops.follow import requests
from yakt.ops.follow.requests import PAST_THE_END, KafkaLeader

ELECTION_S = 6.0
"""Seconds for which one search keeps asking a controller that is not the leader."""
ASK_AGAIN_S = 0.25
HEAD_START_S = 0.5
"""Seconds by which the configured addresses are tried before those that Kafka advertises."""
NAMED_MAX = 16


@attrs.define(eq=False)
class LeaderSearch:
    """Remembers the addresses that Kafka has named, from one search to the next."""

    given: Sequence[Address]
    settings: ClientSettings
    cluster_id: str | None
    _named: dict[Address, None] = attrs.Factory(dict)

    async def find(self, least_epoch: int = 0) -> tuple[Address, NodeId, Epoch]:
        """The leader. One below `least_epoch` is taken only if no other is found. Raises KafkaError."""
        found: list[tuple[Address, NodeId, Epoch]] = []
        errors: list[KafkaError] = []
        asked = set(self.given)
        until = trio.current_time() + ELECTION_S

        def ask_named() -> None:
            for address in self._named.keys() - asked:
                asked.add(address)
                nursery.start_soon(ask, address, HEAD_START_S)

        async def ask(address: Address, delay: float) -> None:
            await trio.sleep(delay)
            try:
                async with connect(address, self.settings) as connection:
                    while (leader := await self._look(connection)) is None or leader.epoch < least_epoch:
                        ask_named()
                        if trio.current_time() >= until:
                            break
                        await trio.sleep(ASK_AGAIN_S)
                    if leader is not None:
                        found.append((address, leader.id, leader.epoch))
                        if leader.epoch >= least_epoch:
                            nursery.cancel_scope.cancel()
            except KafkaError as exc:
                errors.append(exc)

        async with trio.open_nursery() as nursery:
            for address in self.given:
                nursery.start_soon(ask, address, 0)
            ask_named()
        if found:
            return max(found, key=lambda one: one[2])
        errors.sort(key=str)  # so that the same problem gives the same message, which is logged only once
        worst = max(errors, key=lambda exc: isinstance(exc, KafkaRefusalError), default=None)
        if worst is not None and (isinstance(worst, KafkaRefusalError) or len(errors) == len(asked)):
            raise worst
        raise KafkaError(
            "none of the controllers that answer is the leader: list all controllers, and check that a majority of "
            "them is running" + ("" if worst is None else f"; {worst}")
        )

    async def _look(self, connection: Connection) -> KafkaLeader | None:
        """The controller at the other end, if it is the leader and knows its high watermark."""
        result, address = await requests.fetch(connection, self.cluster_id, FetchPartition(0, 0, PAST_THE_END, 0))
        if address is not None:
            self._named[address] = None
            if len(self._named) > NAMED_MAX:
                del self._named[next(iter(self._named))]
        leader_id, epoch = NodeId(result.current_leader.leader_id), Epoch(result.current_leader.leader_epoch)
        if leader_id < 0:
            return None
        result, _ = await requests.fetch(connection, self.cluster_id, FetchPartition(0, epoch, PAST_THE_END, epoch))
        if result.error_code or result.high_watermark < 0:
            return None
        return KafkaLeader(connection, self.cluster_id, leader_id, epoch)
