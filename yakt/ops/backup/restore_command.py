"""`yakt snapshot restore`: reads the source, checks that the cluster is gone, warns, and makes the directory."""

import argparse
import time
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path

import attrs

from yakt.batch import Endpoint, Voter
from yakt.client.exit_status import DONE
from yakt.client.output import complain
from yakt.config.file import load_config
from yakt.config.settings import Config
from yakt.controller.voters import check_brokers
from yakt.errors import ConfigError, RefusedError
from yakt.ids import ReplicaKey, Uuid, format_uuid
from yakt.image.image import MetadataImage
from yakt.image.listener_names import DEFAULT_NAME, listener_names
from yakt.logfiles.files import LogFileError
from yakt.logfiles.streams import input_path
from yakt.metadata.directories import is_directory_of_broker
from yakt.ops.backup import for_kafka
from yakt.ops.backup.arguments import add_shared_arguments
from yakt.ops.backup.backup_file import Backup, describe, read_backup
from yakt.ops.backup.newer import Merged, merge
from yakt.ops.backup.only_voter import name_in_other_files, name_of_lineage, recovered_state
from yakt.ops.backup.owner import keeping_owner
from yakt.ops.backup.restore import check_empty, restore
from yakt.ops.backup.restored_state import RestoredState, restore_state
from yakt.ops.backup.running_voters import Running, check_voters
from yakt.queries.in_words import numbers

NAMES_SHOWN = 100


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt snapshot restore`."""
    parser.add_argument(
        "file",
        type=input_path,
        metavar="PATH",
        help="a backup, - for one on standard input, or the data directory of a broker or node. If there are Kafka "
        "brokers, take the directory of the one whose log ends last: yakt snapshot verify PATH shows where it ends",
    )
    target = parser.add_mutually_exclusive_group(required=True)
    target.add_argument(
        "--config",
        type=Path,
        metavar="FILE",
        help="the configuration of the node, such as node1.toml: it names the directory, which must be empty, and the "
        "voters of the restored cluster unless --only-voter is given",
    )
    target.add_argument(
        "--kafka",
        type=Path,
        metavar="DIR",
        help="restore one of Kafka's own controllers instead: its formatted directory, without __cluster_metadata-0",
    )
    parser.add_argument(
        "--newer",
        type=input_path,
        metavar="PATH",
        help="go back to the backup, but take brokers, replicas, ISRs and leaders from this directory of a broker or "
        "node, so that the brokers lose no records",
    )
    parser.add_argument(
        "--only-voter",
        action="store_true",
        help="restore this node alone, as the only voter. The others then start with empty directories, and are added. "
        "This is the safer way: it needs neither equal files nor a count of earlier restores",
    )
    for_kafka.add_arguments(parser)
    add_shared_arguments(parser)


def run(arguments: argparse.Namespace) -> int:
    """Make the data directory of one node; the exit status. Raises YaktError."""
    if arguments.kafka is not None:
        if arguments.only_voter:
            raise ConfigError(["--only-voter is for a node of YAKt: give it with --config, and not with --kafka"])
        return _restore_kafka(arguments)
    if arguments.controllers or arguments.command_config:
        raise RefusedError("BAD_ARGUMENT", "--controllers and --command-config are for --kafka: leave them out")
    config_path: Path = arguments.config
    config = load_config(config_path)
    voters = [config.node.id] if arguments.only_voter else [voter.id for voter in config.cluster.voters]
    if config.node.id not in voters:
        raise ConfigError(
            [
                f"{config_path}: node {config.node.id} is not a voter, so it needs no backup: "
                "start it with an empty directory, and it fetches everything from the voters. If they are all lost, "
                "add --only-voter @ $.node.id"
            ]
        )
    check_empty(config.node.data)
    backup, latest, merged = _read_sources(arguments)
    held, now_ms = _held(backup, config.node.data, config.node.id), int(time.time() * 1000)
    if arguments.only_voter or arguments.again:  # The counters are as old as the source that ends last.
        backup.image.timestamp_ms = latest.image.timestamp_ms
    others = {voter.id: str(voter.address) for voter in config.cluster.voters}
    if arguments.only_voter and backup.image.voters is not None:  # The file of a first node may name no other.
        others = {one.id: one.peer_address for one in backup.image.voters.voters if one.peer_address} | others
    others.pop(config.node.id, None)
    only_voter = None
    if arguments.only_voter:
        only_voter = _only_voter(backup.image, config)
        name = name_of_lineage(now_ms, uuid.uuid4().bytes)
        me = ReplicaKey(only_voter.id, only_voter.directory_id)
        state = recovered_state(backup.image, me, latest.snapshot_id.epoch, name, now_ms, arguments.again)
    else:
        state = restore_state(backup.image, latest.snapshot_id, now_ms, arguments.again, voters)
    check_voters(
        others,
        config.cluster.id,
        config,
        lambda running, address: _conflict(running, address, config, state),
        is_unchecked=arguments.unchecked,
    )
    if _has_kafka_brokers(latest, backup.cluster or config.cluster.id):
        complain(_warning(latest))
    known = backup.voters or [row.record.controller_id for row in backup.image.controllers.rows()]
    if only_voter is None and (lacking := sorted(set(known) - set(voters))):
        complain(
            f"warning: {config_path} does not name {numbers(lacking)}, which the cluster of this metadata had. "
            "Nodes that are restored with different `voters` do not form one cluster: make them the same in all files, "
            "or restore one node alone with --only-voter."
        )
    if only_voter is not None and (unasked := sorted(set(known) - {config.node.id, *others})):
        complain(
            f"warning: could not check whether the other voters of this metadata ({numbers(unasked)}) still run, "
            f"because {config_path} does not name them. Make sure that they are stopped, and stay so."
        )
    with keeping_owner(config.node.data):
        restore(backup.image, state, config, _directory_id, only_voter)
    lines = [held, *_report(backup, config, config_path, state, is_alone=arguments.only_voter)]
    if merged is not None:
        lines += _report_merge(merged, latest)
    print("\n".join([*lines, "", *_next_steps(config, config_path, is_alone=arguments.only_voter)]))
    return DONE


def _directory_id() -> Uuid:
    """A new one. Kafka takes none whose text begins with a dash."""
    while format_uuid(drawn := Uuid(uuid.uuid4().bytes)).startswith("-"):
        pass
    return drawn


def _only_voter(image: MetadataImage, config: Config) -> Voter:
    """This node with a new disk, at its present addresses. Raises RefusedError if a broker could not read that."""
    try:
        check_brokers(image, kraft_version=1)
    except RefusedError as refusal:
        advice = "or restore all nodes, without --only-voter"
        raise RefusedError(refusal.code, f"nothing was changed: {refusal.message}; {advice}") from None
    endpoints: tuple[Endpoint, ...] = ()
    if (kafka := config.kafka) is not None:
        names = (kafka.listener_name,) if kafka.listener_name else listener_names(image, config.node.id)
        endpoints = tuple(Endpoint(name, *kafka.advertised) for name in names or (DEFAULT_NAME,))
    return Voter(config.node.id, _directory_id(), endpoints, peer_address=str(config.peer.advertised))


def _restore_kafka(arguments: argparse.Namespace) -> int:
    directory: Path = arguments.kafka
    properties = for_kafka.check_directory(directory)
    backup, latest, merged = _read_sources(arguments)
    for_kafka.check_backup(backup, directory, properties)
    state = restore_state(backup.image, latest.snapshot_id, int(time.time() * 1000), arguments.again)
    for_kafka.check_stopped(arguments, backup, properties.cluster_id, state)
    if _has_kafka_brokers(latest, properties.cluster_id):
        complain(_warning(latest))
    for_kafka.restore_for_kafka(backup.image, state, directory)
    lines = [_held(backup, directory, properties.node_id), f"New records begin at offset {state.snapshot_id.offset}."]
    if merged is None:
        lines.append("Leaders and ISRs are those of the backup.")
    else:
        lines += _report_merge(merged, latest)
    print("\n".join([*lines, "", *for_kafka.next_steps(backup, properties)]))
    return DONE


def _read_sources(arguments: argparse.Namespace) -> tuple[Backup, Backup, Merged | None]:
    """What is restored, the source that ends last, and what --newer has changed."""
    is_for_kafka = arguments.kafka is not None
    backup = _read(arguments.file, is_for_kafka=is_for_kafka)
    if arguments.newer is None:
        return backup, backup, None
    latest = _read(arguments.newer, is_for_kafka=is_for_kafka)
    _check_newer(backup, latest)
    merged = merge(backup.image, latest.image)
    return attrs.evolve(backup, image=merged.image, cluster=backup.cluster or latest.cluster), latest, merged


def _read(path: Path, *, is_for_kafka: bool) -> Backup:
    backup = read_backup(path)
    if backup.problems and not is_for_kafka:  # they say why YAKt could not lead
        raise LogFileError("\n".join(f"{path}: {problem}" for problem in backup.problems))
    if is_for_kafka:
        for_kafka.check_levels(backup)
    for note in (*backup.notes, *(() if is_for_kafka else backup.obstacles)):
        complain(f"warning: {note}")
    return backup


def _check_newer(backup: Backup, newer: Backup) -> None:
    """Raise RefusedError unless `newer` can be a later state of the backup's cluster."""
    if backup.cluster and newer.cluster and backup.cluster != newer.cluster:
        raise RefusedError(
            "CONFLICT",
            f"nothing was changed: {backup.path} is of cluster {backup.cluster}, but {newer.path} is of cluster "
            f"{newer.cluster}. Name the directory of one of its own brokers with --newer",
        )
    old, new = backup.snapshot_id, newer.snapshot_id
    if new.epoch < old.epoch or new.offset < old.offset:
        raise RefusedError(
            "CONFLICT",
            f"nothing was changed: {newer.path} ends at offset {new.offset} in epoch {new.epoch}, before "
            f"{backup.path}, which ends at {old.offset} in epoch {old.epoch}. Name the broker whose log ends last. If "
            "this is the one, the backup is newer than all of them: omit --newer",
        )


def _conflict(running: Running, address: str, config: Config, state: RestoredState) -> str | None:
    """Why this node must not be restored beside one that runs. One that is empty, or was restored alike, is fine."""
    if running.has_data is False or running.history_id == state.history_id:
        return None
    me = config.node.id
    has = "its metadata is not from this restore" if running.has_data else "it does not say whether it has metadata"
    return (
        f"node {running.identity.node_id} runs at {address}, and {has}. If node {me} has lost its disk, start it with "
        f"an empty directory, and type: yakt quorum replace id={me}. To go back to the backup, stop all nodes first"
    )


def _has_kafka_brokers(backup: Backup, cluster_id: str) -> bool:
    """Whether one of its brokers is a process with records, and not only the result of BROKER REGISTER."""
    return any(not is_directory_of_broker(cluster_id, row.id, row.directories) for row in backup.image.brokers.rows())


def _warning(latest: Backup) -> str:
    """How Kafka's brokers can lose records, when what they are told about partitions ends where `latest` does."""
    end = f"offset {latest.snapshot_id.offset} in epoch {latest.snapshot_id.epoch}"
    if latest.is_directory:
        return (
            f"warning: the log in {latest.path} ends at {end}, and all of it counts as committed. If the log of a "
            "broker ends later, restore from that one, or acknowledged records can be lost. yakt snapshot verify "
            "DIRECTORY shows where a log ends."
        )
    return (
        f"warning: Kafka's brokers can lose acknowledged records by this restore. {latest.path} ends at {end}, and "
        "does not know where their records are now:\n"
        "- A replica that has fallen out of sync since then can become leader, and the others delete what it lacks.\n"
        "- A partition that was moved since then comes back empty on its old brokers.\n"
        "- The brokers delete topics and partitions that were created since then.\n"
        "--newer PATH prevents this, where PATH is the data directory of the broker whose log ends last. Nothing is "
        "lost before the nodes start: until then you can empty their directories, and restore again.\n"
        "Without it, also restart each broker that was started since the backup: until then it stays fenced."
    )


def _held(backup: Backup, directory: Path, node_id: int) -> str:
    held = describe(backup)
    return (
        f"{directory}: node {node_id} has the metadata of {held['time'] or 'an unknown time'}: "
        f"{held['brokers']} brokers, {held['topics']} topics, {held['partitions']} partitions"
    )


def _report(
    backup: Backup, config: Config, config_path: Path, state: RestoredState, *, is_alone: bool
) -> Iterator[str]:
    """What was restored."""
    voters = [voter.id for voter in config.cluster.voters]
    who = f"The voters are those of {config_path}: {', '.join(map(str, voters))}"
    if is_alone:
        who = f"Node {config.node.id} is the only voter"
    yield f"{who}. New records begin at offset {state.snapshot_id.offset}."
    if not is_alone and backup.voters and set(backup.voters) != set(voters):
        yield f"(When the backup was made, they were {', '.join(map(str, backup.voters))}.)"
    yield f"This begins lineage {format_uuid(state.history_id)}."
    if backup.cluster and backup.cluster != config.cluster.id:
        yield (
            f"The backup is of cluster {backup.cluster}, this will be cluster {config.cluster.id}: "
            f"brokers of {backup.cluster} will not connect to it."
        )
    if not is_alone and backup.image.kraft_version > config.quorum.kraft_version:
        yield (
            f"kraft.version was {backup.image.kraft_version} and begins at 0 again. When all nodes serve, type: "
            f"yakt feature set kraft.version={backup.image.kraft_version}"
        )


def _report_merge(merged: Merged, newer: Backup) -> Iterator[str]:
    yield f"Brokers, replicas, ISRs and leaders are those of {newer.path}, at offset {newer.snapshot_id.offset}."
    for what, names in (
        ("Topics that the backup lacks, and that are kept with their configs", merged.kept_topics),
        ("Partitions that the backup lacks, and that are kept", merged.kept_partitions),
        ("Topics that were deleted since the backup, and that come back empty", merged.revived_topics),
    ):
        if names:
            yield f"{what}: {_listed(names)}"


def _listed(names: Sequence[str]) -> str:
    more = f", and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
    return ", ".join(names[:NAMES_SHOWN]) + more


def _next_steps(config: Config, config_path: Path, *, is_alone: bool) -> Iterator[str]:
    yield "What to do next:"
    if is_alone:
        yield f"- Start this node: yakt serve {config_path}"
        yield "- Restore no other node. Start each with an empty directory, and let it vote: yakt quorum add id=ID"
        yield f"  {name_in_other_files(config.node.id, str(config.peer.advertised))}"
    else:
        yield from _steps_on_all_nodes(config, config_path)
    yield "- Never start a data directory from before the restore again."
    yield (
        "- Brokers that are still running load the restored metadata by themselves. They delete the data of topics "
        "that it does not have: stop them first if you need it."
    )


def _steps_on_all_nodes(config: Config, config_path: Path) -> Iterator[str]:
    if they := " and ".join(f"node {voter.id}" for voter in config.cluster.voters if voter.id != config.node.id):
        yield (
            f"- Restore the same file on {they} too, each with its own configuration, before you start any. Each must "
            "print the same lineage."
        )
    yield (
        "- If the cluster was restored or recovered since this metadata was saved, and you did not say so with "
        "--again, empty the directory and restore with it: brokers and clients know these offsets and epochs already."
    )
    yield f"- Start each node: yakt serve {config_path}"
