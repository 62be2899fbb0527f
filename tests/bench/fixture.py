"""What the fixture `kafka_cluster` costs, beside an earlier commit: `python -m tests.bench.fixture`. It needs Linux.

Each round runs pytest twice: with 50 tests that each ask for a new cluster, and with a single test. The variable TESTS
gives another number. The memory between tests is the resident set of all processes below pytest after the last test.
"""

import json
import os
import resource
import tempfile
import time
from pathlib import Path
from statistics import median

from tests.bench.beside import compare
from tests.testing.child_pytest import run_pytest

TESTS = int(os.environ.get("TESTS", "50"))

TEST = """
import pytest

@pytest.mark.parametrize("number", range({count}))
def test_cluster(kafka_cluster, number):
    kafka_cluster.create_topic("orders")
    assert len(kafka_cluster.partition("orders").isr) == 3
"""

CONFTEST = """
import json, os
from pathlib import Path

figures = {"setup": [], "call": [], "teardown": []}

def pytest_runtest_logreport(report):
    figures[report.when].append(1000 * report.duration)

def resident_bytes_below(pid):
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    pages = sum(int(Path(f"/proc/{child}/statm").read_text().split()[1]) for child in children)
    return pages * os.sysconf("SC_PAGE_SIZE") + sum(map(resident_bytes_below, children))

def pytest_sessionfinish():
    figures["waiting"] = resident_bytes_below(os.getpid()) / 1e6
    Path("figures.json").write_text(json.dumps(figures))
"""


def children_cpu_s():
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def run_tests(count):
    """The figures of one run of pytest, with times in milliseconds."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "test_clusters.py").write_text(TEST.format(count=count))
        Path(directory, "conftest.py").write_text(CONFTEST)
        used_s = children_cpu_s()
        began = time.perf_counter()
        printed = run_pytest(directory, "-q")
        totals = {"wall": 1000 * (time.perf_counter() - began), "cpu": 1000 * (children_cpu_s() - used_s)}
        assert f"\n{count} passed in" in printed, printed
        return totals | json.loads(Path(directory, "figures.json").read_text())


def measure():
    many = run_tests(TESTS)
    single = run_tests(1)
    return {
        "open, from the second on, ms": median(many["setup"][1:]),
        "the slowest of those, ms": max(many["setup"][1:]),
        "create a topic, ms": median(many["call"]),
        "close, ms": median(many["teardown"]),
        f"pytest with {TESTS} tests, wall ms": many["wall"],
        f"pytest with {TESTS} tests, CPU ms": many["cpu"],
        "open the only cluster, ms": single["setup"][0],
        "pytest with one test, wall ms": single["wall"],
        "pytest with one test, CPU ms": single["cpu"],
        "between tests, MB": many["waiting"],
    }


if __name__ == "__main__":
    compare("tests.bench.fixture", __doc__, measure)
