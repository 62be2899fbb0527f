"""How long producers wait when one broker is degraded: python -m tests.bench.degraded.

This needs Linux, root, a JDK, a C compiler, iproute2 and nftables. It creates its own network namespaces, and changes
no network outside them. tests/bench/README.md describes the faults and the method.

The table goes to standard output, and the progress to standard error. If a cluster fails, loses a record with acks=all
or demotes a healthy broker, its files are kept, the other clusters still run, and the exit status is 1.
"""

import argparse
import shutil
import sys
import tempfile
from pathlib import Path

import attrs

from tests.bench.crashes.cluster import say
from tests.bench.degraded.cluster import KAFKA, KAFKA_RECOMMENDED, RECOMMENDED, YAKT, with_short_timeouts
from tests.bench.degraded.faults import Fault
from tests.bench.degraded.figures import HEADER
from tests.bench.degraded.measuring import measure
from tests.bench.degraded.network import missing_requirement, run_isolated
from tests.bench.signs import ALL_SIGNS
from tests.kafka.lab.releases import SHARED
from yakt.lab.dev.releases import find_release

ROWS = {
    "kafka": KAFKA,
    "kafka-short": with_short_timeouts(KAFKA),
    "kafka-recommended": KAFKA_RECOMMENDED,
    "yakt": YAKT,
    "yakt-short": with_short_timeouts(YAKT),
    "recommended": RECOMMENDED,
}
FAULTS = {fault.name.lower().replace("_", "-"): fault for fault in Fault}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), help="default: all, in this order")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), help="default: all, in this order")
    parser.add_argument(
        "--rounds", type=int, default=3, help="the runs of each fault, on the brokers in turn (default: 3)"
    )
    parser.add_argument(
        "--limit-s", type=float, default=100, help="heal a fault after this time, below 150 (default: 100)"
    )
    parser.add_argument(
        "--signs", nargs="*", choices=ALL_SIGNS, help="YAKt demotes on these (default: all, or the recommended ones)"
    )
    parser.add_argument(
        "--kill-controller", type=float, metavar="S", help="kill YAKt's active controller S seconds into each fault"
    )
    parser.add_argument("--data", type=Path, default=Path("/var/tmp"), help="a directory on a real disk")
    parser.add_argument("--keep", action="store_true", help="keep the logs and the data also after a success")
    arguments = parser.parse_args()
    if arguments.kill_controller is not None and any(ROWS[name].is_kafka for name in arguments.rows):
        parser.error("--kill-controller works only with YAKt: add --rows yakt-short")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    if problem := missing_requirement():
        sys.exit(problem)
    for version in SHARED:
        find_release(version, say)  # Nothing can be downloaded from within the namespaces.
    faults = [FAULTS[name] for name in arguments.faults]
    status = 0
    print(HEADER, flush=True)
    for name in arguments.rows:
        directory = Path(tempfile.mkdtemp(prefix=f"yakt-degraded-{name}-", dir=arguments.data))
        setup = ROWS[name]
        if arguments.signs is not None:
            settings = {**setup.controller_settings, "demote_brokers_on": tuple(arguments.signs)}
            setup = attrs.evolve(setup, controller_settings=settings)
        if not run_isolated(
            measure, directory, setup, faults, arguments.rounds, arguments.limit_s, arguments.kill_controller
        ):
            say(f"{name} FAILED; the files are in {directory}")
            status = 1
        elif arguments.keep:
            say(f"{name}: the files are in {directory}")
        else:
            shutil.rmtree(directory)
    return status


if __name__ == "__main__":
    sys.exit(main())
