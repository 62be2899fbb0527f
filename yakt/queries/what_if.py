"""WHATIF: what would become of the partitions and the quorum if some brokers were away.

The controller's own rules decide (`partition_change.broker_removal`). A controller fences one broker after the other,
even if they all fail at once, and so does this, by rising id. No partition depends on another, so one pass over all
partitions serves any number of outages, and the state is only read.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, Literal, TypeAlias

import msgspec

from yakt.controller.eligible_leaders import configured_min_insync_replicas
from yakt.controller.partition_change import broker_removal
from yakt.errors import RefusedError
from yakt.image.access import Viewer
from yakt.image.lookups import find_broker
from yakt.image.replay.topics import changed_partition
from yakt.image.shared_values import SharedValues
from yakt.image.state import State
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.queries import WhatIfDown, WhatIfEach
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import RECOVERING, PartitionRow
from yakt.metadata.settings import ControllerSettings
from yakt.queries.pages import number_key, partition_key

Question: TypeAlias = WhatIfDown | WhatIfEach
Effect: TypeAlias = Literal["offline", "unclean", "below_min_isr"]
EFFECTS: tuple[Effect, ...] = ("offline", "unclean", "below_min_isr")
"""The worst first."""
PIECE = 50
"""How many partitions are looked at between two pauses: about a millisecond of work."""


class Harm(msgspec.Struct, frozen=True, gc=False):
    """What an outage does to one partition. `leader` and `isr` are the state afterwards."""

    topic: str
    partition: int
    effect: Effect
    leader: int
    isr: tuple[int, ...]
    min_isr: int


class Outage:
    """Some brokers that are away together, and what follows from it.

    `name` is the id of the broker, or the name of the rack, that it stands for in WHATIF EACH.
    """

    def __init__(self, brokers: Iterable[int], name: int | str = "") -> None:
        self.brokers = tuple(sorted(brokers))
        self.name = name
        self.effects = Counter[Effect]()
        self.moved = 0


class Forecast:
    """The answer to one question about one state, for all pages and all viewers. It is complete after `work_out`.

    Raises RefusedError: UNKNOWN_BROKER, or BAD_ARGUMENT for a rack that no broker is in.
    """

    def __init__(self, state: State, question: Question) -> None:
        self._is_down = isinstance(question, WhatIfDown)
        self._fallback = question.min_isr
        self.outages = _outages(state, question)
        self.harms: list[Harm] = []
        """By topic and number; only for WHATIF DOWN."""
        self.assumed_min_isr: int | None = None

    def work_out(self, state: State, topics: Sequence[str], settings: ControllerSettings) -> Iterator[None]:
        """Go through all partitions, and yield now and then. `topics` are the sorted names of all topics."""
        outage_of = {broker_id: outage for outage in self.outages for broker_id in outage.brokers}
        fencing = _Fencing(state, settings, self.outages)
        left = PIECE
        for name in topics:
            topic = state.topics.get(name)
            assert topic is not None
            min_isr = configured_min_insync_replicas(state, name)
            for row in state.partitions_of(topic):
                if row.leader != NO_LEADER:
                    for outage in {outage_of[member] for member in row.isr if member in outage_of}:
                        away = [member for member in row.replicas if outage_of.get(member) is outage]
                        self._note(outage, row, fencing.after(row, away), min_isr)
                left -= 1
                if not left:
                    left = PIECE
                    yield

    def _note(self, outage: Outage, before: PartitionRow, after: PartitionRow, min_isr: int | None) -> None:
        if min_isr is None:
            min_isr = self.assumed_min_isr = self._fallback
        min_isr = min(min_isr, len(after.replicas))
        outage.moved += after.leader not in (before.leader, NO_LEADER)
        effect = _effect(before, after, min_isr)
        if effect is not None:
            outage.effects[effect] += 1
            if self._is_down:
                self.harms.append(Harm(after.topic, after.partition, effect, after.leader, after.isr, min_isr))


class _Fencing:
    """Fences the brokers of an outage for one partition at a time, without changing the state."""

    def __init__(self, state: State, settings: ControllerSettings, outages: Iterable[Outage]) -> None:
        self._shared = SharedValues()
        self._removals = {
            broker_id: broker_removal(state, settings, broker_id, fenced_before=outage.brokers[:place])
            for outage in outages
            for place, broker_id in enumerate(outage.brokers)
        }

    def after(self, row: PartitionRow, away: Iterable[int]) -> PartitionRow:
        """The partition once these of its replicas are fenced."""
        self._shared.trim()
        for broker_id in sorted(away):
            if broker_id in row.isr and (change := self._removals[broker_id](row)) is not None:
                row = changed_partition(self._shared, row, change, row.offset)
        return row


def _effect(before: PartitionRow, after: PartitionRow, min_isr: int) -> Effect | None:
    if after.leader == NO_LEADER:
        return "offline"
    was_complete = after.leader in before.isr or after.leader in before.elr
    if not was_complete or (after.recovery == RECOVERING and before.recovery != RECOVERING):
        return "unclean"
    return "below_min_isr" if len(after.isr) < min_isr else None


# --- which brokers ----------------------------------------------------------------------------------------------------


def _outages(state: State, question: Question) -> list[Outage]:
    if isinstance(question, WhatIfDown):
        return [Outage(_selected(state, question))]
    if question.unit == "broker":
        return [Outage((broker_id,), broker_id) for broker_id in state.broker_ids()]
    racks = _racks(state)
    if without := [row.id for row in state.brokers.rows() if not row.rack]:
        message = f"broker {without[0]} has no rack, so no answer would cover it" if racks else "no broker has a rack"
        raise RefusedError("BAD_ARGUMENT", message, details={"key": "unit"}, hint="WHATIF EACH broker")
    return [Outage(racks[name], name) for name in sorted(racks)]


def _selected(state: State, question: WhatIfDown) -> set[int]:
    try:
        selected = {find_broker(state, broker_id).id for broker_id in question.brokers}
    except RefusedError as refusal:
        refusal.hint = "BROKER LIST"
        raise
    if question.rack is not None:
        racks = _racks(state)
        if question.rack not in racks:
            raise RefusedError(
                "BAD_ARGUMENT",
                f"no broker is in rack {question.rack[:100]} at offset {state.end_offset}",
                details={"key": "rack", "racks": sorted(racks)[:10]},
                hint="BROKER LIST",
            )
        selected.update(racks[question.rack])
    return selected


def _racks(state: State) -> dict[str, list[int]]:
    racks: dict[str, list[int]] = {}
    for row in state.brokers.rows():
        if row.rack:
            racks.setdefault(row.rack, []).append(row.id)
    return racks


# --- answers ----------------------------------------------------------------------------------------------------------


class Circumstances(msgspec.Struct, frozen=True):
    """What an answer needs besides the forecast. `voters` is None if they are not known; `skipped` counts the records
    that the state lacks."""

    offset: int
    voters: Collection[int] | None
    skipped: int = 0


def answer(forecast: Forecast, question: Question, known: Circumstances, viewer: Viewer) -> Answer:
    """One page. Like those of SUMMARY, the counts include topics that the viewer may not see; the rows do not.

    Raises RefusedError (BAD_ARGUMENT) for a wrong `after=`.
    """
    if isinstance(question, WhatIfDown):
        [outage] = forecast.outages
        verdict = _verdict(outage, known)
        pairs: Pairs = {"safe": verdict["safe"], "brokers": list(outage.brokers), **verdict}
        found = _partition_rows(forecast.harms, question.after, viewer)
    else:
        pairs = {"safe": not known.skipped and all(_verdict(outage, known)["safe"] for outage in forecast.outages)}
        found = _outage_rows(forecast.outages, question, known)
    keyed = list(islice(found, question.limit + 1))
    rows = [row for _, row in keyed[: question.limit]]
    pairs |= {"assumed_min_isr": forecast.assumed_min_isr, "count": len(rows), "offset": known.offset}
    if known.skipped:
        pairs["skipped"] = known.skipped
    if len(keyed) > len(rows):
        pairs["next"] = keyed[-2][0]
    return Answer(pairs, rows)


def _verdict(outage: Outage, known: Circumstances) -> Pairs:
    quorum = "unknown"
    if known.voters is not None:
        left = sum(voter not in outage.brokers for voter in known.voters)
        quorum = "kept" if 2 * left > len(known.voters) else "lost"
    return {
        "safe": not outage.effects and quorum != "lost" and not known.skipped,
        **{effect: outage.effects[effect] for effect in EFFECTS},
        "moved": outage.moved,
        "quorum": quorum,
    }


def _partition_rows(harms: Sequence[Harm], after: str | None, viewer: Viewer) -> Iterator[tuple[str, Row]]:
    key = partition_key(after)
    place = 0 if key is None else bisect_right(harms, key, key=lambda harm: (harm.topic, harm.partition))
    while place < len(harms):
        harm = harms[place]
        if viewer.sees_topic(harm.topic):
            yield f"{harm.topic}:{harm.partition}", Row("partition", msgspec.structs.asdict(harm))
            place += 1
        else:
            place = bisect_right(harms, harm.topic, place, key=lambda harm: harm.topic)


def _outage_rows(outages: Sequence[Outage], question: WhatIfEach, known: Circumstances) -> Iterator[tuple[str, Row]]:
    is_rack = question.unit == "rack"
    start = 0
    if question.after is not None:
        after: Any = question.after if is_rack else number_key(question.after)
        start = bisect_right(outages, after, key=lambda outage: outage.name)
    for outage in outages[start:]:
        yield (
            str(outage.name),
            Row(question.unit, {"name" if is_rack else "id": outage.name, **_verdict(outage, known)}),
        )
