"""The command `python -m tests.bench.distance`. options.py has its help."""

import compileall
import shutil
import signal
import sys
import tempfile
from argparse import Namespace
from pathlib import Path

import pytest

from tests.bench.crashes.cluster import say
from tests.bench.degraded.network import run_isolated
from tests.bench.distance.links import missing_requirement
from tests.bench.distance.options import parse_options
from tests.bench.distance.run import run
from tests.bench.distance.systems import kafka_release
from tests.bench.quorums import LINGER_MS
from tests.support.polling import eventually
from tests.support.releases import SOURCES, check_out


def main() -> int:
    options = parse_options()
    if problem := missing_requirement():
        sys.exit(problem)
    if "etcd" in options.systems and not shutil.which("etcd"):
        sys.exit("etcd is missing: install it (Debian: apt-get install etcd-server), or leave it out of --systems")

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = Path(tempfile.mkdtemp(prefix="yakt-distance-", dir=options.data)).resolve()
    has_failed = False
    try:
        _prepare_sources(options, directory)
        _print_setup(options)
        has_failed = not run_isolated(run, options, directory)
    except KeyboardInterrupt:
        say("interrupted")
        return 130
    finally:
        if has_failed or options.keep:
            say(f"the logs and the data are in {directory}")
        else:
            # After Ctrl-C, servers can still create files until the kernel has ended them.
            eventually(lambda: shutil.rmtree(directory), lambda _: True, within_s=10, ignoring=OSError)
    return int(has_failed)


def _prepare_sources(options: Namespace, directory: Path) -> None:
    if options.before:
        try:
            check_out(options.before, directory)
        except pytest.skip.Exception as exc:
            sys.exit(f"--before: {exc}")
        compileall.compile_dir(directory / "yakt", quiet=1)
    compileall.compile_dir(SOURCES / "yakt", quiet=1)


def _print_setup(options: Namespace) -> None:
    print(f"Each quorum has {options.voters} voters with default timeouts. Cells are median (lowest-highest).")
    if options.jitter_ms:
        print(f"Round trips vary by up to {options.jitter_ms:g} ms.")
    if options.mbit:
        print(f"Each link carries {options.mbit:g} Mbit/s.")
    if "before" in options.systems:
        print(f"The system before runs {options.before}.")
    if "mixed" in options.systems:
        print(f"The system mixed runs {options.before} on these voters: {', '.join(map(str, options.old_voters))}.")
    if "kafka" in options.systems:
        version = kafka_release().version
        print(f"Kafka {version} has a linger of {LINGER_MS} ms, and fetch and election timeouts of 2 s and 1 s.")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
