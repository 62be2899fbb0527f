"""The warnings about the cluster's directory itself, for which no host is asked."""

from collections.abc import Iterator

from yakt.ops.apply import git_history
from yakt.ops.apply.goal import Goal
from yakt.ops.directory import own_files, pem, trusted_cas
from yakt.ops.directory.reading import ClusterDirectory


def warnings(directory: ClusterDirectory, goal: Goal) -> Iterator[str]:
    """Edits without their intended effect, CAs that let others in, and own files that go nowhere or into git."""
    layout = directory.layout
    yield from (correction.text for correction in directory.corrections)
    yield from trusted_cas.warnings(layout, directory.files)

    secrets = set()
    for server, setup in goal.servers.items():
        yield from own_files.uninstallable(layout.directory, server.role, server.host, directory.files)
        for path in setup.own_paths:
            has_only_certificates = pem.certificates(setup.files[path]) and not pem.keys(setup.files[path])
            if not has_only_certificates:
                secrets.add(own_files.source_of(server.role, server.host, path))

    if exposed := git_history.unignored(layout.directory, sorted(secrets)):
        yield (
            f"git does not ignore {', '.join(exposed)}, which may have a key or a password. Before you commit, run "
            "`yakt init DIR --update`. If git has such a file already, use `git rm --cached`, and replace its secret"
        )
