"""Lets a replica lead that has caught up on a new disk before its broker has reported that disk. Pure.

A broker that restarts within its old session sends reports that `directory_reports` refuses, and Kafka pauses for up to
10 s after each refusal. Meanwhile the broker registers, and its replicas catch up. They join the ISR while the metadata
still has their old directory, in which they cannot lead. If the leader stopped then, the partition would go offline,
and the late report would mark these replicas as empty (`replaced_disks`).

So a replica that joins the ISR from a directory that its broker no longer has is *rebuilt*: it gets the directory that
a new replica would get. Such a join has two other causes, in which the replica keeps its directory:

- Somebody has typed PARTITION ISR, or a process that has not registered has fetched. Only the member's broker epoch in
  the request shows that the registered process has caught up.
- The replica caught up just before its disk failed. Each heartbeat names the failed directories.

A new controller that has had no heartbeat cannot tell a new disk from a failed one. It then fails the whole request,
which Kafka's leaders repeat every 50 ms. That ends with the first heartbeat, or with the broker's session.
INELIGIBLE_REPLICA for the one partition would not do: each such refusal must raise the partition epoch, so the leader
would fill the log by asking again.
"""

from yakt.controller.decision import DecisionContext
from yakt.controller.partition_change import default_directory
from yakt.errors import RefusedError
from yakt.ids import Uuid
from yakt.image.lookups import find_broker
from yakt.image.state import State
from yakt.metadata.commands import IsrChange
from yakt.metadata.directories import LOST
from yakt.metadata.rows import PartitionRow


class HeartbeatAwaitedError(RefusedError):
    """Fails a whole AlterPartition request. After this code, a leader keeps waiting for the new member's fetches."""

    def __init__(self, broker_id: int) -> None:
        message = f"broker {broker_id} lacks a replica's log directory, and this controller awaits its first heartbeat"
        super().__init__("TIMEOUT", message, kafka=7, retry=True)


def rebuilt_directories(
    state: State, row: PartitionRow, change: IsrChange, context: DecisionContext
) -> dict[int, Uuid]:
    """By broker, the directories of the replicas that a valid change of the ISR shows to be rebuilt.

    Raises HeartbeatAwaitedError if that is not known yet.
    """
    directories = {}
    for member, epoch in change.isr:
        if member in row.isr or epoch == -1:
            continue
        broker = find_broker(state, member)
        directory = row.directory_on(member)
        if directory == LOST or broker.is_online(directory):  # Any join removes the mark LOST.
            continue

        session = context.sessions.get(member, broker.epoch)
        if session is None or session.applied_offset < 0:
            raise HeartbeatAwaitedError(member)
        if directory not in session.failed_directories:
            directories[member] = default_directory(broker)
    return directories
