"""The queries that are answered from the kept log: HISTORY, BLAME, DIFF, and FETCH of changes that are no longer in
memory."""

import re
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing

from msgspec.structs import replace

from yakt import budget
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.describe import describe, describe_event
from yakt.image.image import MetadataImage
from yakt.image.lookups import config_resource, find_broker, find_partition, find_topic
from yakt.image.reported import reported
from yakt.image.tables import Change
from yakt.metadata import errors
from yakt.metadata.answers import Answer, Pairs, Result, Row, with_origin
from yakt.metadata.entities import CLUSTER, Entity, TopicPartition
from yakt.metadata.queries import (
    Blame,
    Compare,
    FetchChanges,
    GetConfigs,
    ListAcls,
    ListPartitions,
    ListQuotas,
    ListScramCredentials,
    ReadHistory,
    ShowTopic,
)
from yakt.metadata.request import Options, Request
from yakt.metadata.rows import DEFAULT_ENTITY, TOPIC_CONFIG
from yakt.past.history import History
from yakt.past.log_rows import operation_pairs
from yakt.past.missing_past import no_change_found
from yakt.past.pieces import PIECE_RECORDS
from yakt.past.selected import Step
from yakt.past.topic_ids import by_name
from yakt.queries.changes import fetched_row
from yakt.queries.difference import LastChange, NetChanges
from yakt.queries.history_filter import HistoryFilter
from yakt.queries.in_words import in_words
from yakt.queries.selection import Key, Selection

NET_MAX = 500_000
"""The maximum number of entities that may differ between two compared states. This many need a few hundred
megabytes.
"""


async def answer(history: History, command: ReadHistory | Blame | Compare, options: Options, viewer: Viewer) -> Answer:
    """The answer from what is committed and applied at this node. Raises RefusedError."""
    if isinstance(command, Compare):
        if options.at_offset is not None:
            raise errors.bad_argument("at", "DIFF takes both offsets as arguments")
        return await compare(history, command, viewer)
    end = history.offset_of(options.at_offset, "at")
    command, offsets = await by_name(history, command, viewer)
    about = None if command.subject == CLUSTER else HistoryFilter(command.subject, offsets)
    if isinstance(command, Blame):
        return await blame(history, command, about, end, viewer)
    if command.newest or about is None:
        return await tell_backwards(history, command, about, end, viewer)
    return await tell(history, command, about, end, viewer)


async def answers_at(
    history: History,
    requests: Sequence[Request],
    viewer: Viewer,
    answers: Callable[[MetadataImage, Sequence[Request]], Awaitable[list[Result]]],
) -> list[Result]:
    """The results of queries with the same `at=`, except FETCH. `answers` makes them from an image, which may change
    once it awaits something. Raises RefusedError.
    """
    first = requests[0]
    at = history.offset_of(first.options.at_offset, "at")
    requests = [replace(one, command=(await by_name(history, one.command, viewer, at))[0]) for one in requests]
    async with history.state_at(at, _selection_for(requests)) as image:
        return await answers(image, requests)


def _selection_for(requests: Sequence[Request]) -> Selection | None:
    """The records that these queries need; None if they need all."""
    keys: list[Key] = []
    for request in requests:
        match request.command:
            case ShowTopic(name=name) | ListPartitions(topic=str(name)):
                keys.append((TOPIC_CONFIG, name))
            case GetConfigs(entity=entity) if entity.kind in ("topic", "group", "client-metrics"):
                keys.append(config_resource(entity))
            case ListAcls(filter=wanted) if wanted.principal is not None:
                keys.append(("principal", wanted.principal))
            case ListScramCredentials(user=str(user)):
                keys.append(("scram", user))
            case ListQuotas(entity=parts) if parts:
                # A listed quota has all parts, so one is enough. A named user is shared by the fewest quotas.
                kind, part_name = max(parts, key=lambda part: (bool(part[1]), part[0] == "user"))
                keys.append((kind, part_name or DEFAULT_ENTITY))
            case _:
                return None
    return Selection(keys)


# --- one entity -------------------------------------------------------------------------------------------------------


async def tell(history: History, command: ReadHistory, about: HistoryFilter, end_offset: int, viewer: Viewer) -> Answer:
    """HISTORY: one page. `since` in its OK is the first offset that is kept."""
    after = _offset(command.after)
    since = history.start_offset if after is None else after + 1
    history.check(since, "after")
    rows, more = list[Row](), False
    async with aclosing(history.steps(since, end_offset, about.selection(), for_words=True)) as steps:
        async for step in steps:
            rows += [_row(step, change, say=command.say) for change in _shown(step, about, viewer)]
            end = _end_of_page(rows, command.limit)
            if end < len(rows):
                more = True
                del rows[end:]
                break
    if not rows and after is None:
        _check_known(history.present, command.subject)
    pairs: Pairs = {"count": len(rows), "offset": end_offset, "since": history.start_offset}
    if more:
        pairs["next"] = str(rows[-1].pairs["offset"])
    return Answer(pairs, rows)


def _end_of_page(rows: Sequence[Row], limit: int) -> int:
    """The number of rows in the page. The next page starts at an offset, so all changes of one offset stay together."""
    end = min(limit, len(rows))
    while 0 < end < len(rows) and rows[end].pairs["offset"] == rows[end - 1].pairs["offset"]:
        end += 1
    return end


async def tell_backwards(
    history: History, command: ReadHistory, about: HistoryFilter | None, end_offset: int, viewer: Viewer
) -> Answer:
    """HISTORY with the newest change first: one page."""
    after = _offset(command.after)
    end = end_offset if after is None else min(after, end_offset)
    history.check(end, "after")
    rows = await _last_rows(history, command, about, command.limit + 1, end, viewer)
    if not rows and after is None:
        _check_known(history.present, command.subject)
    count = _end_of_page(rows, command.limit)
    pairs: Pairs = {"count": count, "offset": end_offset, "since": history.start_offset}
    if len(rows) > command.limit:
        pairs["next"] = str(rows[count - 1].pairs["offset"])
    return Answer(pairs, rows[:count])


async def blame(
    history: History, command: Blame, about: HistoryFilter | None, end_offset: int, viewer: Viewer
) -> Answer:
    """BLAME: the last change."""
    if rows := await _last_rows(history, command, about, 1, end_offset, viewer):
        return Answer({"count": 1, "offset": end_offset}, rows[:1])
    _check_known(history.present, command.subject)
    raise no_change_found(history)


async def _last_rows(
    history: History, command: ReadHistory | Blame, about: HistoryFilter | None, count: int, end: int, viewer: Viewer
) -> list[Row]:
    """The last `count` changes below `end`, newest first, plus any others that share the earliest one's offset.

    The log is searched from its end, a range at a time: for one entity, the range between two snapshots.
    """
    rows: list[Row] = []
    while len(rows) < count and end > history.start_offset:
        start = await history.start_of_last(count, end) if about is None else history.start_of_span(end)
        found: deque[tuple[Step, Change]] = deque()
        selection = None if about is None else about.selection()
        async with aclosing(history.steps(start, end, selection, for_words=True)) as steps:
            async for step in steps:
                found.extend((step, change) for change in _shown(step, about, viewer))
                if len(found) > count:
                    lowest = found[-count][1].offset
                    while found[0][1].offset < lowest:
                        found.popleft()
        for step, change in reversed(found):
            rows.append(_row(step, change, say=command.say))
            await budget.wait(budget.BULK)
        end = start
    return rows


def _shown(step: Step, about: HistoryFilter | None, viewer: Viewer) -> Iterator[Change]:
    shown = (one for one in step.changes if (not one.implied if about is None else about.shows(one)))
    return (change for change in shown if _is_seen(change, viewer))


def _is_seen(change: Change, viewer: Viewer) -> bool:
    return viewer is UNRESTRICTED or viewer.sees(change.kind, describe(change))


def _row(step: Step, change: Change, *, say: bool) -> Row:
    """A change as WATCH shows it, with its time, and who sent the command and why, as far as that is known."""
    pairs: Pairs = {"offset": change.offset, "time": step.time_ms, **describe_event(change)}
    pairs = with_origin(pairs, operation_pairs(step.operation(change.offset)))
    if say:
        pairs["say"] = in_words(change)
    return Row(change.kind, pairs)


def _check_known(image: MetadataImage, subject: Entity | TopicPartition) -> None:
    """Raise RefusedError if the entity does not exist: then an empty history does not mean that the log is too
    short."""
    if isinstance(subject, TopicPartition):
        find_partition(image, subject.topic, subject.partition)
    elif subject.kind == "topic":
        find_topic(image, subject.name)
    elif subject.kind == "broker" and subject.name and image.closed.get(int(subject.name)) is None:
        find_broker(image, int(subject.name))


def _offset(text: str | None) -> int | None:
    """The offset in `after=`. Raises RefusedError (BAD_ARGUMENT)."""
    if text is None:
        return None
    if not re.fullmatch(r"[0-9]{1,19}", text):
        raise errors.bad_argument("after", f"after={text}: the keys of this list are offsets")
    return int(text)


# --- all entities -----------------------------------------------------------------------------------------------------


async def compare(history: History, command: Compare, viewer: Viewer) -> Answer:
    """DIFF: one page."""
    start, end = history.locate(command.start), history.locate(command.end)
    if start > end:
        refusal = errors.bad_argument("to", f"{command.end} is before {command.start}; give the earlier one first")
        refusal.hint = f"DIFF {command.end} {command.start}"
        raise refusal
    after = _offset(command.after)
    history.check(end, "to")
    history.check(start, "from")
    net = await _net(history, start, end, by_topic_id=False)
    if net is None:
        raise errors.bad_argument(
            "from", f"more than {NET_MAX} entities changed in between; compare offsets that are closer together"
        )
    shown, following = await _page(net.differing(), -1 if after is None else after, command.limit, viewer)
    pairs: Pairs = {"count": len(shown), "offset": end}
    if following is not None:
        pairs["next"] = str(following - 1)
    return Answer(pairs, shown)


async def fetch(
    history: History,
    query: FetchChanges,
    end_offset: int,
    viewer: Viewer,
    whole_state: Callable[[FetchChanges, Viewer, str | None], Awaitable[Answer]],
) -> Answer:
    """FETCH and VIEW of changes that are no longer in the image, or of the state at an offset."""
    history.check(end_offset, "at")
    since, net = None if query.since is None else history.locate(query.since), None
    if since is not None and history.start_offset <= since <= end_offset:
        net = await _net(history, since, end_offset, by_topic_id=True)
    if since is None or net is None:
        reason = None if since is None else "ahead" if since > end_offset else "compacted"
        return await whole_state(query, viewer, reason)
    changed = net.changed(view=query.view)
    shown, following = await _page(changed, since - 1, query.limit, viewer, full=query.full)
    return Answer({"next": end_offset if following is None else following, "high_watermark": end_offset}, shown)


async def _net(history: History, since: int, end_offset: int, *, by_topic_id: bool) -> NetChanges | None:
    """The net changes of `[since, end_offset)`; None if there are too many. The newest ones are in the image."""
    net = NetChanges(by_topic_id=by_topic_id)

    async def add(changes: Sequence[Change]) -> None:
        for count, change in enumerate(reported(changes), 1):
            net.add(change)
            if count % PIECE_RECORDS == 0:
                await budget.wait(budget.BULK)

    recent = history.present.recent_changes
    if since >= recent.start_offset:
        await add(recent.changes[recent.position(since) : recent.position(end_offset)])
        return net if len(net) <= NET_MAX else None
    async with aclosing(history.steps(since, end_offset)) as steps:
        async for step in steps:
            await add(step.changes)
            if len(net) > NET_MAX:
                return None
    return net


async def _page(
    found: Iterable[LastChange], after: int, limit: int, viewer: Viewer, *, full: bool = False
) -> tuple[list[Row], int | None]:
    """The first rows after offset `after`, about `limit` of them, and the offset at which the next page starts, if
    there is one. There may be very many, so only the smallest offsets are kept while the rest is looked through.
    """
    first: list[LastChange] = []
    for count, placed in enumerate(found, 1):
        if placed[0] > after and _is_seen(placed.change, viewer):
            first.append(placed)
        if len(first) > 2 * limit + PIECE_RECORDS:
            first = _cut(first, limit)
        if count % PIECE_RECORDS == 0:
            await budget.wait(budget.BULK)
    first = _cut(first, limit)
    following = None
    if len(first) > limit and first[-1][0] != first[limit - 1][0]:
        following = first.pop()[0]
    rows: list[Row] = []
    for placed in first:
        rows.append(fetched_row(placed.offset, placed.change, full=full))
        if len(rows) % PIECE_RECORDS == 0:
            await budget.wait(budget.BULK)
    return rows, None if following is None else int(str(rows[-1].pairs["offset"])) + 1


def _cut(placed: list[LastChange], limit: int) -> list[LastChange]:
    """The first `limit` by offset, the others with the last one's offset, and one more if there is one."""
    placed.sort(key=_order)
    end = limit
    while 0 < end < len(placed) and placed[end][0] == placed[end - 1][0]:
        end += 1
    return placed[: end + 1]


def _order(placed: LastChange) -> tuple[int, int]:
    return placed[:2]
