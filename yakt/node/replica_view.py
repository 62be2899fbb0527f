"""The view of a log that a driver replicates: at a voter, and at `yakt follow`."""

from collections.abc import Callable
from functools import partial

import attrs

from yakt.ids import Instant, NodeId, Uuid
from yakt.metadata.request import Confirmation, Options
from yakt.node.log_view import LogView
from yakt.node.replica.driver import Driver
from yakt.node.replica.request_groups import ReadGroup
from yakt.node.scrubber import Scrubber
from yakt.node.unclean_election_log import UncleanElectionLog
from yakt.raft.statistics import Statistics


@attrs.define(eq=False, kw_only=True)
class ReplicaView(LogView):
    """A view whose reads are confirmed by the leader."""

    driver: Driver
    scrubber: Scrubber
    unclean_election_log: UncleanElectionLog = attrs.field(
        init=False, default=attrs.Factory(lambda self: UncleanElectionLog(self.driver), takes_self=True)
    )

    def note_applied(self) -> None:
        self.unclean_election_log.note_applied()

    def submit_reads(self, group: ReadGroup, options: Options) -> None:
        if options.min_offset is not None:
            group.wait_end = options.min_offset + 1
        must_confirm = options.read == "fresh" and options.min_offset is None

        shared = options.confirmation
        if must_confirm and shared is not None:
            must_confirm = not shared.covers(self.present.end_offset)
            group.serve = partial(_serve_confirmed, shared, group.serve)
        self.driver.submit_reads(group, confirm=must_confirm)

    def end_turn(self) -> None:
        self.driver.end_turn()

    def may_join(self, group: ReadGroup) -> bool:
        return group.ticket > self.driver.core.read_tickets.asked

    def now(self) -> Instant:
        return self.driver.environment.now()

    def lineage_id(self) -> Uuid | None:
        return self.driver.core.standing.lineage_id

    def check_failure(self) -> None:
        if self.driver.failure is not None:
            raise self.driver.failure

    @property
    def leader_id(self) -> NodeId | None:
        return self.driver.leader_id

    @property
    def elections(self) -> int:
        return self.driver.elections

    @property
    def unclean_elections(self) -> int:
        return self.unclean_election_log.count

    @property
    def repairs(self) -> int:
        return self.scrubber.repairs

    @property
    def is_live(self) -> bool:
        return True

    def voter_ids(self) -> tuple[int, ...] | None:
        return self.driver.core.voter_ids or None

    def progress(self) -> Statistics:
        return self.driver.core.statistics(self.now())


def _serve_confirmed(shared: Confirmation, serve: Callable[[ReadGroup], None], group: ReadGroup) -> None:
    shared.is_given = True  # first, because answering this group may start the next one
    serve(group)
