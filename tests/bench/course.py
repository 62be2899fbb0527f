"""The timeline of a single commit, from request to reply: three real nodes record when certain functions are called.

    .venv/bin/python -m tests.bench.course

Not part of the product.
"""

import json
import sys
import tempfile
import time
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from statistics import median
from typing import Any

from tests.bench.compare import ROOT, running
from yakt import cli
from yakt.controller.active import ActiveController
from yakt.lab.bench.cluster import find_leader
from yakt.lab.bench.connections import connect
from yakt.lab.bench.workloads import ConfigSet
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.line.port.connection import LineConnection
from yakt.line.port.request_reader import RequestReader
from yakt.line.port.submission import LineSubmission
from yakt.node.replica.proposals import Proposals
from yakt.peer.outbox import Outbox
from yakt.storage.files import OsFiles
from yakt.storage.segments import SegmentedLog
from yakt.wire.frame import FrameDecoder

COMMITS = 3000
Piece = tuple[str, type, str]
"""One stage of a commit: its description, and the class and method whose call ends the stage."""
PROPOSAL: Sequence[Piece] = (
    ("the leader wakes, and reads the line", RequestReader, "feed"),
    ("parses and submits it", ActiveController, "submit"),
    ("decides it", Proposals, "append_turn"),
    ("makes the batch, steps the core, encodes", Outbox, "put"),
)
REPLICATION: Sequence[Piece] = (
    ("sends it; the faster follower wakes, and reads it", FrameDecoder, "feed"),
    ("checks it, steps the core", SegmentedLog, "append"),
    ("writes it", OsFiles, "sync"),
    ("syncs it", SegmentedLog, "finish_flush"),
    ("steps the core, encodes the next Fetch", Outbox, "put"),
)
ANSWER: Sequence[Piece] = (
    ("sends it; the leader ends its own sync, wakes, and reads it", FrameDecoder, "feed"),
    ("steps the core: committed", ActiveController, "commit"),
    ("applies it", LineSubmission, "answer"),
    ("formats the answer", LineConnection, "send"),
)


def serve(config: Path) -> None:
    """Run a node, and afterwards write the times of the calls next to its configuration file."""
    calls: dict[str, list[float]] = defaultdict(list)

    def note_calls(cls: type, name: str) -> None:
        method, times = getattr(cls, name), calls[f"{cls.__name__}.{name}"]

        def noting(*arguments: Any, **keywords: Any) -> Any:
            times.append(time.monotonic())
            return method(*arguments, **keywords)

        setattr(cls, name, noting)

    for cls, name in {piece[1:] for piece in (*PROPOSAL, *REPLICATION, *ANSWER)}:
        note_calls(cls, name)
    cli.main(["serve", str(config)])
    config.with_suffix(".json").write_text(json.dumps(calls))


def follow(course: list[float], pieces: Sequence[Piece], calls: Mapping[str, list[float]]) -> list[float]:
    """Extend the timeline with the time of the next call that ends each stage; infinity if there was no such call."""
    for _, cls, name in pieces:
        times = calls[f"{cls.__name__}.{name}"]
        place = bisect_left(times, course[-1])
        course = [*course, times[place] if place < len(times) else float("inf")]
    return course


def measure(directory: Path) -> None:
    configs = dev_configs(directory, nodes=3, base_port=0)
    paths = [directory / f"node{config.node.id}.toml" for config in configs]
    for path, config in zip(paths, configs, strict=True):
        path.write_text(format_config(config))
    addresses, waits = [config.line.listen for config in configs], []
    with running([[sys.executable, "-m", "tests.bench.course", str(path)] for path in paths], directory):
        address = find_leader(addresses)
        with connect(address).socket as client:
            client.settimeout(5)
            for line in ConfigSet("course").lines(COMMITS).splitlines(keepends=True):
                sent_at = time.monotonic()
                client.sendall(line)
                assert client.recv(4096).startswith(b"OK")
                waits.append((sent_at, time.monotonic()))
    followers = [json.loads(path.with_suffix(".json").read_text()) for path in paths]
    leader = followers.pop(addresses.index(address))
    courses = []
    for sent_at, answered_at in waits:
        course = follow([sent_at], PROPOSAL, leader)
        course = min((follow(course, REPLICATION, calls) for calls in followers), key=lambda times: times[-1])
        course = follow(course, ANSWER, leader)
        if course[-1] < answered_at:
            courses.append([end - start for start, end in pairwise([*course, answered_at])])
    names = [piece[0] for piece in (*PROPOSAL, *REPLICATION, *ANSWER)] + ["sends it; the client wakes"]
    for name, seconds in zip(names, zip(*courses, strict=True), strict=True):
        print(f"{median(seconds) * 1e6:5.0f} µs  {name}")
    print(f"{median(map(sum, courses)) * 1e6:5.0f} µs  in all; medians of {len(courses)} commits")


if __name__ == "__main__":
    if sys.argv[1:]:
        serve(Path(sys.argv[1]))
    else:
        with tempfile.TemporaryDirectory(prefix="yakt-course-", dir=ROOT.parent) as scratch:
            measure(Path(scratch))
