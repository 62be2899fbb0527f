"""Asks git which settings the cluster's directory has had, and which of its secrets git does not ignore.

With the history, a team's copies know each other's edits. Only that of HEAD counts.
A copy that has not pulled a colleague's commit is stale, and stays refused.
"""

import hashlib
import os
import subprocess
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from yakt.ops.apply.facts import Found
from yakt.ops.apply.goal import Goal, Server
from yakt.ops.directory.ledger import Ledger

GIT_S = 60.0


def committed_settings(directory: Path, goal: Goal, found: Mapping[Server, Found], ledger: Ledger) -> list[str]:
    """The hosts' settings that the ledger lacks, but a commit has. A run without unknown files does not start git.

    The same repository may once have had the directory of another cluster, whose files must stay unknown.
    """
    unknown = {}
    for server, wanted in goal.servers.items():
        if server not in found or not found[server].names_cluster(server, goal.cluster_id):
            continue
        for path, text in found[server].setup.files.items():
            is_in_git = path in (server.role.settings, server.role.unit_file)
            if is_in_git and text != wanted.files[path] and not ledger.knows(text):
                unknown[Path(server.host, path.name)] = text
    return committed_texts(directory, unknown) if unknown else []


def committed_texts(directory: Path, texts: Mapping[Path, str]) -> list[str]:
    """The texts that a commit has had at their path in the directory. Without git or a repository, there are none."""
    # Without --full-history, git skips a branch whose edits a merge has discarded, although a host may have them.
    listed = _git(directory, ["rev-list", "--objects", "--full-history", "--missing=allow-any", "HEAD"], texts)
    object_ids = {line.partition(" ")[0] for line in listed}
    return [text for text in texts.values() if not object_ids.isdisjoint(_object_ids(text))]


def unignored(directory: Path, paths: Collection[Path]) -> list[str]:
    """The given files that git has, or that the next `git add` would give it."""
    return _git(directory, ["ls-files", "--cached", "--others", "--exclude-standard"], paths) if paths else []


def _git(directory: Path, arguments: Sequence[str], paths: Iterable[Path]) -> list[str]:
    try:
        done = subprocess.run(
            ["git", "-C", str(directory), "--literal-pathspecs", *arguments, "--", *map(str, paths)],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env={**os.environ, "GIT_NO_LAZY_FETCH": "1"},
            timeout=GIT_S,
            check=True,
        )
    except (OSError, subprocess.SubprocessError):
        return []
    return done.stdout.decode(errors="replace").splitlines()


def _object_ids(text: str) -> Iterator[str]:
    """A repository uses one of two hashes, and may store a file from Windows with other line ends."""
    for form in (text, text.replace("\r\n", "\n")):
        content = form.encode(errors="surrogateescape")
        for algorithm in ("sha1", "sha256"):
            yield hashlib.new(algorithm, b"blob %d\0%b" % (len(content), content), usedforsecurity=False).hexdigest()
