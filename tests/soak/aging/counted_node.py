"""`yakt serve`, with a census of its objects: `python -m tests.soak.aging.counted_node serve FILE`.

At each CENSUS_SIGNAL, the node writes its census to the file that `census_path` names.
"""

import json
import signal
import sys
from importlib import import_module
from pathlib import Path

import trio

from tests.soak.aging import census
from yakt import cli

CENSUS_SIGNAL = signal.SIGWINCH
LOWERED_LIMITS = {
    "yakt.controller.origin_tags.CACHED_MAX": 8,
    "yakt.image.recent_changes.TRIMMED_KEPT_MS": 2000,
    "yakt.image.bounded_tables.CLOSED_BROKERS_MAX": 8,
    "yakt.image.bounded_tables.REQUEST_AGE_MAX_MS": 2000,
    "yakt.image.image.KNOWN_TAGS_MAX": 8,
    "yakt.image.shared_values.SHARED_MAX": 8,
    "yakt.line.replies.NAMES_MAX": 8,
    "yakt.net.log_limiter.ADDRESSES_MAX": 8,
    "yakt.node.figure_history.SECONDS_KEPT": 8,
    "yakt.node.observers.shared_responses.KEPT_RESPONSES": 8,
    "yakt.past.record_times.KNOWN_MAX": 8,
    "yakt.peer.security.NEWCOMERS_MAX": 8,
    "yakt.storage.tail._COMPACT_AT": 8,
    "yakt.wire.decoding._SECTIONS_MAX": 8,
    "yakt.wire.generated.SHOWN_MAX": 8,
    "yakt.wire.layouts.SIZES_MAX": 2,
    "yakt.storage.snapshots.DELETE_DELAY_MS": 1,
}
"""Limits that no setting changes, and that the run would not reach. A cache that still fills up looks like a leak."""


def census_path(config_path):
    return Path(config_path).with_suffix(".census")


def lower_limits():
    for path, value in LOWERED_LIMITS.items():
        module_name, _, name = path.rpartition(".")
        module = import_module(module_name)
        assert getattr(module, name) > value, path
        setattr(module, name, value)


def on_signal(_number, _frame):
    trio.lowlevel.current_trio_token().run_sync_soon(write_census)


def write_census():
    trio._core._run.GLOBAL_RUN_CONTEXT.runner.deadlines._prune()  # Trio keeps up to 1,000 finished cancel scopes.
    path = census_path(sys.argv[-1])
    unfinished = path.with_suffix(".unfinished")
    unfinished.write_text(json.dumps(census.take()))
    unfinished.rename(path)


if __name__ == "__main__":
    lower_limits()
    signal.signal(CENSUS_SIGNAL, on_signal)
    sys.exit(cli.main())
