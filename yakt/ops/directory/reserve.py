"""The reserve: a file that an operator deletes, so that the servers on a full volume can start again. Pure.

The reserve is at the top of its volume, so servers that share a volume find the same one without knowing of each other.
That place can be a log directory. Kafka refuses unknown directories there, but ignores plain files.
"""

import shlex
from collections.abc import Sequence

from yakt.storage.format import RESERVE, UNFINISHED_RESERVE

BYTES_MAX = 1 << 30
FREE_RESERVES_MIN = 4
"""A volume gets its reserve only while this multiple of it is free, so that the reserve never fills the volume."""

_LOCK = "umask 077; exec 9>/run/yakt-reserve.lock; flock -w 300 9"
_FOR_DIRECTORY = (
    # Go to the top of the volume. A server that has never started has no directory yet.
    'until [ -d "$d" ]; do d=$(dirname -- "$d"); done',
    'cd -P -- "$d"',
    "until [ . -ef / ] || mountpoint -q .; do cd ..; done",
    # Only a run that was killed leaves this file.
    f"rm -f {UNFINISHED_RESERVE}",
    f"[ ! -e {RESERVE} ] || exit 0",
    # With bind mounts, a volume has several tops.
    'findmnt -lno TARGET -S "$(mountpoint -d .)"'
    f' | while read -r m; do [ ! -e "$m/{RESERVE}" ] || exit; done || exit 0',
    'n=$(($(stat -fc "%b*%S/100" .)))',
    f"n=$((n<{BYTES_MAX}?n:{BYTES_MAX}))",
    # A server's user may own this directory. With -C, root does not write through a link that the user has put there.
    f'[ $(($(stat -fc "%a*%S" .))) -ge $(({FREE_RESERVES_MIN}*n)) ]'
    f" && (set -C; fallocate -l $n /dev/stdout >{UNFINISHED_RESERVE})"
    f" && mv -T {UNFINISHED_RESERVE} {RESERVE}"
    f' || {{ rm -f {UNFINISHED_RESERVE}; printf "%s gets no reserve: check its free space\\n" "$PWD" >&2; }}',
)


def create_reserves(directories: Sequence[str]) -> str:
    """One shell command for root, which gives each volume of these directories a reserve of 1 %, unless it has one.

    The directories need not exist. If a volume cannot take a reserve, the command says so on stderr, and succeeds.
    """
    script = f"{_LOCK}; for d do ({'; '.join(_FOR_DIRECTORY)}); done"
    return shlex.join(["sh", "-ec", script, "reserve", *directories])
