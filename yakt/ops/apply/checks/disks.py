"""Tells a disk that is new from one that is missing. Pure.

Both look the same: a directory without meta.properties. So a directory counts as new only if no witness says that it
has had data. The witnesses are the ledger, the quorum, the machine's record, and the server's other directories.
"""

from collections.abc import Iterator

from yakt.ops.apply.facts import Facts, Found
from yakt.ops.apply.goal import Goal, Server, Setup
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.ledger import Ledger


def ids_with_data(facts: Facts, ledger: Ledger) -> frozenset[int]:
    """The servers that have had data, by any witness."""
    ids = set(ledger.with_data)
    if facts.quorum is not None:
        ids |= {*facts.quorum.voters, *facts.quorum.brokers}
    for server, found in facts.found.items():
        # An added node gets its record before its first start. A quorum knows better whether it has ever joined.
        record_counts = facts.quorum is None and server.id not in ledger.joining
        if found.has_data or (found.has_machine_record and record_counts):
            ids.add(server.id)
    return frozenset(ids)


def unformatted(wanted: Setup, found: Found) -> tuple[str, ...]:
    """The wanted directories that have no meta.properties."""
    return tuple(path for path in wanted.directories if found.directories[path].meta is None)


def dropped(server: Server, wanted: Setup, found: Found) -> tuple[str, ...]:
    """The directories that a server uses now, but would no longer use under any name."""
    if found.setup.id != server.id:
        return ()
    kept_inodes = {found.directories[path].inode for path in wanted.directories} - {""}
    others = (path for path in found.setup.directories if path not in wanted.directories)
    return tuple(path for path in others if found.directories[path].inode not in kept_inodes)


def has_other_disk(server: Server, wanted: Setup, facts: Facts) -> bool:
    """Whether the node is a voter, but with another directory. A node formats an empty mount point by itself."""
    voter = facts.quorum.voters.get(server.id) if facts.quorum is not None else None
    if voter is None or voter.directory_id is None:
        return False
    meta = facts.found[server].directories[wanted.directories[0]].meta or {}
    return meta.get("directory.id") != voter.directory_id


def wrong_directories(goal: Goal, server: Server, found: Found) -> Iterator[str]:
    """The problems that no option lifts, because the directories have data."""
    directories = goal.servers[server].directories
    for path in directories:
        directory = found.directories[path]
        if directory.meta is None:
            if directory.has_data:
                yield f"{path} has data, but no meta.properties: put that file back, or move the data elsewhere"
            continue

        owner = directory.meta.get("node.id")
        cluster_id = directory.meta.get("cluster.id")
        if (owner, cluster_id) != (str(server.id), goal.cluster_id):
            yield f"{path} belongs to server {owner} of the cluster {cluster_id}: mount the right disk"
        elif directory.has_metadata_log and path != directories[0]:
            yield (
                f"{path} has the metadata log, but Kafka would look in {directories[0]}: keep {path} first in log.dirs"
            )

    # A copy has the directory id that vouches for the voter's records and votes, but may lack the latest ones.
    for path in dropped(server, goal.servers[server], found):
        if server.role == NODE and found.directories[path].has_metadata_log:
            yield (
                f"its log is in {path}, but `data` names {directories[0]}. On one node at a time, stop the service, "
                f"move {path} to {directories[0]} with mv, and repeat the command. Change `data` only in the file of "
                "the node whose turn it is"
            )


def losses(server: Server, wanted: Setup, facts: Facts) -> Iterator[str]:
    """What a server that has had data would start without. `--empty-disk` accepts these."""
    found = facts.found[server]
    is_installed = server.role == BROKER and found.setup.id == server.id
    added = [path for path in wanted.directories if is_installed and path not in found.setup.directories]

    missing = [path for path in unformatted(wanted, found) if path not in added]
    for path in missing:
        yield f"it has had data, but {path} has no meta.properties: mount the disk"
    if not missing and has_other_disk(server, wanted, facts):
        yield f"the quorum knows it with another disk than the one at {wanted.directories[0]}: mount the right disk"

    # A dropped directory that is gone may be unmounted, unless its data has turned up under an added path.
    given_up = dropped(server, wanted, found) if server.role == BROKER else ()
    gone = [path for path in given_up if found.directories[path].meta is None]
    turned_up = [path for path in added if found.directories[path].has_data]
    for path in given_up:
        if found.directories[path].has_partitions:
            yield (
                f"{path} has partitions, but is no longer in log.dirs: put the path back into log.dirs, and move its "
                "partitions elsewhere before you remove the path"
            )
        elif path in gone and len(turned_up) < len(gone):
            yield f"{path} is no longer in log.dirs, and cannot be checked for partitions: mount the disk"
