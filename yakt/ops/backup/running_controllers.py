"""Asks Kafka's controllers whether they run, before one of them is restored, or nodes replace them.

The restored controller has an epoch that is a million higher, so it would take over a quorum that works, and all that
is newer than the backup would be lost. `running_voters` does the same for YAKt's own nodes, and has the same answers.
"""

import contextlib
import ssl
from collections.abc import Iterator, Sequence

import attrs
import trio

from yakt.console.output import complain
from yakt.errors import RefusedError
from yakt.ids import Epoch, NodeId, OffsetAndEpoch
from yakt.kafka.client import ClientSettings, Connection, KafkaError, KafkaRefusalError, UnreachedError, connect
from yakt.kafka.messages.fetch import FetchPartition
from yakt.net.address import Address
from yakt.ops.backup.backup_file import Backup
from yakt.ops.backup.running_voters import NotReached, Silent
from yakt.ops.follow import requests
from yakt.ops.follow.search import ASK_AGAIN_S, ELECTION_S

ANSWER_S = 5.0
VOTE_KEY = 52
"""The key of the Vote API, which Kafka's controllers use to elect their leader."""
_ANY_HOST = ("", "0.0.0.0", "::")


@attrs.frozen
class Answered:
    """A controller of this cluster is running. `has_restore` means that it is the leader and its log starts with this
    very restore.
    """

    leader_id: int | None
    epoch: int
    has_restore: bool = False
    takes_votes: bool = True
    """False for a YAKt node. A Kafka controller cannot take over a YAKt quorum, so that quorum's leader is ignored."""


def check_controllers(
    backup: Backup,
    named: Sequence[Address],
    settings: ClientSettings,
    cluster_id: str,
    restored: OffsetAndEpoch,
    *,
    is_unchecked: bool,
) -> None:
    """Ask the controllers that the user has `named`, or else those of the backup, and warn of what stays unknown.

    Raises RefusedError if there is a leader, unless it started from the snapshot `restored`. Unless `is_unchecked`,
    also raises it if something listens at an address but cannot be queried.
    """
    known = {} if named else _addresses_in(backup)
    addresses = list(dict.fromkeys(named or known.values()))
    settings = attrs.evolve(settings, client_id="yakt-restore", silence_s=ANSWER_S)
    found = trio.run(_ask_all, addresses, settings, cluster_id, restored)
    answers = [one for one in found.values() if isinstance(one, Answered)]
    restored_epochs = {one.epoch for one in answers if one.has_restore}
    for address, one in found.items():
        if isinstance(one, Answered) and one.leader_id is not None and one.epoch not in restored_epochs:
            raise RefusedError(
                "CONFLICT",
                f"nothing was changed: the quorum works: the controller at {address} runs, and says that node "
                f"{one.leader_id} leads epoch {one.epoch}. If only this controller has lost its log, it needs no "
                "backup: it fetches the log from the leader. To roll back to the backup, stop all controllers first",
            )
    for address, one in found.items():
        if isinstance(one, Silent) and not is_unchecked:
            raise RefusedError(
                "CONFLICT",
                f"nothing was changed: a controller may still run: something listens at {address}, but could not be "
                f"asked ({one.why}). If you are sure that it is not a controller of this cluster, add --unchecked",
            )
    for warning in _warnings(found, [] if named else [one for one in backup.voters if one not in known]):
        complain(f"warning: {warning}")


def check_combined_servers(backup: Backup, cluster_id: str) -> None:
    """Raise RefusedError if the quorum of the combined servers that nodes replace still works, and warn if it may.

    The nodes would lack the topics and the ISR changes that this quorum still commits, so brokers would lose records.
    """
    addresses = list(dict.fromkeys(_addresses_in(backup).values()))
    settings = ClientSettings(client_id="yakt-restore", silence_s=ANSWER_S)
    found = trio.run(_ask_all, addresses, settings, cluster_id, None)
    for address, one in found.items():
        if isinstance(one, Answered) and one.leader_id is not None:
            raise RefusedError(
                "CONFLICT",
                f"nothing was changed: Kafka's controller at {address} still runs, and says that server "
                f"{one.leader_id} leads. Stop all servers, and then choose the most recent log. To try a restore "
                "while they run, use another `id` in [cluster]",
            )
    advice = "If so, stop it, empty this node's directory, and restore again from the most recent log."
    if not found:
        complain(f"warning: a Kafka server may still run: the source does not have their addresses. {advice}")
    for address, one in found.items():
        if isinstance(one, Silent | NotReached):
            complain(f"warning: a Kafka server may still run at {address} ({one.why}). {advice}")
        elif one is not None and one.takes_votes:
            complain(f"warning: a Kafka server seems to run at {address}, without a leader. {advice}")


def _warnings(found: dict[Address, Answered | Silent | NotReached | None], unnamed: list[int]) -> Iterator[str]:
    if unnamed or not found:
        who = f"the voters {', '.join(map(str, unnamed))}" if unnamed else "the other controllers"
        yield (
            f"could not check whether {who} still run, because the backup does not have their addresses. Make sure "
            "that they are stopped, or list all controllers with --controllers HOST:PORT,…"
        )
    for address, one in found.items():
        if isinstance(one, Silent | NotReached):
            yield (
                f"could not check whether a controller still runs at {address} ({one.why}). Make sure on its machine "
                "that it is stopped, and stays stopped."
            )
        elif one is not None and not one.takes_votes:
            yield f"a node of YAKt runs at {address}: stop it before Kafka starts. What it commits is not restored."
        elif one is not None and one.leader_id is None:
            yield (
                f"a controller runs at {address}, without a leader. Unless it was restored in the same way, stop it "
                "first."
            )


def _addresses_in(backup: Backup) -> dict[int, Address]:
    """Where the voters listen: from their record at kraft.version 1, and from the controllers' registrations."""
    image = backup.image
    places = {
        row.record.controller_id: [(at.host, at.port) for at in row.record.end_points]
        for row in image.controllers.rows()
        if not backup.voters or row.record.controller_id in backup.voters
    }
    for voter in () if image.voters is None else image.voters.voters:
        places[voter.id] = [(at.host, at.port) for at in voter.endpoints] + places.get(voter.id, [])
    usable = {node: [at for at in ats if at[0] not in _ANY_HOST and at[1]] for node, ats in places.items()}
    return {node: Address(*ats[0]) for node, ats in sorted(usable.items()) if ats}


async def _ask_all(
    addresses: Sequence[Address], settings: ClientSettings, cluster_id: str, restored: OffsetAndEpoch | None
) -> dict[Address, Answered | Silent | NotReached | None]:
    """What runs at each address. None: nothing listens there, or a controller of another cluster does."""
    found: dict[Address, Answered | Silent | NotReached | None] = dict.fromkeys(addresses)

    async def ask(address: Address) -> None:
        began, has_greeted = trio.current_time(), False
        try:
            with trio.fail_after(ELECTION_S + 3 * ANSWER_S):
                async with connect(address, settings) as connection:
                    has_greeted = True
                    found[address] = await _look(connection, cluster_id, restored)
        except UnreachedError as exc:
            found[address] = None if exc.is_refused else NotReached(exc.reason)
        except requests.OtherClusterError:
            pass
        except trio.TooSlowError:
            found[address] = Silent("it does not finish its answer")
        except KafkaError as exc:
            # A proxy for a controller that is gone accepts the connection, and closes it at once.
            is_there = has_greeted or isinstance(exc, KafkaRefusalError) or trio.current_time() - began >= ANSWER_S
            found[address] = Silent(str(exc)) if is_there or await _answers(address) else NotReached(str(exc))

    async with trio.open_nursery() as nursery:
        for address in addresses:
            nursery.start_soon(ask, address)
    return found


async def _look(connection: Connection, cluster_id: str, restored: OffsetAndEpoch | None) -> Answered:
    """Ask until the controller names a leader, or for as long as an election takes."""
    until = trio.current_time() + ELECTION_S
    while True:
        result, _ = await requests.fetch(connection, cluster_id, FetchPartition(0, 0, requests.PAST_THE_END, 0))
        leader_id, epoch = result.current_leader.leader_id, result.current_leader.leader_epoch
        if VOTE_KEY not in connection.offered_keys:
            return Answered(None, epoch, takes_votes=False)
        if leader_id >= 0:
            if restored is None or epoch < restored.epoch:  # Kafka logs an error if it is asked for a missing snapshot.
                return Answered(leader_id, epoch)
            leader = requests.KafkaLeader(connection, cluster_id, NodeId(leader_id), Epoch(epoch))
            return Answered(leader_id, epoch, await leader.fetch_snapshot(restored, 0, 1) is not None)
        if trio.current_time() >= until:
            return Answered(None, epoch)
        await trio.sleep(ASK_AGAIN_S)


async def _answers(address: Address) -> bool:
    """Whether something answers with TLS or without it, whatever the user's settings say. No login is sent."""
    if await _speaks_tls(address):
        return True
    with contextlib.suppress(KafkaError):
        async with connect(address, ClientSettings(client_id="yakt-restore", silence_s=ANSWER_S)):
            return True
    return False


async def _speaks_tls(address: Address) -> bool:
    """Whether the first message of a handshake is answered. The rest could fail for lack of a client certificate."""
    hello = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), hello, False, address.host).do_handshake()
    with contextlib.suppress(OSError, trio.BrokenResourceError), trio.move_on_after(ANSWER_S):
        async with await trio.open_tcp_stream(address.host, address.port) as stream:
            await stream.send_all(hello.read())
            return bool(await stream.receive_some(1))
    return False
