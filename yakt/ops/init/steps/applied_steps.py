"""The steps for the servers of a directory that `yakt apply` maintains. Pure."""

from collections.abc import Iterator

from yakt.ops.directory import broker_files
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.logins import Access
from yakt.ops.init.outcome import Change
from yakt.ops.init.steps.first_steps import Guide, Step
from yakt.quoting import shell_words


def for_servers(guide: Guide, change: Change, access: Access) -> Iterator[Step]:
    """What the command cannot do itself, and then the command."""
    if change.added_nodes:
        yield guide.node_firewall()
    if arriving := [*change.added_brokers, *(move.new for move in change.moves)]:
        hosts = ", ".join(broker.host for broker in arriving)
        yield Step(f"On {hosts}, unpack Kafka in {BROKER.software}, add the user kafka, and mount any data volumes.")
        yield guide.broker_firewall()
    yield from _for_moves(change)

    if access == "expired":
        stops = [f"ssh {broker.host} sudo systemctl stop {BROKER.unit}" for broker in change.before.brokers]
        stops += [f"ssh {node.host} sudo systemctl stop {NODE.unit}" for node in change.before.nodes]
        yield Step("The certificates have expired, so the servers can no longer connect. Stop them all:", stops)
    release = ", with the wheel of the release that all nodes shall run" if change.added_nodes else ""
    yield Step(f"Make the hosts match the directory{release}:", [guide.apply(with_wheel=bool(change.added_nodes))])
    if change.added_brokers:
        yield Step("Existing partitions stay where they are until `yakt reassign` moves them.")


def _for_moves(change: Change) -> Iterator[Step]:
    for move in change.moves:
        properties = broker_files.properties_of(move.new, change.files)
        directories = shell_words(broker_files.directories(properties))
        yield Step(
            f"Broker {move.new.id} moves from {move.old.host} to {move.new.host}, so point its other names there. If "
            f"it keeps its disk, stop it when `yakt whatif down --brokers {move.new.id}` allows that, and mount or "
            f"copy its whole log directories as {directories}, owned by kafka. Otherwise add --empty-disk "
            f"{move.new.host} to the command below: partitions without another replica then lose their records."
        )
