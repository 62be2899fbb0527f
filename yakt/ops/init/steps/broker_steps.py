"""The steps that start a broker on a new host: an added broker, or one that moves there with its id. Pure."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from yakt.metadata.printable import printable
from yakt.ops.directory import broker_files
from yakt.ops.directory.broker_moves import Move
from yakt.ops.directory.installation import BROKER
from yakt.ops.directory.layout import Server
from yakt.ops.init.outcome import Change
from yakt.ops.init.steps.first_steps import (
    LEAVE_COPY,
    WHY_RESERVE,
    Guide,
    Step,
    as_kafka,
    install_brokers,
    reserve_for_brokers,
)
from yakt.quoting import shell_words


def for_additions(guide: Guide, change: Change, for_nodes: Sequence[Step]) -> Iterator[Step]:
    """The steps of `--add-brokers`. The steps `for_nodes` follow when the new brokers run."""
    preparations = []
    if change.hand_edits:
        text = (
            "Make these edits before a new broker starts. If it shall advertise another name, then run --update for "
            "its certificate, and go on with the steps here:"
        )
        preparations.append(Step(text, items=list(map(printable, change.hand_edits))))
    for broker in change.added_brokers:
        preparations += _create_directories(change, broker)
    yield from guide.for_added_brokers(change.added_brokers, preparations, for_nodes)


def for_moves(guide: Guide, change: Change) -> Iterator[Step]:
    """Move one broker after the other, so that only one replica of a partition is away at a time."""
    for move in change.moves:
        yield from _stop_old_host(guide, move)
        yield from _prepare_new_host(guide, change, move)
        yield from _bring_data_and_start(guide, change, move)
        yield Step(
            "On this machine, repeat this until it lists no partition. Keep the old disk until then:",
            [f"{guide.program} partition list --broker {move.new.id} --under-replicated"],
        )


def _stop_old_host(guide: Guide, move: Move) -> Iterator[Step]:
    yield Step(
        f"Broker {move.old.id} moves from {move.old.host} to {move.new.host}. On this machine, list the partitions "
        "that its stop affects, and those that are offline already. Without its disk, offline partitions lose "
        "records: bring the disk, or first give them another replica with `yakt reassign`.",
        [f"{guide.program} whatif down --brokers {move.old.id}", f"{guide.program} partition list --leaderless"],
    )
    if guide.layout.is_local:
        yield Step(f"Stop broker {move.old.id} on {move.old.host} with Ctrl-C.")
    else:
        yield Step(
            "Stop the old broker for good, if its host still runs, and delete its key there:",
            [
                f"ssh {move.old.host} sudo {BROKER.disable}",
                f"ssh {move.old.host} sudo {BROKER.delete_key(move.old.id)}",
            ],
        )


def _prepare_new_host(guide: Guide, change: Change, move: Move) -> Iterator[Step]:
    properties = broker_files.properties_of(move.new, change.files)
    hosts = {host for key in broker_files.ADDRESS_KEYS for host in broker_files.hosts_in(properties.get(key, ""))}
    if further := sorted(hosts - {"", move.new.host}):
        yield Step(
            f"The broker's listeners also name {', '.join(further)}. Point each name to {move.new.host}. Or correct "
            "it in the file, run --update for the certificate, and go on with the steps here."
        )
    if not guide.layout.is_local:
        yield guide.broker_firewall()
        yield from _create_directories(change, move.new)
        yield Step(
            f"{guide.copy([move.new])}, which needs Kafka in /opt/kafka, and run this in it:",
            install_brokers([move.new], change.files),
        )


def _bring_data_and_start(guide: Guide, change: Change, move: Move) -> Iterator[Step]:
    directories = shell_words(broker_files.directories(broker_files.properties_of(move.new, change.files)))
    if guide.layout.is_local:
        format_storage, start = guide.format_and_start(guide.path(*broker_files.path_of(move.new).parts), only_new=True)
        take_over = []
    else:
        format_storage, start = map(as_kafka, guide.format_and_start(str(BROKER.settings), only_new=True))
        take_over = [f"sudo chown -R kafka {directories}"]  # The user's number can differ between hosts.

    yield Step(
        f"If the broker keeps its disk, mount or copy its whole log directories on {move.new.host}, with their "
        f"meta.properties, as {directories}",
        take_over,
    )
    if not guide.layout.is_local:
        yield Step(
            f"When all disks are mounted, run this in the directory that you have copied to {move.new.host}. "
            + WHY_RESERVE,
            [reserve_for_brokers([move.new], change.files), LEAVE_COPY],
        )
    yield Step(
        f"Only if a disk is not coming, format the new one on {move.new.host}. The broker then copies its records "
        "from the other replicas:",
        [format_storage],
    )
    yield Step(f"Start the broker on {move.new.host}, with its service if it has one:", [start])


def _create_directories(change: Change, broker: Server) -> Iterator[Step]:
    """Kafka's user can create directories only below its own."""
    directories = broker_files.directories(broker_files.properties_of(broker, change.files))
    elsewhere = [path for path in directories if not Path(BROKER.state, path).is_relative_to(BROKER.state)]
    if elsewhere and not change.after.is_local:
        command = f"sudo install -d -o kafka {shell_words(elsewhere)}"
        yield Step(f"On {broker.host}, mount the volumes of the log directories, and run:", [command])
