"""The commands about the node and its log that every `LogView` answers: status, health, log, snapshots, history.

A node of the quorum knows more about that quorum, and answers those commands itself: see `yakt.node.service`.
"""

from collections.abc import Sequence

import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.ids import Offset
from yakt.image.access import Viewer
from yakt.metadata import errors, queries
from yakt.metadata.answers import Answer, Pairs, Result, Row
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.properties import CHANGING
from yakt.metadata.reasons import Reason, ReasonCode, health_pairs
from yakt.metadata.request import Options, Request
from yakt.node import explanations
from yakt.node.errors import failed_to_answer, read_only
from yakt.node.log_view import LogView
from yakt.node.snapshots import find_snapshot, parse_snapshot_id, read_part, snapshot_row, verify_snapshot
from yakt.past import log_queries, missing_past
from yakt.past.log_rows import operation_pairs, rows_of
from yakt.queries.explain import type_
from yakt.queries.quorum_outlook import tolerance

_WHOLE_HEALTH_S = 4.5
"""HEALTH reports the voters' state as unknown rather than run into the default timeout on a long link."""
HEALTH_S = 1.0
"""How long the commands about the quorum wait for the leader."""
LOG_READ_BYTES = 64 * 1024


def answer_at_once(view: LogView, request: Request, viewer: Viewer) -> Result | None:
    """The answer to a command that needs no waiting; None for any other command."""
    try:
        match request.command:
            case queries.ShowStatus():
                return Answer(view.status())
            case queries.Explain(subject=Entity() | TopicPartition() as subject, at=None):
                return explanations.at_once(view, subject, viewer)
    except RefusedError as refusal:
        return refusal
    except Exception as exc:
        return failed_to_answer(exc, request.command)
    return None


async def answer(view: LogView, request: Request, viewer: Viewer) -> Result:
    """The answer to a command that may take a while. The caller sets a time limit. Raises RefusedError."""
    match request.command:
        case queries.ListSnapshots():
            return await list_snapshots(view)
        case queries.Explain(subject=Entity() | TopicPartition() as subject, at=at):
            return await explanations.explain(view, subject, at, viewer, request.options.timeout_ms)
        case queries.Explain(at=at) if at is not None:
            raise errors.bad_argument("at", "EXPLAIN write is about the present; at= is for a partition or a broker")
        case queries.Explain():
            return explain_write(view)
        case queries.ShowHealth(voter=as_voter):
            return await show_health(view, as_voter=as_voter)
        case queries.ShowQuorum():
            return await view.show_quorum()
        case queries.ShowFigures():
            return show_figures(view, ())
        case queries.ReadLog(start=start, limit=limit):
            await view.confirm(request.options)
            return await read_log(view, start, limit)
        case queries.FindTimes(offsets=offsets, with_origins=with_origins):
            times = await view.times.of(offsets, view.present.image)
            operations = await view.operations.of(offsets) if with_origins else []
            return Answer({"times": times}, [Row("origin", operation_pairs(one)) for one in operations])
        case queries.FindOffset(time_ms=time_ms):
            await view.confirm(request.options)
            return Answer({"offset": await view.times.first_at(time_ms, view.present.end_offset)})
        case queries.ReadHistory() | queries.Blame() | queries.Compare():
            await view.confirm(request.options)
            try:
                changes = await log_queries.answer(view.history, request.command, request.options, viewer)
            except RefusedError as refusal:
                raise missing_past.explained(view.history, refusal) from None
            return missing_past.with_note(view.history, request.command, changes)
        case queries.ShowTimeline():
            await view.confirm(request.options)
            spans = await view.timeline.answer(request.command, request.options.at_offset)
            return missing_past.with_note(view.history, request.command, spans)
        case queries.CreateSnapshot():
            return await create_snapshot(view, request.command, request.options)
        case queries.ReadSnapshot() if view.why_no_download is not None:
            raise RefusedError("FORBIDDEN", view.why_no_download)
        case queries.ReadSnapshot(id=name, start=start):
            snapshot_id = parse_snapshot_id(name)
            await view.snapshots.wait_written(snapshot_id)
            return read_part(view.snapshots.holder_of(snapshot_id), snapshot_id, start)
        case queries.VerifySnapshot(id=name):
            snapshot_id, size = find_snapshot(view.store.snapshots, name)
            records, _ = await verify_snapshot(view.store, snapshot_id, view.present.old_images)
            return Answer(pairs=snapshot_row(snapshot_id, size, records).pairs)
    assert type(request.command) in CHANGING, request.command
    raise read_only(view.name)


async def show_health(view: LogView, *, as_voter: bool) -> Answer:
    """Answer HEALTH. A view is ready if it answers reads, whatever the leader reports about the voters. A view of files
    is not ready if the files lack records, because those records will never arrive."""
    deadline = trio.current_time() + _WHOLE_HEALTH_S
    reasons = []
    try:
        await view.confirm(Options(timeout_ms=int((HEALTH_S + view.link_delay_s) * 1000)))
    except RefusedError:
        text = f"no leader at {view.name} confirms reads; read=local shows what this node has"
        reasons.append(Reason(ReasonCode.READS_UNCONFIRMED, text))

    reports = None
    with trio.move_on_at(deadline) as limit:
        if not reasons:
            reports = await view.voter_reports()
    tolerates, problems = tolerance(reports) if reports else (None, [])
    if as_voter:
        text = (
            "this node is read-only and is not a voter: use `yakt health` without --voter, or the probe /readyz "
            "instead of /voterz"
        )
        reasons.append(Reason(ReasonCode.READ_ONLY, text))
    problems += [*view.findings(), *view.strain()]
    if limit.cancelled_caught and all(problem.code != ReasonCode.QUORUM_UNKNOWN for problem in problems):
        text = f"the health of the voters is unknown: the leader has not described them within {_WHOLE_HEALTH_S:g} s"
        problems.append(Reason(ReasonCode.QUORUM_UNKNOWN, text))
    is_ready = not reasons and (view.is_live or all(finding.harm != "incomplete" for finding in view.findings()))
    return Answer(health_pairs(reasons + problems, ready=is_ready, tolerates=tolerates, read_only=True))


def explain_write(view: LogView) -> Answer:
    """EXPLAIN write."""
    lines = [
        f"A write sent here would be refused: this node only reads from {view.name}.",
        "Send changes to the cluster itself.",
        *(f"Warning: {finding.text}." for finding in view.findings()),
        type_("QUORUM SHOW"),
    ]
    return Answer({"offset": view.present.end_offset}, [Row("text", {"text": line}) for line in lines])


def show_figures(view: LogView, history: Sequence[Row]) -> Answer:
    """QUORUM FIGURES."""
    seconds = view.commit_seconds
    pairs: Pairs = {
        "node": view.node_id,
        "leader": view.leader_id,
        "epoch": view.progress().epoch,
        "elections": view.elections,
        "commits": sum(seconds.counts),
        "commit_ms": round(seconds.total * 1000, 3),
        "bounds_ms": [bound * 1000 for bound in seconds.bounds],
        "counts": list(seconds.counts),
    }
    return Answer(pairs, history)


async def read_log(view: LogView, start: int, limit: int) -> Answer:
    """LOG: committed records, control records too."""
    end = view.progress().high_watermark
    rows: list[Row] = []
    at = Offset(start)
    _check_kept(view, at)
    while at < end and len(rows) < limit and view.next_record(at) == at:
        for batch in view.store.read(at, end, LOG_READ_BYTES):
            for row in rows_of(batch, start):
                rows.append(row)
                await budget.wait(budget.BULK)
                if len(rows) >= limit:
                    break
            at = batch.end_offset
            if len(rows) >= limit:
                break
        await budget.wait(budget.BULK)
    pairs: Pairs = {"count": len(rows), "offset": end}
    if rows and len(rows) >= limit:
        following = int(rows[-1].pairs["offset"]) + 1  # type: ignore[arg-type]
        if following < end:
            pairs["next"] = following
    elif at < end:
        _check_kept(view, start)  # it may have been trimmed while other tasks ran
        pairs["next"] = at  # the log has a gap here, which the request for the next page reports
    return Answer(pairs=pairs, rows=rows)


def _check_kept(view: LogView, offset: int) -> None:
    oldest = view.next_record(offset)
    if offset < oldest:
        message = f"the log is only retained from offset {oldest} onwards"
        if oldest == view.history.start_offset:  # Opened files can also have earlier records, with gaps between them.
            message += f": {view.history.describe_start()}"
        raise RefusedError("OFFSET_COMPACTED", message, details={"oldest": oldest}, hint=f"LOG from={oldest}")


async def create_snapshot(view: LogView, command: queries.CreateSnapshot, options: Options) -> Answer:
    """SNAPSHOT CREATE: a snapshot of what this node has applied, once that is everything that was acknowledged.

    Without `wait`, the size and the number of records are null, as the file is written later.
    """
    if command.read == "fresh":
        await view.confirm(options)
    missing = [finding.text for finding in view.findings() if finding.harm == "incomplete"]
    skipped = view.present.image.skipped_records.describe()
    is_refused_anyway = bool(skipped) and not view.snapshots.may_lack_records()
    if missing and not command.partial and not is_refused_anyway:
        lacking = "; ".join([missing[0], *skipped])
        message = "records are missing from the files, so a snapshot would contain only part of the metadata"
        raise RefusedError("CONFLICT", message, details={"missing": lacking}, hint="SNAPSHOT CREATE partial=true")
    row = await view.snapshots.take() if command.wait else view.snapshots.request()

    # A backup records the voters, which the snapshot of a static quorum lacks. Its user may not run QUORUM SHOW.
    voters = view.voter_ids()
    return Answer(pairs={**row.pairs, "voters": None if voters is None else sorted(voters)})


async def list_snapshots(view: LogView) -> Answer:
    """SNAPSHOT LIST: the snapshots of this node, oldest first."""
    rows = await view.snapshots.rows()
    return Answer(pairs={"count": len(rows), "offset": view.present.end_offset}, rows=rows)
