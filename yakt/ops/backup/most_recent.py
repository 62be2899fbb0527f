"""Chooses the most recent of several sources of a restore, for `yakt snapshot verify`. Pure.

Within one lineage, Raft's rule decides: the highest epoch, and then the highest offset. Between clusters or lineages,
those numbers say nothing. For example, nodes that ran on empty disks can reach a higher epoch than the real cluster.
Only the operator knows which one is wanted, so no source is chosen then.

Not every source shows its cluster and its lineage. Such a source is taken to belong to the others.
"""

from collections.abc import Callable, Iterator, Sequence

import attrs

from yakt.ids import ZERO_UUID, OffsetAndEpoch, Uuid, format_uuid


@attrs.frozen
class Candidate:
    """A complete source. `cluster` and `lineage_id` are None if its files do not show them."""

    path: str
    end: OffsetAndEpoch
    has_log: bool
    cluster: str | None
    lineage_id: Uuid | None


@attrs.frozen
class Choice:
    """The path of the most recent source, and of those that end at the same record. Or else why there is none."""

    most_recent: str | None
    equally_recent: Sequence[str] = ()
    obstacle: str | None = None


def choose(candidates: Sequence[Candidate]) -> Choice:
    """Of equally recent sources, the first log is chosen. A snapshot comes last, as it needs --backup-alone."""
    if not candidates:
        return Choice(None, obstacle="no source is complete")
    for kind, name_of in (("cluster", _cluster_name), ("lineage", _lineage_name)):
        groups = list(_describe_groups(candidates, name_of))
        if len(groups) > 1:
            obstacle = (
                f"the sources belong to different {kind}s, whose epochs and offsets cannot be compared: "
                f"{'; '.join(groups)}. Repeat the command with only the sources of the {kind} that you want to keep"
            )
            return Choice(None, obstacle=obstacle)

    best = max(candidates, key=lambda candidate: (candidate.end.epoch, candidate.end.offset, candidate.has_log))
    equals = [candidate.path for candidate in candidates if candidate.end == best.end and candidate is not best]
    return Choice(best.path, equals)


def _describe_groups(candidates: Sequence[Candidate], name_of: Callable[[Candidate], str | None]) -> Iterator[str]:
    paths_by_name: dict[str, list[str]] = {}
    for candidate in candidates:
        if (name := name_of(candidate)) is not None:
            paths_by_name.setdefault(name, []).append(candidate.path)
    for name, paths in paths_by_name.items():
        yield f"{name} has {', '.join(paths)}"


def _cluster_name(candidate: Candidate) -> str | None:
    return None if candidate.cluster is None else f"cluster {candidate.cluster}"


def _lineage_name(candidate: Candidate) -> str | None:
    if candidate.lineage_id is None:
        return None
    return "the first lineage" if candidate.lineage_id == ZERO_UUID else f"lineage {format_uuid(candidate.lineage_id)}"
