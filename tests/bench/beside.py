"""Measures the working tree and an earlier commit in alternating rounds, and prints their ratios."""

import argparse
import compileall
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from statistics import median

from tests.support.releases import RELEASES, SOURCES, check_out


def compare(module: str, description: str, measure: Callable[[], dict[str, float]]) -> None:
    """The command line of `module`. Each round calls `measure` in a new process, which imports one side's `yakt`."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--before", metavar="COMMIT", default=RELEASES[-1], help="(default: the last release)")
    parser.add_argument("--rounds", type=int, default=5, help="(default: 5)")
    parser.add_argument("--measure", action="store_true", help="only print the working tree's figures, as JSON")
    arguments = parser.parse_args()
    if arguments.measure:
        print(json.dumps(measure()))
        return
    with tempfile.TemporaryDirectory() as scratch:
        runs = {check_out(arguments.before, Path(scratch)): [], SOURCES: []}
        for sources in runs:
            compileall.compile_dir(sources / "yakt", quiet=1)
        for _ in range(arguments.rounds):
            for sources, figures in runs.items():
                environment = {name: value for name, value in os.environ.items() if not name.startswith("YAKT_")}
                environment["PYTHONPATH"] = f"{sources}:{SOURCES}"
                printed = subprocess.check_output([sys.executable, "-P", "-m", module, "--measure"], env=environment)
                figures.append(json.loads(printed.splitlines()[-1]))
    before, now = runs.values()
    print(f"{'median (lowest-highest)':40}{arguments.before:>24}{'now':>24}{'ratio in a round':>20}")
    for name in now[0]:
        theirs = [run[name] for run in before]
        ours = [run[name] for run in now]
        ratios = [one / other for one, other in zip(ours, theirs, strict=True) if other]
        ratio = _spread(ratios, ".2f") if ratios else "-"
        print(f"{name:40}{_spread(theirs, '.0f'):>24}{_spread(ours, '.0f'):>24}{ratio:>20}")


def _spread(values: Sequence[float], form: str) -> str:
    return f"{median(values):{form}} ({min(values):{form}}-{max(values):{form}})"
