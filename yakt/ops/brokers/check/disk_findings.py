"""What CHECK and EXPLAIN say about the log directories of brokers. Pure.

Each directory reports the figures of its whole volume. They are never added up, so it does not matter which directories
share a volume.
"""

import posixpath
import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence

from yakt.metadata.findings import Finding, Note, Risk
from yakt.metadata.printable import printable
from yakt.net.listening import is_loopback
from yakt.ops.brokers.description import Description, Inspection
from yakt.ops.brokers.model import LogDir, format_size
from yakt.queries.check.brokers import brokers_have

FULL_PERCENT = 85
TOPICS_NAMED = 3
_TEMPORARY = re.compile(r"(/private)?/(tmp|var/tmp|var/folders)/|(?i:[a-z]:/(tmp|(windows/|.*/appdata/local/)?temp)/)")
"""The temporary directories of Linux, macOS and Windows. A broker does not tell which system it runs on."""


def findings(description: Description, inspection: Inspection, named_max: int) -> Iterator[Finding]:
    """Each finding has details for up to `named_max` brokers."""
    yield from _full_volumes(description, inspection, named_max)

    if offline := _select(inspection, lambda directory: directory.is_failed):
        yield Finding(
            Risk.LOG_DIR_OFFLINE,
            f"{brokers_have(len(offline))} an offline log directory.",
            f"The replicas in {_paths(offline, named_max)} are out of service, and Kafka does not replace them.",
            "Repair the disk, or free space on it; the broker's log has the error. Then restart the broker.",
            count=len(offline),
            examples=list(offline),
        )

    temporary = _select(inspection, _is_temporary)
    local = {broker: own for broker, own in temporary.items() if is_loopback(description.brokers[broker].host)}
    remote = {broker: own for broker, own in temporary.items() if broker not in local}
    for code, brokers in (Risk.LOG_DIR_TEMPORARY, remote), (Note.LOCAL_LOG_DIR_TEMPORARY, local):
        if brokers:
            yield Finding(
                code,
                f"{brokers_have(len(brokers))} logs in a temporary directory.",
                f"A reboot or a periodic clean-up may delete {_paths(brokers, named_max)}.",
                "For one broker at a time: stop it, move the whole directory to a permanent place, change log.dirs, "
                "start it, and wait until it is in sync.",
                count=len(brokers),
                examples=list(brokers),
            )


def full_directories(inspection: Inspection) -> dict[int, list[LogDir]]:
    """The directories on full volumes, by broker. The broker with the fullest volume comes first."""
    full = _select(inspection, lambda directory: _percent(directory) >= FULL_PERCENT)
    return {broker: full[broker] for broker in sorted(full, key=lambda broker: -max(map(_percent, full[broker])))}


def explain_volumes(description: Description, inspection: Inspection, broker_id: int) -> Iterator[str]:
    """The lines that EXPLAIN adds for a broker."""
    for directory in inspection.log_dirs.get(broker_id, ()):
        subject = f"Its log directory {printable(directory.path)}"
        if directory.is_failed:
            yield f"{subject} is offline."
        elif directory.percent_full is not None:
            topics = _largest_topics(description, inspection, broker_id, [directory])
            yield f"{subject} is on a volume that is {_use(directory)}{topics}."
    if broker_id in full_directories(inspection):
        yield "A broker stops when its volumes are full: see docs/full-disks.md."
    for doubt in inspection.doubts:
        yield f"The use of its volumes is unknown: {doubt.text}."


def _full_volumes(description: Description, inspection: Inspection, named_max: int) -> Iterator[Finding]:
    full = full_directories(inspection)
    if not full:
        return
    sentences = []
    for broker_id, directories in list(full.items())[:named_max]:
        uses = ", ".join(f"{printable(directory.path)} is {_use(directory)}" for directory in directories)
        topics = _largest_topics(description, inspection, broker_id, directories)
        sentences.append(f"On broker {broker_id}, {uses}{topics}.")
    yield Finding(
        Risk.BROKER_DISK_FULL,
        f"{brokers_have(len(full))} a volume that is at least {FULL_PERCENT} % full.",
        " ".join([*sentences, "A full volume takes its log directories offline, which can stop the broker."]),
        "Enlarge the volume, or move replicas to brokers with more room. docs/full-disks.md has the steps.",
        count=len(full),
        examples=list(full),
    )


def _select(inspection: Inspection, holds: Callable[[LogDir], bool]) -> dict[int, list[LogDir]]:
    selected = {broker: list(filter(holds, own)) for broker, own in sorted(inspection.log_dirs.items())}
    return {broker: own for broker, own in selected.items() if own}


def _is_temporary(directory: LogDir) -> bool:
    path = posixpath.normpath(directory.path.replace("\\", "/"))
    return _TEMPORARY.match(f"{path}/") is not None


def _percent(directory: LogDir) -> int:
    return directory.percent_full or 0


def _use(directory: LogDir) -> str:
    free = format_size(directory.usable_bytes or 0)
    total = format_size(directory.total_bytes or 0)
    return f"{directory.percent_full} % full ({free} of {total} free)"


def _paths(directories: Mapping[int, Sequence[LogDir]], named_max: int) -> str:
    named = list(directories.items())[:named_max]
    return ", ".join(f"{printable(directory.path)} on broker {broker}" for broker, own in named for directory in own)


def _largest_topics(
    description: Description, inspection: Inspection, broker_id: int, directories: Sequence[LogDir]
) -> str:
    """A clause, or nothing. DescribeLogDirs also lists the topics that the user may not see, which are not named."""
    sizes: Counter[str] = Counter()
    for directory in directories:
        sizes.update(inspection.topic_sizes.get((broker_id, directory.path), {}))
    visible = {topic.name for topic in description.topics}
    largest = [name for name, size in sizes.most_common() if size > 0 and name in visible][:TOPICS_NAMED]
    listed = ", ".join(f"{printable(name)} ({format_size(sizes[name])})" for name in largest)
    return f"; largest topics: {listed}" if listed else ""
