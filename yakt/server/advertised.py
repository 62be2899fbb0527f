"""Reports in HEALTH when the log advertises a voter address to Kafka's brokers that works only on the voter's own
machine.
"""

from collections.abc import Callable
from contextlib import suppress

from yakt.config.exposure import are_several_machines, loopback_advertised
from yakt.ids import NodeId
from yakt.image.state import State
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.net.address import Address
from yakt.net.listening import is_loopback
from yakt.queries.joining import advertised_address
from yakt.raft.voters import VoterSet


def advertised_troubles(voters: VoterSet, state: State, peer_address: Callable[[NodeId], str | None]) -> list[Reason]:
    """A HEALTH reason for each such voter.

    The level of kraft.version does not matter, because brokers fetch from the leader's advertised address at any level.
    """
    hosts: dict[NodeId, str] = {}
    for voter in voters.ids:
        with suppress(ValueError):  # The address may be unknown.
            hosts[voter] = Address.parse(peer_address(voter) or "").host

    addresses = {voter: _kafka_address(voters, state, voter) for voter in voters.ids}
    loopback = {voter: address for voter, address in addresses.items() if address and is_loopback(address.host)}
    if not loopback or not are_several_machines(hosts.values()):
        return []
    return [
        Reason(ReasonCode.LOOPBACK_ADVERTISED, loopback_advertised(voter, address, hosts.get(voter, "HOST")))
        for voter, address in loopback.items()
    ]


def _kafka_address(voters: VoterSet, state: State, voter: NodeId) -> Address | None:
    """Below kraft.version 1, the log has a voter's address only in that voter's registration."""
    if not voters.kraft_version:
        return advertised_address(state, voter)
    return next((Address(point.host, point.port) for point in voters.endpoints(voter)), None)
