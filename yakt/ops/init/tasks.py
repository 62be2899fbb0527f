"""What a user can ask of an existing directory, and how that changes the list of servers. Pure."""

from collections.abc import Iterator
from itertools import chain, count
from typing import Literal

import attrs
import msgspec

from yakt.ops.certs import DAYS
from yakt.ops.directory import pem
from yakt.ops.directory.layout import (
    FIRST_BROKER_ID,
    Layout,
    Rotation,
    check_release,
    checked,
    parse_servers,
    plan_brokers,
    refusal,
)
from yakt.ops.directory.ledger import stage_of
from yakt.ops.directory.logins import ADMIN, PROMETHEUS, SERVER_LOGIN
from yakt.ops.directory.paths import ADMIN_DIRECTORY, Files
from yakt.ops.directory.reading import ClusterDirectory
from yakt.ops.directory.server_files import used_ids

_LATER_NODE_ID = 9001
"""When the ids below the brokers' are used up, nodes continue far above any broker that was added by hand."""


class Task(msgspec.Struct, frozen=True):
    """One run's arguments. Lists of servers are as the user typed them."""

    option: Literal[
        "--hosts", "--update", "--renew", "--add", "--add-nodes", "--move-node", "--remove-nodes", "--rotate-ca"
    ]
    new_nodes: str | None = None
    old_nodes: str | None = None
    brokers: str | None = None
    clients: tuple[str, ...] = ()
    release_version: str | None = None
    stage: Rotation = "none"
    days: int = DAYS
    node_id: int | None = None
    """The id of the new node, if the user has chosen it."""
    template: str | None = None
    """The host of the node whose edits the new node inherits."""
    aliases: dict[str, list[str]] = {}
    """Further hosts for the certificates of these logins."""

    @property
    def changes_nodes(self) -> bool:
        return self.new_nodes is not None or self.old_nodes is not None


def apply_task(task: Task, directory: ClusterDirectory) -> Layout:
    """The layout after the task. Raises ConfigError."""
    layout = directory.layout
    disk = directory.files
    if task.new_nodes is not None:  # The user may have typed the same node into the list first.
        hosts = {node.host for node in parse_servers(task.option, task.new_nodes, 0)}
        twice = [node for node in directory.typed_nodes if node.host in hosts]
        layout = attrs.evolve(layout, nodes=tuple(node for node in layout.nodes if node not in twice))

    if task.option == "--move-node" and len(layout.nodes) == 1:
        # The new file would list only the new node, which would bootstrap an empty cluster.
        raise refusal("the only node cannot move in one run: use --add-nodes, follow its steps, and use --remove-nodes")
    if task.old_nodes is not None:
        _remove_nodes(task.option, task.old_nodes, layout)  # The old host must not be the one that is added below.
    if task.new_nodes is not None:
        layout = _add_nodes(task, task.new_nodes, layout, disk)
    if task.old_nodes is not None:
        layout = _remove_nodes(task.option, task.old_nodes, layout)
    if task.brokers is not None:
        layout = _add_brokers(task.brokers, layout, disk)
    for name in dict.fromkeys(task.clients):
        layout = _add_client(name, layout, disk)
    if task.release_version is not None:
        check_release(task.release_version)
        layout = attrs.evolve(layout, release_version=task.release_version)
    if task.stage != "none":
        _check_stage(layout.rotation, task.stage)
        layout = attrs.evolve(layout, rotation=task.stage)
    return layout


def overlap_warnings(layout: Layout, disk: Files) -> Iterator[str]:
    """A warning for each pair of existing applications whose prefixes overlap."""
    names = _applications(layout, disk)
    for name in names:
        for overlap in _overlaps(name, [other for other in names if other > name]):
            yield f"{overlap}. Look at `yakt acl list`, and narrow those ACLs unless you want that."


def _add_nodes(task: Task, text: str, layout: Layout, disk: Files) -> Layout:
    of_nodes, of_brokers = used_ids(layout, disk)
    if task.node_id is None:
        # An id below the highest may be that of a node which was removed by hand.
        highest = max((used for used in of_nodes if used < FIRST_BROKER_ID), default=0)
        candidates = chain(range(highest + 1, FIRST_BROKER_ID), count(_LATER_NODE_ID))
        free: Iterator[int] = (free_id for free_id in candidates if free_id not in of_nodes | of_brokers)
    elif task.node_id in of_brokers:
        raise refusal(f"a broker has the id {task.node_id}: choose another")
    else:
        free = count(task.node_id)
    added = [node._replace(id=next(free)) for node in parse_servers(task.option, text, 0)]
    return checked(attrs.evolve(layout, nodes=(*layout.nodes, *added)), task.option)


def _remove_nodes(option: str, text: str, layout: Layout) -> Layout:
    ids = {node.host: node.id for node in layout.nodes}
    hosts = [server.host for server in parse_servers(option, text, 0)]
    for host in hosts:
        if host not in ids:
            raise refusal(f"{option}: {host} has no node: name one of {', '.join(ids)}")
    staying = tuple(node for node in layout.nodes if node.host not in hosts)
    removed_ids = layout.removed_ids | {ids[host] for host in hosts}
    return checked(attrs.evolve(layout, nodes=staying, removed_ids=removed_ids), option)


def _add_brokers(text: str, layout: Layout, disk: Files) -> Layout:
    of_nodes, of_brokers = used_ids(layout, disk)
    free = (free_id for free_id in count(max(of_brokers) + 1) if free_id not in of_nodes)
    first = attrs.evolve(layout, brokers=tuple(broker for broker in layout.first_brokers if broker in layout.brokers))
    added = [broker._replace(id=next(free)) for broker in plan_brokers(first, "--add-brokers", text, 0)]
    for broker in added:
        _refuse_existing(layout, disk, f"{broker.host}/server.properties")
    # A later broker whose settings were deleted gives up its host.
    staying = [broker for broker in layout.brokers if all(broker.host != new.host for new in added)]
    return checked(attrs.evolve(layout, brokers=(*staying, *added)), "--add-brokers")


def _add_client(name: str, layout: Layout, disk: Files) -> Layout:
    if name in (ADMIN, PROMETHEUS):
        raise refusal(f'an application called "{name}" would get the permissions of that login: choose another')
    for file in (f"{ADMIN_DIRECTORY}/{name}.pem", f"{ADMIN_DIRECTORY}/{name}.key", f"clients/{name}/{name}.pem"):
        _refuse_existing(layout, disk, file)
    for overlap in _overlaps(name, _applications(layout, disk)):
        raise refusal(f'{overlap}: choose another name, for example with "-" in place of "."')
    return attrs.evolve(layout, clients=(*layout.clients, name))


def _refuse_existing(layout: Layout, disk: Files, file: str) -> None:
    if file in map(str, disk):
        raise refusal(f"{layout.directory / file} already exists, so nothing was written: choose another name")


def _applications(layout: Layout, disk: Files) -> list[str]:
    """An application's directory may have been given away, but its key store remains with the administrator."""
    stores = {path.stem for path, text in disk.items() if path.match(f"{ADMIN_DIRECTORY}/*.pem") and pem.keys(text)}
    return sorted(name for name in {*stores, *layout.clients} if name != ADMIN and not SERVER_LOGIN.fullmatch(name))


def _overlaps(name: str, others: list[str]) -> Iterator[str]:
    for other in others:
        short, long = sorted((name, other), key=len)
        if long.startswith(f"{short}."):
            yield f'the ACLs for the prefix "{short}." let {short} read and write the topics of {long}'


def _check_stage(last: Rotation, stage: Rotation) -> None:
    """The keyring decides on `trust`, because a rotation must be able to start again if it has lost its key."""
    following = {"trust": "issue", "issue": "finish"}.get(last, "trust")
    if stage not in ("trust", last, following):
        raise refusal(f"--rotate-ca {stage} would skip a stage: run --rotate-ca {following}, and follow its steps")


def check_hosts_can_follow(directory: ClusterDirectory, after: Layout, *, has_expired: bool) -> None:
    """Raise ConfigError if a task would take an applied directory so far ahead that the hosts could not follow."""
    before = directory.layout
    ledger = directory.ledger
    if not ledger.is_applied:
        return
    if ledger.with_data.isdisjoint(node.id for node in after.nodes):
        raise refusal(
            "no node that has the metadata would be left: first let the new nodes join, with `yakt apply DIR`"
        )

    # With expired certificates, all servers stop and start together, so they need no stage in between.
    is_next_stage = (before.rotation, after.rotation) in (("trust", "issue"), ("issue", "finish"), ("finish", "trust"))
    if is_next_stage and not has_expired and ledger.stage != stage_of(before.rotation, directory.files):
        raise refusal(
            f"not all hosts are known to have the files of --rotate-ca {before.rotation}: first run `yakt apply DIR` "
            "until it says that all hosts match"
        )
