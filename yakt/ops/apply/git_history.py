"""Asks git which settings the cluster's directory has had, so that a team's copies know each other's edits.

Only the history of HEAD counts. A copy that has not pulled a colleague's commit is stale, and stays refused.
"""

import hashlib
import os
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

GIT_S = 60.0


def committed_texts(directory: Path, texts: Mapping[Path, str]) -> list[str]:
    """Those texts that a commit has had at their path in the directory. Without git or a repository, there are none."""
    # Without --full-history, git skips a branch whose edits a merge has discarded, although a host may have them.
    command = ["git", "-C", str(directory), "--literal-pathspecs", "rev-list", "--objects", "--full-history", "HEAD"]
    try:
        done = subprocess.run(
            [*command, "--missing=allow-any", "--", *map(str, texts)],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env={**os.environ, "GIT_NO_LAZY_FETCH": "1"},
            timeout=GIT_S,
            check=True,
        )
    except (OSError, subprocess.SubprocessError):
        return []
    object_ids = {line.partition(b" ")[0].decode() for line in done.stdout.splitlines()}
    return [text for text in texts.values() if not object_ids.isdisjoint(_object_ids(text))]


def _object_ids(text: str) -> Iterator[str]:
    """A repository uses one of two hashes, and may store a file from Windows with other line ends."""
    for form in (text, text.replace("\r\n", "\n")):
        content = form.encode(errors="surrogateescape")
        for algorithm in ("sha1", "sha256"):
            yield hashlib.new(algorithm, b"blob %d\0%b" % (len(content), content), usedforsecurity=False).hexdigest()
