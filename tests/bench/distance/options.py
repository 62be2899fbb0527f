"""YAKt, Kafka's controllers and etcd across zones and regions.

This needs Linux, root, a JDK, a C compiler, iproute2, nftables and etcd. It creates its own network namespaces, and
changes no network outside them. tests/bench/README.md describes the scenarios and the method.

LINKS are round trips in milliseconds: one for all links, and then any exceptions.
    80            all voters are 80 ms apart
    2,1=80        voter 1 is 80 ms from the others, which are 2 ms apart
    150,1-2=30    voters 1 and 2 are 30 ms apart, and all other pairs 150 ms

The tables go to standard output, and the progress to standard error. If a round fails, the files are kept, and the
exit status is 1.
"""

import argparse
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from tests.bench.distance.topology import parse_topology

SYSTEMS = ("yakt", "kafka", "etcd", "before", "mixed")
SCENARIOS = ("zones", "regions", "cuts", "loss", "hang", "kill", "stop", "slow")
_TOPOLOGIES = {
    "zones": ("2", "in the scenario zones"),
    "regions": ("80", "in regions, cuts, hang and kill"),
    "lossy": ("150", "in loss"),
    "uneven": ("2,1=80", "in stop"),
    "slow": ("700", "in slow"),
}


def parse_options(words: Sequence[str] | None = None) -> argparse.Namespace:
    parser = _parser()
    options = parser.parse_args(words)

    chosen = set(options.systems)
    if options.old_voters:
        chosen.add("mixed")
    elif options.before:
        chosen.add("before")
    options.systems = [name for name in SYSTEMS if name in chosen]
    if chosen & {"before", "mixed"} and not options.before:
        parser.error("the systems before and mixed need an earlier release: add --before COMMIT")

    voters = set(range(1, options.voters + 1))
    named = {name: getattr(options, name).named_voters() for name in _TOPOLOGIES}
    named["old-voters"] = set(options.old_voters)
    for flag, ids in named.items():
        if unknown := ids - voters:
            parser.error(f"--{flag} names voter {min(unknown)}, but the voters are 1 to {options.voters}; see --voters")
    if "mixed" in chosen and named["old-voters"] in (set(), voters):
        parser.error("a mixed quorum needs both releases: name some of its voters, as in --old-voters 1")
    if not options.data.is_dir():
        parser.error(f"--data must be an existing directory, but {options.data} is none")
    return options


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        "python -m tests.bench.distance", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    count = _number(int, 1, 1000)
    amount = _number(float, 0, 100_000)
    positive = _number(float, 0.01, 100_000)

    def add(flag, kind, default, text, metavar="N", **more):
        if default:
            text += f" (default: {' '.join(map(str, default)) if 'nargs' in more else default})"
        parser.add_argument(flag, type=kind, default=default, help=text, metavar=metavar, **more)

    add("--systems", str, SYSTEMS[:3], f"of {', '.join(SYSTEMS)}", "NAME", nargs="+", choices=SYSTEMS)
    add("--scenarios", str, SCENARIOS, "they run in a fixed order", "NAME", nargs="+", choices=SCENARIOS)
    add("--rounds", count, 3, "of each scenario, except that slow runs once")
    add("--before", str, None, "also measure this earlier release of YAKt, as the system before", "COMMIT")
    add("--old-voters", count, (), "instead, run that release on these voters of the system mixed", "ID", nargs="+")
    add("--voters", _number(int, 3, 7), 3, "of each quorum")
    for name, (default, text) in _TOPOLOGIES.items():
        add(f"--{name}", parse_topology, default, text, "LINKS")
    add("--jitter-ms", amount, 0, "each round trip varies by up to this much, and at most by its own length")
    add("--mbit", positive, None, "limit each link to so many Mbit/s")
    add("--sync-ms", amount, 4, "added to each sync in zones")
    add("--writers", count, (1, 8), "how many write at once in zones and regions", nargs="+")
    add("--write-s", positive, 2.5, "how long each number of writers is measured")
    add("--cuts", count, 6, "in each round")
    add("--cut-s", positive, 0.5, "the length of a cut")
    add("--loss-percent", _number(float, 0, 100), 3, "of the packets in each direction")
    add("--loss-s", positive, 30, "the length of a round of loss")
    add("--slow-s", positive, 15, "how long the links are slow before the restart")
    add("--warm-s", amount, 120, "stop warming Kafka after this time")
    add("--limit-s", positive, 45, "stop waiting for a leader after this time")
    add("--data", Path, "/var/tmp", "a directory on a real disk", "DIRECTORY")
    parser.add_argument("--keep", action="store_true", help="keep the logs and the data also after a success")
    return parser


def _number(kind: type, lowest: float, highest: float) -> Callable[[str], float]:
    def parse(text):
        with suppress(ValueError):
            if lowest <= kind(text) <= highest:
                return kind(text)
        noun = "whole number" if kind is int else "number"
        raise argparse.ArgumentTypeError(f"expected a {noun} from {lowest} to {highest}, but got {text!r}")

    return parse
