"""Reads where the replicas are now: from brokers, from a node or a `yakt follow`, or from metadata files.

No source has to be exact to the moment. Each entry of a plan records the replicas that its partition had, and `apply`
skips an entry whose partition has changed since. What does harm is a source that leaves topics out, because a drain
then misses their replicas. Each source therefore looks for signs of that, and warns or refuses.
"""

import argparse
import gc
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from itertools import groupby
from pathlib import Path
from typing import Any, cast

import trio

from yakt.client.blocking_client import BlockingClient
from yakt.console.output import complain
from yakt.errors import YaktError
from yakt.ids import format_uuid
from yakt.image.image import MetadataImage
from yakt.logfiles.findings import doubts_about
from yakt.logfiles.state import open_state
from yakt.metadata.printable import printable
from yakt.ops.brokers.admin import Admin, Failure, LogDir, PartitionName, PartitionState, chunks
from yakt.ops.brokers.cluster_arguments import all_rows, open_admin, open_node
from yakt.ops.brokers.model import undescribed
from yakt.ops.reassign.model import Assignment, Broker, Storage, Topic
from yakt.ops.reassign.retention import read_retentions
from yakt.ops.reassign.volumes import as_one_directory, volumes_of

BROKERS_AT_ONCE = 8
"""How many brokers list all their replicas at the same time. This bounds the memory for their responses."""
NAMES_MAX = 5


def assignment_of_cluster(arguments: argparse.Namespace, *, needs_sizes: bool = False) -> Assignment:
    """Ask the brokers of `--bootstrap-server`, or else `--server`. Raises as `open_admin` does, and ContactLost.

    Only brokers know sizes. With `needs_sizes`, the node of `--server` is just asked for their addresses.

    A broker that has replicas can be missing from the result: it may be unregistered, or Kafka may be too old to tell
    its rack while it is fenced.
    """
    with without_collections():
        if arguments.bootstrap_server or needs_sizes:
            return trio.run(_ask_brokers, arguments)
        with open_node(arguments) as client:
            return _ask_node(client)


def assignment_of_files(path: Path) -> Assignment:
    """Read anything that `yakt open` reads. Raises YaktError if more than the end of the log is missing."""
    with without_collections(), ExitStack() as closing:
        opened = open_state(path, closing)
        findings = (*opened.findings, *doubts_about(opened.image))
        for finding in findings:
            if finding.harm == "incomplete" and not finding.is_at_end:
                raise YaktError(
                    f"a plan from these files could miss partitions: {printable(finding.text)}. Use another copy, or "
                    "ask the brokers with --bootstrap-server"
                )
        for finding in findings:
            if finding.harm != "none":
                _warn(finding.text)
        return _assignment_of_image(opened.image, opened.files.cluster_id)


def _topic(name: str, topic_id: str | None, states: Mapping[int, PartitionState], moving: Iterable[int]) -> Topic:
    partitions, out_of_sync, leaders = {}, {}, {}
    for number, state in states.items():
        if state.replicas:
            partitions[number] = state.replicas
            if len(state.isr) < len(state.replicas):
                out_of_sync[number] = tuple(one for one in state.replicas if one not in state.isr)
            if state.leader != state.replicas[0]:
                leaders[number] = state.leader
    return Topic(name, partitions, topic_id, frozenset(moving), out_of_sync, leaders)


# --- brokers


async def _ask_brokers(arguments: argparse.Namespace) -> Assignment:
    async with open_admin(arguments) as admin:
        return await assignment_of_brokers(admin)


async def assignment_of_brokers(admin: Admin) -> Assignment:
    """The assignment with its sizes, from brokers that are connected already."""
    moving = defaultdict(set)
    for name, number in await admin.list_reassignments():
        moving[name].add(number)
    registered = await admin.registered_brokers()
    storage = await _inspect_disks(admin, [one.id for one in registered.values() if not one.is_fenced])
    metadata = await admin.metadata()
    # A broker whose disks are unknown has a warning already, and is not waited for again.
    storage = storage._replace(retentions=await read_retentions(admin, storage.log_dirs, metadata.topics))
    if hidden := {name for own in storage.log_dirs.values() for name, _ in undescribed(own, metadata.topics)}:
        _warn(
            f"the plan leaves out topics that the brokers store but do not describe ({_some(sorted(hidden))}): unless "
            "they were just deleted, give --command-config a user who may describe all topics"
        )
    cordoned = {
        broker
        for broker, directories in storage.log_dirs.items()
        if any(one.is_cordoned for one in directories) and not any(one.takes_replicas for one in directories)
    }
    brokers = [one._replace(is_cordoned=one.id in cordoned) for one in (registered | dict(metadata.brokers)).values()]
    topics = [
        _topic(name, topic.id, topic.partitions, moving.get(name, ()))
        for name, topic in sorted(metadata.topics.items())
    ]
    if not admin.has_listed_fenced:
        brokers += _presumably_fenced(brokers, topics)
    return Assignment(sorted(brokers), topics, metadata.cluster_id, storage if storage.log_dirs else None)


def _presumably_fenced(listed: Sequence[Broker], topics: Sequence[Topic]) -> list[Broker]:
    """Before Kafka 4.0, only its replicas show that a fenced broker exists, and nothing shows its rack.

    Where racks count, such a broker is left out. The planner then asks the operator to start or to drain it.
    """
    if any(one.rack for one in listed):
        return []
    holders = {one for topic in topics for replicas in topic.partitions.values() for one in replicas}
    return [Broker(one, is_fenced=True) for one in holders.difference(one.id for one in listed)]


async def _inspect_disks(admin: Admin, broker_ids: Sequence[int]) -> Storage:
    """The log directories of these brokers, and the sizes of all their partitions."""
    log_dirs: dict[int, list[LogDir]] = {}
    sizes: dict[PartitionName, int] = {}
    failures: dict[int, Failure] = {}
    for some in chunks(broker_ids, BROKERS_AT_ONCE):
        found = await admin.describe_log_dirs(dict.fromkeys(some), with_failed=True)
        for broker_id, directories in found.items():
            if isinstance(directories, Failure):
                failures[broker_id] = directories
                continue
            log_dirs[broker_id] = directories
            for directory in directories:
                if directory.is_failed:
                    _warn(f"log directory {directory.path} of broker {broker_id} has failed, and gets no replicas")
                for name, size in directory.sizes.items():
                    sizes[name] = max(size, sizes.get(name, 0))
    if failures:
        _warn(
            f"the log directories of brokers {_some(sorted(failures))} are unknown, so they count as not cordoned: "
            f"{failures[min(failures)]}; their disk space is not checked, nor is their retention"
        )
    volumes = volumes_of(log_dirs)
    if sharing := sorted(broker for broker, own in volumes.items() if len(own) < len(log_dirs[broker])):
        _warn(f"brokers {_some(sharing)} seem to have several log directories on one volume, whose space counts once")
    return Storage({broker: list(map(as_one_directory, own)) for broker, own in volumes.items()}, sizes)


# --- a node, or a follower


def _ask_node(client: BlockingClient) -> Assignment:
    cluster_id = client.ask("STATUS").optional("cluster", str)
    _, replicas_before = _brokers_of_node(client)
    rows = (cast(Mapping[str, Any], row.pairs) for row in all_rows(client, "PARTITION LIST", full=True))
    topics: dict[str, Topic] = {}
    # If a topic is deleted and created again between two pages, its last id is used.
    for (name, topic_id), group in groupby(rows, lambda row: (row["topic"], row["topic_id"])):
        partitions, moving = {}, set()
        for row in group:
            leader = -1 if row["leader"] is None else row["leader"]
            partitions[row["partition"]] = PartitionState(leader, tuple(row["replicas"]), tuple(row["isr"]))
            if row["adding"] or row["removing"]:
                moving.add(row["partition"])
        topics[name] = _topic(name, topic_id, partitions, moving)
    brokers, replicas_after = _brokers_of_node(client)
    # A node lists only the topics that the user may describe, but its counts for each broker include all topics.
    listed = sum(sum(map(len, topic.partitions.values())) for topic in topics.values())
    if (hidden := min(replicas_before, replicas_after) - listed) > 0:
        _warn(f"the plan leaves out {hidden} replicas that were not listed: use a --user who may describe all topics")
    return Assignment(brokers, list(topics.values()), cluster_id)


def _brokers_of_node(client: BlockingClient) -> tuple[list[Broker], int]:
    """The brokers, and how many replicas they have together. One that is shutting down counts as fenced."""
    rows = list(all_rows(client, "BROKER LIST", counts=True))
    brokers = [
        Broker(
            row.value("id", int),
            row.optional("rack", str) or None,
            is_fenced=row.value("status", str) != "ALIVE",
            is_cordoned=bool(row.optional("cordoned", bool)),
        )
        for row in rows
    ]
    return brokers, sum(row.optional("replicas", int) or 0 for row in rows)


# --- files


def _assignment_of_image(image: MetadataImage, cluster_id: str | None) -> Assignment:
    brokers = [Broker(row.id, row.rack or None, not row.active, row.is_cordoned) for row in image.brokers.rows()]
    topics = []
    for topic in sorted(image.topics.rows(), key=lambda row: row.name):
        rows = [row for row in image.partitions_of(topic) if not row.is_deleted]
        moving = frozenset(row.partition for row in rows if row.adding or row.removing)
        states = {row.partition: PartitionState(row.leader, row.replicas, row.isr) for row in rows}
        topics.append(_topic(topic.name, format_uuid(topic.id), states, moving))
    return Assignment(sorted(brokers), topics, cluster_id or None)


@contextmanager
def without_collections() -> Iterator[None]:
    """Disable garbage collection within the block. Nearly all objects created here are long-lived, and the collector
    would scan them repeatedly.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def _some(names: Iterable[object]) -> str:
    words = [str(name) for name in names]
    more = len(words) - NAMES_MAX
    return ", ".join(words[:NAMES_MAX]) + (f" and {more} more" if more > 0 else "")


def _warn(text: str) -> None:
    complain(f"yakt: warning: {printable(text)}")
