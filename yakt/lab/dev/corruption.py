"""The command `corrupt N` of `yakt dev`: damages a node's log, so that the user can watch its repair."""

import re
from pathlib import Path

from yakt.lab.dev.processes import ProcessError
from yakt.storage.format import LOG_DIRECTORY
from yakt.storage.kafka_lock import refuse_if_kafka_runs
from yakt.storage.lock import DirectoryInUseError

_WARNING = re.compile(r"\S+ \[warning *\] ([^=]*\b(?:damaged?|repair(?:ed|ing)?)\b.*)")


def corrupt_log(data: Path) -> str:
    """Change a byte of the newest segment that has records, or else of the newest snapshot, and say which.

    Raises ProcessError if there is no such file.
    """
    directory = data / LOG_DIRECTORY
    try:
        refuse_if_kafka_runs(data)
        for path in reversed([*sorted(directory.glob("*.checkpoint")), *sorted(directory.glob("*.log"))]):
            if position := path.stat().st_size // 2:
                path.chmod(0o600)
                with path.open("r+b", buffering=0) as file:
                    file.seek(position)
                    # Adding one, unlike flipping a bit, is not undone when the command is typed twice.
                    changed = bytes((byte + 1) % 256 for byte in file.read(1))
                    file.seek(position)
                    file.write(changed)
                return f"byte {position} of {path.name}"
    except DirectoryInUseError as exc:
        raise ProcessError(str(exc)) from None
    except OSError as exc:
        raise ProcessError(f"the log in {data} cannot be changed: {exc.strerror}; try again") from None
    raise ProcessError(f"the log in {data} has no records yet; try again when there is a leader")


def repair_news(line: str, data: Path) -> str | None:
    """Shorten a line of a node's log for the feed, if it is about damage or a repair."""
    found = _WARNING.fullmatch(line.replace(f"{data / LOG_DIRECTORY}/", "").replace(f"{data}/", ""))
    return None if found is None else " ".join(found[1].split())
