"""Picks the lines of a server's journal that can tell why it has failed. Pure.

A broker that fails logs the cause first, and then hundreds of lines about its shutdown and its next start.
"""

import re

LINES_MAX = 25
_ROUTINE = re.compile(r"(\[[^]]*\]|\S+( \S+)?) +(INFO|DEBUG|TRACE) ")
_STACK_FRAME = re.compile(r"\s+(at \S|\.\.\. [0-9]+ )")
_LISTED_SETTING = re.compile(r"\s+(\S+ = |\(\S+\)$)")
"""Kafka lists its settings below an INFO line, and ends that list with the name of its logger."""
_TIME = re.compile(r"^\[[0-9 :,.T-]+\] ")


def excerpt(journal: str) -> str:
    """The last lines without INFO lines and stack frames. Of a line that each restart repeats, the last one stays."""
    lines = journal.splitlines()
    noise = (_ROUTINE, _STACK_FRAME, _LISTED_SETTING)
    telling = [line for line in lines if line.strip() and not any(pattern.match(line) for pattern in noise)]

    newest_first: dict[str, str] = {}
    for line in reversed(telling):
        newest_first.setdefault(_TIME.sub("", line), line)
    distinct = list(reversed(newest_first.values()))
    return "\n".join((distinct or lines)[-LINES_MAX:])
