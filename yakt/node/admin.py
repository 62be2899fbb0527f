"""Admin commands, which are about the node or the quorum: status, health, voters, log, snapshots, history."""

import trio

from yakt.errors import RefusedError
from yakt.ids import Offset
from yakt.image.access import Viewer
from yakt.metadata import errors, queries
from yakt.metadata.answers import Answer, Pairs, Result, Row
from yakt.metadata.commands import AddVoter
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.moments import Moment
from yakt.metadata.properties import CHANGING
from yakt.metadata.request import Options, Request
from yakt.node.errors import failed_to_answer, read_only
from yakt.node.local_node import LocalNode
from yakt.node.quorum import commands as quorum_commands
from yakt.node.quorum import from_outside
from yakt.node.quorum.voter_addition import add_voter
from yakt.node.quorum.voter_replacement import replace_voter
from yakt.node.quorum.voter_state import ensure_voter
from yakt.node.snapshots import find_snapshot, parse_snapshot_id, read_part, snapshot_row, verify_snapshot
from yakt.past import log_queries
from yakt.past.log_rows import rows_of

LOG_READ_BYTES = 64 * 1024
LOG_SLICE_ROWS = 100
"""How many records are described before other tasks run: a few milliseconds of work."""


def answer_at_once(node: LocalNode, request: Request, viewer: Viewer) -> Result | None:
    """The answer to a command that needs no waiting; None for every other."""
    try:
        match request.command:
            case queries.ShowStatus():
                return show_status(node)
            case queries.Explain(subject=Entity() | TopicPartition() as subject, at=None):
                return explain(node, subject, viewer)
    except RefusedError as refusal:
        return refusal
    except Exception as exc:
        return failed_to_answer(exc, request.command)
    return None


async def answer(node: LocalNode, request: Request, viewer: Viewer) -> Result:
    """The answer to a command that may take a while. The caller sets a time limit. Raises RefusedError."""
    if node.source is not None:
        if type(request.command) in CHANGING and not isinstance(request.command, queries.CreateSnapshot):
            raise read_only(node.source.name)
        if (found := await from_outside.answer(node, node.source, request.command)) is not None:
            return found
    match request.command:
        case queries.ListSnapshots():
            return await list_snapshots(node)
        case queries.Explain(subject=subject, at=at) if at is not None:
            return await explain_past(node, subject, at, viewer)
        case queries.Explain():
            return await quorum_commands.explain_write(node)
        case queries.ShowHealth(voter=as_voter):
            return await quorum_commands.show_health(node, as_voter=as_voter)
        case queries.ShowQuorum():
            return await quorum_commands.show_quorum(node, request)
        case queries.ShowFigures(history=history):
            result = await node.leadership.ask(request)
            return quorum_commands.show_figures(node, history) if result is None else result
        case queries.TransferLeadership(to=to):
            result = await node.leadership.ask(request)
            return await quorum_commands.transfer(node, to) if result is None else result
        case AddVoter():
            return await add_voter(node, request)
        case queries.ReplaceVoter(id=voter):
            return await replace_voter(node, request, voter)
        case queries.EnsureVoter():
            return await ensure_voter(node, request, request.command)
        case queries.ReadLog(start=start, limit=limit):
            await node.leadership.confirm(request.options)
            return await read_log(node, start, limit)
        case queries.FindTimes(offsets=offsets):
            return Answer({"times": await node.times.of(offsets, node.driver.loader.image)})
        case queries.FindOffset(time_ms=time_ms):
            await node.leadership.confirm(request.options)
            return Answer({"offset": await node.times.first_at(time_ms, node.driver.loader.end_offset)})
        case queries.ReadHistory() | queries.Blame() | queries.Compare():
            await node.leadership.confirm(request.options)
            return await log_queries.answer(node.history, request.command, request.options, viewer)
        case queries.ShowTimeline():
            await node.leadership.confirm(request.options)
            return await node.timeline.answer(request.command, request.options.at_offset)
        case queries.WhatIfDown() | queries.WhatIfEach():
            return await node.forecasts.answer(request.command, request.options, viewer)
        case queries.CreateSnapshot():
            return await create_snapshot(node, request.command, request.options)
        case queries.ReadSnapshot(id=name, start=start):
            snapshot_id = parse_snapshot_id(name)
            await node.snapshots.wait_written(snapshot_id)
            return read_part(node.store, snapshot_id, start)
        case queries.VerifySnapshot(id=name):
            snapshot_id, size = find_snapshot(node.store.snapshots, name)
            records, _ = await verify_snapshot(node.store, snapshot_id, node.driver.loader.old_images)
            return Answer(pairs=snapshot_row(snapshot_id, size, records).pairs)
    raise AssertionError(request.command)


def show_status(node: LocalNode) -> Answer:
    """STATUS."""
    driver = node.driver
    core = driver.core
    pairs: Pairs = {
        "node": node.node_id,
        "role": core.role_name,
        "leader": driver.leader_id,
        "epoch": core.epoch,
        "log_end": core.log_end_offset,
        "high_watermark": driver.high_watermark,
        "applied": driver.loader.end_offset,
        "cluster": node.cluster_id,
        "uptime_ms": int((trio.current_time() - node.started_at) * 1000),
        "voter": core.is_voter,
        "log_start": node.store.start_offset,
        "version": node.version,
    }
    if node.source is not None:
        pairs |= {
            "role": node.source.role,
            "cluster": node.cluster_id or None,
            "voter": False,
            "skipped": driver.loader.image.skipped,
            "read_only": True,
            "source": node.source.name,
        }
    return Answer(pairs)


def explain(node: LocalNode, subject: Entity | TopicPartition, viewer: Viewer) -> Answer:
    """EXPLAIN. Raises RefusedError."""
    lines = node.explainer.explain(subject, viewer)
    return Answer({"offset": node.driver.loader.end_offset}, [Row("text", {"text": line}) for line in lines])


async def explain_past(node: LocalNode, subject: Entity | TopicPartition | None, at: Moment, viewer: Viewer) -> Answer:
    """EXPLAIN with `at=`. Raises RefusedError."""
    if subject is None:
        raise errors.bad_argument("at", "EXPLAIN write is about the present; at= is for a partition or a broker")
    offset = node.history.offset_of(at, "at")
    async with node.history.state_at(offset) as image:
        lines = node.explainer.explain(subject, viewer, image)
    return Answer({"offset": offset}, [Row("text", {"text": line}) for line in lines])


async def read_log(node: LocalNode, start: int, limit: int) -> Answer:
    """LOG: committed records, control records too. It lets other tasks run every few milliseconds."""
    end = node.driver.high_watermark
    rows: list[Row] = []
    at = Offset(start)
    _check_kept(node, at)
    while at < end and len(rows) < limit:
        _check_kept(node, at)  # it may have been trimmed while other tasks ran
        for batch in node.store.read(at, end, LOG_READ_BYTES):
            for row in rows_of(batch, start):
                rows.append(row)
                if len(rows) % LOG_SLICE_ROWS == 0:
                    await trio.lowlevel.checkpoint()
                if len(rows) >= limit:
                    break
            at = batch.end_offset
            if len(rows) >= limit:
                break
        await trio.lowlevel.checkpoint()
    pairs: Pairs = {"count": len(rows), "offset": end}
    if rows and len(rows) >= limit:
        following = int(rows[-1].pairs["offset"]) + 1  # type: ignore[arg-type]
        if following < end:
            pairs["next"] = following
    return Answer(pairs=pairs, rows=rows)


def _check_kept(node: LocalNode, offset: int) -> None:
    oldest = node.store.start_offset
    if offset < oldest:
        raise RefusedError(
            "OFFSET_COMPACTED",
            f"the log is kept from offset {oldest} on",
            details={"oldest": oldest},
            hint=f"LOG from={oldest}",
        )


async def create_snapshot(node: LocalNode, command: queries.CreateSnapshot, options: Options) -> Answer:
    """SNAPSHOT CREATE: a snapshot of what this node has applied, once that is everything that was acknowledged.

    Without `wait`, the size and the number of records are null, as the file is written later.
    """
    if command.read == "fresh":
        await node.leadership.confirm(options)
    if not command.wait:
        return Answer(pairs=node.snapshots.request().pairs)
    row = await node.snapshots.take()
    return Answer(pairs=row.pairs)


async def list_snapshots(node: LocalNode) -> Answer:
    """SNAPSHOT LIST: the snapshots of this node, oldest first."""
    rows = await node.snapshots.rows()
    return Answer(pairs={"count": len(rows), "offset": node.driver.loader.end_offset}, rows=rows)
