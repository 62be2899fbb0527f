"""The warnings about the cluster's directory itself, for which no host is asked."""

from collections.abc import Iterator

from yakt.ops.apply import git_history
from yakt.ops.apply.goal import Goal
from yakt.ops.directory import own_files, pem
from yakt.ops.directory.paths import GENERATED_NAMES
from yakt.ops.directory.reading import ClusterDirectory


def warnings(directory: ClusterDirectory, goal: Goal) -> Iterator[str]:
    """Edits without their intended effect, and own files that go nowhere or into git."""
    layout = directory.layout
    yield from (correction.text for correction in directory.corrections)
    yield from _uninstallable(directory, goal)

    secrets = set()
    for server, setup in goal.servers.items():
        for path in setup.own_paths:
            has_only_certificates = pem.certificates(setup.files[path]) and not pem.keys(setup.files[path])
            if not has_only_certificates:
                secrets.add(own_files.source_of(server.role, server.host, path))

    if exposed := git_history.unignored(layout.directory, sorted(secrets)):
        yield (
            f"git does not ignore {', '.join(exposed)}, which may have a key or a password. Before you commit, run "
            "`yakt init DIR --update`. If git has such a file already, use `git rm --cached`, and replace its secret"
        )


def has_uninstalled_files(directory: ClusterDirectory, goal: Goal) -> bool:
    """Whether a warning names a file of the user's that was not compared with its host."""
    has_unreadable_file = any(path.name not in GENERATED_NAMES for path in directory.unreadable)
    return has_unreadable_file or any(_uninstallable(directory, goal))


def _uninstallable(directory: ClusterDirectory, goal: Goal) -> Iterator[str]:
    path = directory.layout.directory
    for server in goal.servers:
        yield from own_files.uninstallable(path, server.role, server.host, directory.files, directory.unreadable)
