"""Runs source text that this program has written itself. Nothing else calls `exec`."""

import linecache
from typing import Any

SHOWN_MAX = 1024
"""The maximum number of sources whose lines are kept for tracebacks. Some sources depend on what clients send."""
_shown: dict[str, None] = {}


def run_source(source: str, title: str, names: dict[str, Any]) -> None:
    """Run `source` with `names` as its globals. Tracebacks and debuggers show its lines, in the file `<title …>`."""
    filename = f"<{title} {hash(source) & 0xFFFFFFFF:08x}>"
    _shown[filename] = None
    if len(_shown) > SHOWN_MAX:
        oldest = next(iter(_shown))
        del _shown[oldest]
        linecache.cache.pop(oldest, None)
    linecache.cache[filename] = (len(source), None, source.splitlines(keepends=True), filename)
    exec(compile(source, filename, "exec"), names)
