"""A follower's view of the log: its own replica, and what Kafka's leader says of the quorum."""

from collections.abc import Callable

import attrs

from yakt.logfiles.findings import FileFinding
from yakt.metadata.answers import Answer
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.node.replica_view import ReplicaView
from yakt.ops.follow.link import KafkaLink
from yakt.ops.follow.quorum_rows import voter_reports
from yakt.queries.quorum_outlook import Reports


@attrs.define(eq=False, kw_only=True)
class FollowerView(ReplicaView):
    """`own_troubles` returns what is wrong with the disk and the certificate of this node."""

    link: KafkaLink
    own_troubles: Callable[[], list[Reason]]

    @property
    def link_delay_s(self) -> float:
        return self.link.delay_s()

    def seconds_since_fetch(self) -> float:
        return self.link.seconds_since_fetch()

    def voter_ids(self) -> tuple[int, ...] | None:
        return self.link.voter_ids()

    async def voter_reports(self) -> Reports | None:
        described = await self.link.describe()
        return None if described is None else voter_reports(described.rows)

    def findings(self) -> list[FileFinding]:
        """Findings about the state. A lost link is not one, because no read is confirmed until the link is back."""
        lost = []
        if self.link.trouble is not None:
            lost = [FileFinding(ReasonCode.CANNOT_FOLLOW, self.link.trouble, "none")]
        elif self.link.describe_trouble is not None:
            lost = [FileFinding(ReasonCode.QUORUM_UNKNOWN, self.link.describe_trouble, "none")]
        return [*lost, *super().findings(), *(FileFinding(own.code, own.text, "none") for own in self.own_troubles())]

    async def show_quorum(self) -> Answer:
        return await self.link.describe() or await super().show_quorum()
