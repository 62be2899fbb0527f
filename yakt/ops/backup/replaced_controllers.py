"""Drops the registrations (KIP-919) of the controllers that a restore replaces. Pure.

DescribeCluster would otherwise send tools to controllers that no longer exist. Every controller and every node is
registered again when it starts, so dropping too many does no harm. The result must not depend on which voter is being
restored, because all of them need the same snapshot.
"""

from collections.abc import Collection

from msgspec.structs import replace

from yakt.image.image import MetadataImage
from yakt.image.listener_names import DEFAULT_NAME


def drop_registrations(image: MetadataImage, kept: Collection[int]) -> None:
    """Remove the registrations of all controllers but those with the ids in `kept`."""
    for controller_id in set(image.controllers.all_keys()).difference(kept):
        image.controllers.put(controller_id, None, image.end_offset - 1)


def drop_registrations_for_nodes(image: MetadataImage, nodes: Collection[int]) -> None:
    """Remove the registrations of all controllers but these nodes, without losing the name of their listener.

    Nodes without `listener_name` take that name from the registrations. So if none would be left, and the name is not
    the default, the first node inherits the latest one, until the leader replaces it with the node's own.
    """
    listening = [row for row in image.controllers.rows() if row.record.end_points]
    drop_registrations(image, nodes)
    if not listening or any(row.record.controller_id in nodes for row in listening):
        return
    latest = max(listening, key=lambda row: row.offset)
    if any(point.name != DEFAULT_NAME for point in latest.record.end_points):
        inherited = replace(latest.record, controller_id=min(nodes), features=())
        image.controllers.put(min(nodes), replace(latest, record=inherited), latest.offset)
