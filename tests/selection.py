"""Which tests a run includes, how they are shared between workers, and what may be skipped in CI.

Tests that are named, by path, `-k`, `-m` or `--last-failed`, run one after the other. `--all` runs those of CI on
several workers, and `--before-release` those that CI leaves out. Otherwise the run is the quick one: two workers, and
no test that is marked `slow`, `external` or `before_release`.
"""

import fcntl
import gc
import os
import re
import shutil
from collections import defaultdict
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests import costs
from tests.parts import PARTS, part_of, workers_for

pytest.register_assert_rewrite("tests.support")  # before conftest.py imports it

IS_CI = os.environ.get("CI") == "true"
WORKERS = 2
WORKERS_FOR_ALL = 3
"""Slow tests often wait for a timeout, so two workers would leave two cores partly idle."""
_NOT_QUICK = ("slow", "external", "before_release")
QUICK = " and ".join(f"not {marker}" for marker in _NOT_QUICK)
_MARKS_WHOLE_MODULE = re.compile(r"^pytestmark = (\[\s*([\w.]+,\s*)*)?pytest\.mark\.(slow|external)\b", re.MULTILINE)
_UNUSED_PLUGINS = ("anyio", "schemathesis")
"""These come with packages that the tests use. Each process would import them, and call their hooks for every test."""
_YOUNG_OBJECTS_MAX = 50_000
"""The garbage collector's first threshold, as in a node."""
_EXTERNAL_FIXTURES = frozenset({"browser", "kafka_tools"})
_LACKS_OPENSSL = shutil.which("openssl") is None
_NO_OPENSSL = ("needs the program openssl", "No such file or directory: 'openssl'")
_REAL = "tests/kafka/real/"
_SHARING = (
    ("tests/lab/broker/both/",),
    ("tests/http/",),
    tuple(f"{_REAL}test_{name}.py" for name in ("clients", "demotion", "failures", "files", "same_records", "tools")),
)
"""The tests of each of these units share a cluster. A unit is named after its first path."""
_LONG = (
    "tests/faults/test_command.py",
    "tests/lab/broker/both/",
    "tests/test_versions.py",
    "tests/tools/chart/test_releases.py",
    "tests/bench/",
    _REAL,
    "tests/docs/test_pages.py",  # Beside the JVMs of the first two units, its brokers would get too little CPU time.
    "tests/lifecycle/",
    "tests/cluster/",
    "tests/ops/backup/",
)
"""Units with these paths start first, in this order, so that no worker is left alone with one of them at the end."""


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Add the options `--all` and `--before-release`. No other hook runs before pytest loads the installed plugins."""
    for name in _UNUSED_PLUGINS:
        pluginmanager.set_blocked(name)
    parser.addoption("--all", action="store_true", help="also run the tests that are marked slow or external")
    parser.addoption(
        "--before-release", nargs="*", choices=list(PARTS), help="run the tests that CI leaves out: all, or these parts"
    )


@pytest.hookimpl(wrapper=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, int, int]:
    """Set the options of the quick run and of `--all`, before pytest-xdist reads them."""
    option = config.option
    option.all = option.all or option.before_release is not None
    is_named = config.args_source == config.ArgsSource.ARGS or option.keyword or option.markexpr or option.lf
    if not (is_named or option.all):
        option.markexpr = QUICK
    may_have_workers = hasattr(option, "numprocesses") and not hasattr(config, "workerinput") and not option.usepdb
    if (option.all or not is_named) and may_have_workers:
        if option.numprocesses is None:
            option.numprocesses = _workers(config)
        if option.numprocesses and option.dist == "no":
            option.dist = "loadfile"  # The tests of one file may share a cluster, or use the same ports.
    return (yield)


def _workers(config: pytest.Config) -> int:
    if config.option.before_release is not None:
        return workers_for(config.option.before_release or PARTS)
    return WORKERS_FOR_ALL if config.option.all else WORKERS


def pytest_configure(config: pytest.Config) -> None:
    """Declare the marker `slow_variants`, and let a long run say where its time went."""
    config.addinivalue_line("markers", "slow_variants(quick=1): all cases of this test are slow, except for so many")
    if config.option.all:
        config.pluginmanager.register(costs.Meter())
        if not hasattr(config, "workerinput"):
            config.pluginmanager.register(costs.Summary())


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector from scanning the modules and tests, all of which live until the end of the run."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(_YOUNG_OBJECTS_MAX)
        gc.enable()


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish() -> None:
    """Collect the garbage once, which reports unclosed files. At its exit, pytest would scan all objects many times."""
    gc.collect()
    gc.freeze()


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare the quick run the import of modules whose `pytestmark` deselects all their tests, and a part the
    import of other parts.
    """
    is_module = collection_path.name.startswith("test_") and collection_path.suffix == ".py"
    if config.option.markexpr == QUICK and is_module and is_left_out_whole(collection_path):
        return True
    if config.option.before_release and is_module:
        part = part_of(os.path.relpath(collection_path, config.rootpath))
        if part is not None and part not in config.option.before_release:
            return True
    return None


def is_left_out_whole(module: Path) -> bool:
    """Whether the text of a module shows that it has no quick test."""
    return _MARKS_WHOLE_MODULE.search(module.read_text(encoding="utf-8")) is not None


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> object:
    """Give a worker a whole file at a time, or all the files whose tests share a cluster."""
    from xdist.scheduler import LoadFileScheduling

    class Scheduling(LoadFileScheduling):
        def _split_scope(self, nodeid: str) -> str:
            return next((unit[0] for unit in _SHARING if nodeid.startswith(unit)), super()._split_scope(nodeid))

        def _assign_work_unit(self, node: object) -> None:
            self.workqueue.move_to_end(min(self.workqueue, key=_rank), last=False)
            self._forget_finished_units(node)
            super()._assign_work_unit(node)

        def _forget_finished_units(self, node: object) -> None:
            """After each test, pytest-xdist counts the pending tests in all units that the worker has ever had."""
            units = self.assigned_work.get(node, {})
            for name in [name for name, is_done in units.items() if all(is_done.values())]:
                del units[name]

    return Scheduling(config, log) if config.option.dist == "loadfile" else None


def _rank(unit: str) -> tuple[int, bool]:
    """A shared cluster runs until its worker leaves the directory, so its unit comes last within that directory."""
    position = next((index for index, path in enumerate(_LONG) if unit.startswith(path)), len(_LONG))
    return position, unit in _SHARING[-1]


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark as external what uses Java or a browser, and leave out of CI and `--all` what runs before a release."""
    if _EXTERNAL_FIXTURES.intersection(getattr(item, "fixturenames", ())):
        item.add_marker(pytest.mark.external)
    part = part_of(item.nodeid)
    if part and item.get_closest_marker("before_release") and item.config.option.before_release is None:
        is_left_out = IS_CI or item.config.option.all
        item.add_marker(pytest.mark.skipif(is_left_out, reason=f"run it with: tools/test --before-release {part}"))


def is_quick(item: pytest.Item) -> bool:
    """Whether the quick run has this test."""
    return not any(map(item.get_closest_marker, _NOT_QUICK))


def mark_slow_variants(items: list[pytest.Item]) -> None:
    """Of each test with `slow_variants(quick=N)`, only N cases stay quick: the first, and others at even distances."""
    tests = defaultdict(list)
    for item in items:
        if (marker := item.get_closest_marker("slow_variants")) and is_quick(item):
            tests[item.nodeid.partition("[")[0], marker.kwargs.get("quick", 1)].append(item)
    for (_, quick), cases in tests.items():
        kept = {number * (len(cases) - 1) // max(quick - 1, 1) for number in range(quick)}
        for position, case in enumerate(cases):
            if position not in kept:
                case.add_marker(pytest.mark.slow)


@pytest.hookimpl(tryfirst=True)  # before pytest deselects tests by their markers
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the parts of `--before-release`, and any test that belongs to no part, so that it fails."""
    mark_slow_variants(items)
    if config.option.before_release is not None:
        parts = {*(config.option.before_release or PARTS), None}
        items[:] = [item for item in items if part_of(item.nodeid) in parts and _runs_before_release(item)]


def _runs_before_release(item: pytest.Item) -> bool:
    marker = item.get_closest_marker("before_release")
    if marker is None:
        return False
    return "only_if" not in marker.kwargs or marker.kwargs["only_if"]()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Fail a test that neither CI nor any part would run."""
    if item.config.option.all and item.get_closest_marker("before_release") and part_of(item.nodeid) is None:
        pytest.fail("This test is marked before_release, but belongs to no part: add its file to tests/parts.py")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """In CI, only `skipif` may skip a test. `pytest.skip()` says that something is missing on the machine.
    Before a release, nothing may skip a test, because `skipif` also tests for root and for Linux.

    Tests of every package make certificates, and few machines lack openssl. So they need no marker: on such a machine,
    a test that ends because openssl is missing counts as skipped.
    """
    report = yield
    if report.failed and _LACKS_OPENSSL and any(words in report.longreprtext for words in _NO_OPENSSL):
        report.outcome = "skipped"
        report.longrepr = (
            str(item.path),
            1,
            "openssl is needed to make certificates (Debian: apt-get install openssl)",
        )
    does_not_apply = any(mark.args[0] for mark in item.iter_markers("skipif"))
    is_excused = does_not_apply and item.config.option.before_release is None
    if not hasattr(report, "wasxfail") and not is_excused:
        _fail_if_skipped(report, item.config)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """The same for a module that `pytest.importorskip` skips."""
    with _one_worker_at_a_time(collector):
        report = yield
    _fail_if_skipped(report, collector.config)
    return report


@contextmanager
def _one_worker_at_a_time(collector: pytest.Collector) -> Iterator[None]:
    """In a fresh checkout, one worker rewrites the assertions of a module, and the others read what it has cached."""
    with ExitStack() as stack:
        if collector.config.option.all and isinstance(collector, pytest.Module):
            fcntl.flock(stack.enter_context(collector.path.open()), fcntl.LOCK_EX)
        yield


def _fail_if_skipped(report: pytest.TestReport | pytest.CollectReport, config: pytest.Config) -> None:
    must_run = IS_CI or config.option.before_release is not None
    if must_run and report.skipped:
        assert isinstance(report.longrepr, tuple)
        reason = report.longrepr[2].removeprefix("Skipped: ")
        report.outcome = "failed"
        report.longrepr = f"In CI and before a release, nothing that a test needs may be missing: {reason}"
