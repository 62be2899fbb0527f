"""Decides whether a report of log directories (AssignReplicasToDirs) comes from the registered process. Pure.

The request's broker epoch does not prove that. A Kafka broker reads this epoch from the metadata log, and acts on that
log before it has registered. So the report can come from a process that was restarted within its predecessor's
session, or from one with a copied `node.id`. It then carries the epoch of the other process. Kafka's controller
believes such a report, which does harm in two ways:

- The metadata forgets the old directory of a replica that is now empty. Nothing is left by which `replaced_disks`
  could recognize that replica, so it can be elected, and the other replicas delete their records.
- A healthy broker's replicas are assigned to a directory that it does not have, which takes them offline.

A broker repeats its report until it is accepted, and a restarted process succeeds once it has registered. Fenced
brokers are no exception, since crash detection fences the predecessor at once. But each refusal makes the broker pause
for up to 10 s, so its replicas may catch up before the next report. `rebuilt_replicas` lets them lead nevertheless.

The evidence from heartbeats is in the sessions. A new leader starts without it, and so refuses more reports, not fewer.
"""

from yakt.controller.decision import DecisionContext
from yakt.controller.replaced_disks import is_emptied_by
from yakt.ids import format_uuid
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.commands import AssignDirectories
from yakt.metadata.directories import is_reserved
from yakt.metadata.rows import BrokerRow


def check_reporter(state: State, broker: BrokerRow, command: AssignDirectories, context: DecisionContext) -> None:
    """Raise RefusedError (STALE_BROKER_EPOCH) if the report may come from another process than the registered one."""
    session = context.sessions.get(broker.id, broker.epoch)

    # A process with a new disk gives itself away. The registered one has named each of its directories, either in its
    # registration or, after the directory has failed, in every heartbeat.
    failed = () if session is None else session.failed_directories
    for directory in dict.fromkeys(directory for directory, _, _ in command.assigned):
        is_named = broker.is_online(directory) or directory in failed
        if not is_named and not is_reserved(directory):
            why = f"that process has not named the log directory {format_uuid(directory)}"
            raise errors.unproven_reporter(broker.id, broker.epoch, why)

    # A process that has lost one of several disks creates empty replicas on the remaining ones, and its report looks
    # like a move between disks. But a process has to fetch the metadata log before it can report anything, and at
    # most one heartbeat of its dead predecessor can arrive after that.
    has_several_disks = len(broker.directories) > 1
    is_known_to_run = session is not None and session.awaited_heartbeats <= 0
    if has_several_disks and not is_known_to_run and _moves_a_replica(state, broker, command, context):
        raise errors.unproven_reporter(broker.id, broker.epoch, "that process must first send another heartbeat")


def _moves_a_replica(state: State, broker: BrokerRow, command: AssignDirectories, context: DecisionContext) -> bool:
    """Whether the report would give a replica another directory, and not the mark of a replica that may be empty."""
    for directory, topic_id, number in command.assigned:
        row = state.partitions.get((topic_id, number))
        if row is None or broker.id not in row.replicas or row.directory_on(broker.id) == directory:
            continue
        if not is_emptied_by(row, broker, directory, context.settings.cluster_id):
            return True
    return False
