"""Expands the `~` that a shell leaves in a path, as in `--data=~/yakt` or within quotes. Imports little."""

import os

from yakt.console.output import complain


def expand_home(path: str) -> str:
    """The path with the home directory in place of a leading `~` or `~USER`.

    Otherwise, a command would create a directory named `~`, which invites `rm -r ~`. If the working directory already
    has that name, the path stays as it is, because a cluster's data may be there.
    """
    expanded = os.path.expanduser(path)
    if expanded == path:
        return path
    first = path.partition("/")[0]
    if not os.path.isdir(first):
        return expanded
    complain(
        f"yakt: warning: the path starts with {first}, which is taken as the directory ./{first} here. For a home "
        f"directory, write its full path. To rename or remove that directory, always write ./{first}"
    )
    return path
