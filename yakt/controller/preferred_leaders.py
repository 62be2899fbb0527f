"""Elections of preferred leaders (KIP-460) in many partitions: PARTITION ELECT, and the rule that it shares with the
automatic election in `periodic_elections`.

The command is decided and replayed in pieces, so votes, fetches and routine heartbeats go on meanwhile. Other writes
and the fencing of brokers wait until it is done, which is why one command holds at most `ELECTIONS_MAX` elections. Each
election stands by itself, so the records may be written as several operations.
"""

from collections.abc import Iterator
from itertools import islice

from yakt.controller.decision import Decision, DecisionContext, Pieces
from yakt.controller.leader_election import ANY_LEADER, ElectionType
from yakt.controller.partition_change import PartitionChangeBuilder
from yakt.controller.partition_jobs import PIECE_PARTITIONS
from yakt.controller.warnings import add_warning, deposing_stalled
from yakt.image.demotion import is_demoted
from yakt.image.lookups import find_broker, find_topic
from yakt.image.partition_table import NOT_PREFERRED, conditions_of
from yakt.image.state import State
from yakt.metadata.answers import Pairs
from yakt.metadata.commands import ElectPreferredLeaders
from yakt.metadata.limits import ELECTIONS_MAX
from yakt.metadata.records import PartitionChangeRecord, Record
from yakt.metadata.rows import PartitionKey, PartitionRow

NAMED_BROKERS_MAX = 20
"""The maximum number of brokers in `unavailable=`. The answer may be stored with a request id, so it must stay
short.
"""


def elect_one(row: PartitionRow, builder: PartitionChangeBuilder) -> PartitionChangeRecord | None:
    """The change that hands a partition from its leader to its first replica; None if that replica cannot lead.

    The replica must be in sync, on an active broker, and in a log directory that is online.
    """
    preferred = row.replicas[0]
    if preferred not in row.isr:
        return None
    change = builder.build(row, ANY_LEADER, ElectionType.PREFERRED)
    return change if change is not None and change.leader == preferred else None


def elect(state: State, command: ElectPreferredLeaders, context: DecisionContext) -> Decision:
    """PARTITION ELECT. Each selected partition that another replica leads is counted once in the answer: as `elected`,
    as `skipped` if its preferred leader cannot lead, or as `remaining` if it came after the limit was reached."""
    if command.broker is not None:
        find_broker(state, command.broker)
    keys = _keys(state, command.topic)
    pairs: Pairs = {}

    def decide() -> Pieces:
        limit = command.max_elections or ELECTIONS_MAX
        builder = PartitionChangeBuilder(state)
        elected = skipped = remaining = 0
        unavailable: set[int] = set()
        deposed: set[int] = set()
        while some := list(islice(keys, PIECE_PARTITIONS)):
            records: list[Record] = []
            for row in map(state.partitions.get, some):
                if row is None or not conditions_of(row) & NOT_PREFERRED:
                    continue
                if command.broker not in (None, row.replicas[0]):
                    continue
                if elected == limit:
                    remaining += 1
                elif (change := elect_one(row, builder)) is None:
                    skipped += 1
                    unavailable.add(row.replicas[0])
                else:
                    elected += 1
                    deposed.add(row.leader)
                    records.append(change)
            if records:
                yield records
            if len(some) == PIECE_PARTITIONS:
                yield []
        pairs.update(elected=elected, skipped=skipped, remaining=remaining)
        add_warning(pairs, deposing_stalled(state, deposed))
        if unavailable:
            pairs["unavailable"] = sorted(unavailable)[:NAMED_BROKERS_MAX]
            pairs["hint"] = f"EXPLAIN broker/{min(unavailable)}"
            add_warning(pairs, _demotions(state, unavailable))

    return Decision(decide(), pairs, may_split=True, is_bulk=True)


def _demotions(state: State, skipped: set[int]) -> Iterator[str]:
    """Name the demoted ones among the skipped brokers, because these may be alive and in sync."""
    demoted = [str(one) for one in sorted(skipped) if is_demoted(state, one)][:NAMED_BROKERS_MAX]
    if len(demoted) == 1:
        yield f"Broker {demoted[0]} is demoted, so elections rank it last until it is promoted."
    elif demoted:
        yield f"Brokers {', '.join(demoted)} are demoted, so elections rank them last until they are promoted."


def _keys(state: State, topic: str | None) -> Iterator[PartitionKey]:
    """The keys of the partitions to look at. Raises RefusedError for an unknown topic."""
    if topic is None:
        # This is a copy, because commits of earlier writes change the index between two pieces.
        return iter(list(state.partitions.keys_having(NOT_PREFERRED)))
    row = find_topic(state, topic)
    return ((row.id, number) for number in range(row.partitions))
