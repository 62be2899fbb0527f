"""Options, settings and fixtures for all tests."""

import os
import shutil
import signal
import sys
import tarfile
from collections.abc import Awaitable, Callable, Generator, Iterator
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Any

import hypothesis
import pytest
import trio

from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.releases import BETWEEN
from tests.kafka.lab.tools import Tools, running_tools
from tests.support.archives import ONLY_DATA
from tests.support.forks import SERVERS
from tests.support.own_tree import hiding_data, make_children_import_this_tree
from yakt.errors import ConfigError
from yakt.lab.dev import processes
from yakt.lab.dev.releases import find_release
from yakt.ops.certs import make_authority, make_certificates
from yakt.testing.pytest_runs import open_run

# What the user has exported for a real cluster must not reach the commands that tests run.
for name in ("SERVER", "USER", "PASSWORD", "CA", "CERT", "KEY", "RAW", "NODE_ID"):
    os.environ.pop(f"YAKT_{name}", None)
os.environ.pop("KAFKA_OPTS", None)

# urllib would send even the requests for a test's own nodes to the user's proxy. Downloads may still need that proxy.
_exempt_hosts = os.environ.get("no_proxy", os.environ.get("NO_PROXY", ""))
if _exempt_hosts != "*":
    os.environ.update(no_proxy=f"{_exempt_hosts},localhost,127.0.0.1".lstrip(","))

# A script's background job ignores Ctrl-C. The commands that tests interrupt would inherit that.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Many tests start nodes. Without compiled modules each would take a second longer.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

make_children_import_this_tree()

# Without a deadline, a busy machine cannot fail a test. In CI, the examples are the same in every run.
hypothesis.settings.register_profile(
    "yakt",
    deadline=None,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
    derandomize="CI" in os.environ,
    print_blob=True,
)
hypothesis.settings.load_profile("yakt")

_WITHOUT_FORKS = (
    "tests/bench/",
    "tests/cluster/test_cluster.py::test_a_directory_in_use",
    "tests/cluster/test_cluster.py::test_a_majority_goes_on_after_the_death_of_the_others[3-1]",
    "tests/cluster/test_cluster.py::test_after_sigterm",
    "tests/faults/",
    "tests/lab/bench/",
    "tests/lab/dev/",
    "tests/server/test_serve.py",
    "tests/server/test_tls.py",
    "tests/soak/test_soak.py",
)
"""These test or measure the processes themselves, so each of their nodes is a new interpreter, as it is for users."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option `--rewrite`, for tests that compare with a transcript."""
    parser.addoption(
        "--rewrite", action="store_true", help="write transcripts instead of comparing with them; review the diff"
    )


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Use a virtual clock also if only a fixture of the test asks for one: pytest-trio looks at the test alone."""
    for item in items:
        if isinstance(item, pytest.Function) and "autojump_clock" in item.fixturenames:
            item.add_marker(pytest.mark.trio(run=partial(_run_by_its_clock, item)), append=False)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, Any]:
    """Let Ctrl-C end the run: where a test has a nursery, pytest would take the interrupt for a failure, and go on."""
    exc = call.excinfo.value if call.excinfo is not None else None
    if isinstance(exc, BaseExceptionGroup) and exc.subgroup(KeyboardInterrupt) is not None:
        item.session.shouldstop = "interrupted"
    return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    SERVERS.is_enabled = sys.platform == "linux" and not item.nodeid.startswith(_WITHOUT_FORKS)


@pytest.fixture(scope="session", autouse=True)
def _without_the_users_data():
    with hiding_data():
        yield


@pytest.fixture(scope="session", autouse=True)
def _forked_clusters():
    """Each `KafkaCluster` is a fork, as it is wherever YAKt's plugin is installed."""
    with open_run():
        yield


@pytest.fixture(scope="session", autouse=True)
def _forked_nodes():
    with closing(SERVERS), pytest.MonkeyPatch.context() as patch:
        patch.setattr(processes, "subprocess", SERVERS)
        yield


def _run_by_its_clock(test: pytest.Function, work: Callable[[], Awaitable[None]], **options: Any) -> None:
    trio.run(work, **{**options, "clock": test.funcargs["autojump_clock"]})


@pytest.fixture(scope="session", autouse=True)
def _temporary_root_for_nested_runs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Keep a pytest that a test starts away from the temporary directories of earlier runs.

    When pytest exits, it deletes all but the last three of them. After a full run, that takes minutes.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTEST_DEBUG_TEMPROOT", str(tmp_path_factory.mktemp("nested")))
        yield


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Whether to write transcripts."""
    return bool(request.config.getoption("--rewrite"))


@pytest.fixture(scope="session")
def kafka_logs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Metadata directories that Kafka's controllers have written; see testdata/README.md."""
    directory = tmp_path_factory.mktemp("kafka-logs")
    with tarfile.open(Path(__file__).parent / "testdata" / "kafka-logs.tar.xz") as archive:
        archive.extractall(directory, **ONLY_DATA)
    return directory


@pytest.fixture(scope="session")
def started_tools() -> dict[str, Tools]:
    return {}


@pytest.fixture(scope="module", autouse=True)
def close_java_clients(started_tools):
    """A client whose cluster is gone would use CPU time, and connect to later clusters at the same ports."""
    yield
    for tools in started_tools.values():
        tools.close_clients()


@pytest.fixture(scope="session")
def kafka_tools(started_tools, pytestconfig) -> Iterator[Callable[[str], Tools]]:
    """Kafka's tools of any release, each release in one JVM. Tests are skipped where Java or Kafka are missing."""
    with ExitStack() as stack:

        def of(version: str) -> Tools:
            if version not in started_tools:
                if shutil.which("javac") is None:
                    pytest.skip("a JDK is needed (Debian: apt-get install default-jdk-headless)")
                try:
                    release = find_release(version, lambda line: None)
                except ConfigError as exc:
                    pytest.skip(f"Kafka is not available: {'; '.join(exc.problems)}")
                # CI starts the releases in between too seldom to make up for the building of their archives.
                if version not in BETWEEN or pytestconfig.option.before_release is not None:
                    release = with_class_data(release)
                started_tools[version] = stack.enter_context(running_tools(release))
            return started_tools[version]

        yield of


@pytest.fixture(scope="session")
def _original_certs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("original-certs")
    make_authority(directory)
    make_certificates(directory, {1: ["127.0.0.1"]}, ["alice"])
    return directory


@pytest.fixture(scope="module")
def certs(_original_certs: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with an authority, and certificates for node 1 at 127.0.0.1 and for the user alice.

    Each module gets its own copy, which it may change.
    """
    return shutil.copytree(_original_certs, tmp_path_factory.mktemp("certs"), dirs_exist_ok=True)
