"""The changes as every feed reports them: WATCH, the event stream, FETCH, VIEW, DIFF and MetadataFetch.

A client that applies each reported change must end up with the node's state, without knowing Kafka's rules for what a
record implies. So the one record that deletes a topic is reported as the deletion of the topic, of each of its
partitions, and of each of its configs.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from yakt.image.tables import Change


def reported(changes: Iterable[Change]) -> Iterator[Change]:
    """One change for each entity and record, in log order. A deleted topic precedes its partitions and configs."""
    held: list[Change] = []  # Replay removes the partitions and configs before their topic.
    for change in changes:
        if change.implied and change.removed:
            held += _one_for_each_entity(change)
            continue
        yield change
        if held:
            yield from held
            held = []
    yield from held


def _one_for_each_entity(removal: Change) -> list[Change]:
    """All configs of a topic are one row, which is removed with one change."""
    if removal.kind == "config":
        return [replace(removal, part=value.key) for value in removal.old]
    return [removal]
