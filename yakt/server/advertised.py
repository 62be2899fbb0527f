"""Reports in HEALTH when the log advertises a voter address to Kafka's brokers that works only on the voter's own
machine.
"""

from collections.abc import Callable
from contextlib import suppress

from yakt.config.exposure import are_several_machines, loopback_advertised
from yakt.ids import NodeId
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.net.address import Address
from yakt.net.listening import is_loopback
from yakt.raft.voters import VoterSet


def advertised_troubles(voters: VoterSet, peer_address: Callable[[NodeId], str | None]) -> list[Reason]:
    """A HEALTH reason for each such voter.

    Below kraft.version 1 there is no reason: the log has no addresses then, and brokers use those of their own files.
    """
    hosts: dict[NodeId, str] = {}
    for voter in voters.ids:
        with suppress(ValueError):  # The address may be unknown.
            hosts[voter] = Address.parse(peer_address(voter) or "").host
    if not voters.kraft_version or not are_several_machines(hosts.values()):
        return []
    return [
        Reason(
            ReasonCode.LOOPBACK_ADVERTISED,
            loopback_advertised(voter, Address(point.host, point.port), hosts.get(voter, "HOST")),
        )
        for voter in voters.ids
        for point in voters.endpoints(voter)[:1]
        if is_loopback(point.host)
    ]
