"""Tells the user where the cluster differs from what `init.toml` lists. Pure.

The other files win over that list, because it may be from a backup or from YAKt 0.8.0. But a user who has edited the
list meant something by it, so each difference names its host, and the command that has the intended effect.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from yakt.ops.directory.broker_files import path_of
from yakt.ops.directory.layout import Layout
from yakt.ops.directory.paths import ADMIN_DIRECTORY, MANIFEST, Files
from yakt.ops.directory.server_files import node_configs


class Correction(NamedTuple):
    """One thing that `recovery` has corrected or noticed about a host, as a warning."""

    host: str
    text: str


def of_nodes(listed: Layout, layout: Layout, disk: Files, recorded: Files) -> Iterator[Correction]:
    """`listed` is the cluster by `init.toml`, and `layout` by all files."""
    hosts = {node.id: node.host for node in layout.nodes}
    with_files = {config.node.id for config in node_configs(disk).values()}
    for node in listed.nodes:
        entry = f"{MANIFEST} lists node {node.id} on {node.host}"
        if node.id not in hosts:
            advice = f"To have a node there again, run `yakt init DIR --add-nodes {node.host}`."
            yield Correction(node.host, f"{entry}, but that node was removed, so the entry is dropped. {advice}")
        elif hosts[node.id] != node.host:
            yield Correction(
                node.host, f"{entry}, but most nodes' files have it on {hosts[node.id]}, so it stays there."
            )
        elif recorded and node.id not in with_files and Path(node.host, "node.toml") not in recorded:
            advice = "`yakt apply DIR` does that, and --add-nodes prints the steps for a node that is not listed yet."
            yield Correction(node.host, f"{entry}, which is new. No printed step makes it a voter: {advice}")

    listed_ids = {node.id for node in listed.nodes}
    for node in layout.nodes:
        if node.id not in listed_ids:
            entry = f"{MANIFEST} does not list node {node.id} on {node.host}"
            advice = f"To remove it, run `yakt init DIR --remove-nodes {node.host}`."
            yield Correction(node.host, f"{entry}, but the other nodes have it as a voter, so it stays. {advice}")

    for node_id in sorted(layout.removed_ids - listed.removed_ids - listed_ids - {one.id for one in listed.brokers}):
        yield Correction(
            "", f"{MANIFEST} lacks the removed node {node_id} in removed_ids. No id is used twice, so it returns there."
        )


def of_brokers(listed: Layout, layout: Layout) -> Iterator[Correction]:
    """`listed` is the cluster by `init.toml`, and `layout` by all files."""
    hosts = {broker.id: broker.host for broker in layout.brokers}
    for broker in listed.brokers:
        entry = f"{MANIFEST} lists broker {broker.id} on {broker.host}"
        if broker.id not in hosts:
            advice = f"To add a broker there, run `yakt init DIR --add-brokers {broker}`."
            state = "counts as decommissioned" if broker.id in layout.removed_ids else "is not added"
            yield Correction(
                broker.host, f"{entry}, which has no files, so it {state}, and the entry is dropped. {advice}"
            )
        elif hosts[broker.id] != broker.host:
            advice = "To move it back, run `yakt init DIR --update`, and then change the entry again."
            yield Correction(broker.host, f"{entry}, but that broker has moved to {hosts[broker.id]}. {advice}")

    listed_ids = {broker.id for broker in listed.brokers}
    for broker in layout.brokers:
        if broker.id not in listed_ids:
            entry = f"{MANIFEST} does not list broker {broker.id} on {broker.host}"
            advice = (
                "To remove it, first decommission it with `yakt reassign` (docs/reassign.md). Then delete that file "
                f"and {ADMIN_DIRECTORY}/broker{broker.id}.*, and run `yakt init DIR --update`."
            )
            yield Correction(broker.host, f"{entry}, but {path_of(broker)} exists, so it stays. {advice}")

    # The first brokers have consecutive ids, so a host that was appended to their list has an id that is still free.
    known_ids = {*hosts, *listed_ids, *layout.removed_ids}
    for broker in listed.first_brokers:
        if broker.id not in known_ids and broker.host not in hosts.values():
            entry = f"`brokers` in [cluster] of {MANIFEST} names {broker.host}"
            advice = f"Take it out there, and run `yakt init DIR --add-brokers {broker}`."
            yield Correction(broker.host, f"{entry}, but that list only decides the replication factors. {advice}")
