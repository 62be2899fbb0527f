"""The pytest plugin, which pytest loads automatically wherever YAKt is installed."""

import sys
from collections.abc import Generator, Iterator, Mapping
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from yakt.testing.pytest_runs import open_run

if TYPE_CHECKING:
    from yakt.testing.cluster import KafkaCluster

MARKER = "kafka_cluster"


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", f"{MARKER}(**arguments): the arguments of yakt.testing.KafkaCluster for its fixture"
    )
    stack = ExitStack()
    stack.enter_context(open_run())
    config.add_cleanup(stack.close)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Warn about a marker that no cluster of this test reads, because a shared cluster outlives the marker's scope."""
    fixtures = getattr(item, "fixturenames", ())
    if "kafka_cluster" in fixtures:
        return
    module = item.getparent(pytest.Module)
    for node, marker in item.iter_markers_with_node(MARKER):
        if "module_kafka_cluster" in fixtures:
            if module is None or node in module.listchain():
                continue
            fixture, advice = "module_kafka_cluster", "move the marker to the module's `pytestmark`"
        elif "session_kafka_cluster" in fixtures:
            fixture, advice = "session_kafka_cluster", "return its arguments from a `kafka_cluster_options` fixture"
        else:
            return
        item.warn(
            pytest.PytestWarning(
                f"the marker {MARKER}({', '.join(f'{name}=…' for name in marker.kwargs)}) has no effect on {fixture}, "
                f"which other tests share; {advice}, or use the fixture kafka_cluster"
            )
        )


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """Add the end of each cluster's logs to the report of a test that has failed."""
    report = (yield).get_result()
    module = sys.modules.get("yakt.testing.cluster")
    if report.failed and module is not None:
        for name, value in (getattr(item, "funcargs", None) or {}).items():
            if isinstance(value, module.KafkaCluster) and (logs := value.logs()):
                report.sections.append((f"The end of the logs of {name}", logs))


def _cluster(request: pytest.FixtureRequest, options: Mapping[str, Any]) -> "KafkaCluster":
    """Build a cluster from the markers. The closest marker wins for each argument and for each key of `config`."""
    from yakt.errors import ConfigError
    from yakt.testing.cluster import KafkaCluster, check_system

    try:
        check_system()
    except ConfigError as exc:
        raise pytest.fail.Exception(str(exc), pytrace=False) from None

    arguments = dict(options)
    for marker in reversed(list(request.node.iter_markers(MARKER))):
        if marker.args:
            raise ValueError(f"the marker {MARKER} takes its arguments by name, such as brokers=5")
        earlier = arguments.get("config")
        arguments |= marker.kwargs
        if earlier:
            arguments["config"] = {**earlier, **(arguments["config"] or {})}
    return KafkaCluster(**arguments)


@pytest.fixture(scope="session")
def kafka_cluster_options() -> Mapping[str, Any]:
    """Arguments of `yakt.testing.KafkaCluster` for all clusters. Override it in conftest.py; markers override it."""
    return {}


@pytest.fixture
def kafka_cluster(request: pytest.FixtureRequest, kafka_cluster_options: Mapping[str, Any]) -> Iterator["KafkaCluster"]:
    """A new cluster, by default of the simulated Kafka brokers 11, 12 and 13; see `yakt.testing.KafkaCluster`."""
    with _cluster(request, kafka_cluster_options) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def module_kafka_cluster(
    request: pytest.FixtureRequest, kafka_cluster_options: Mapping[str, Any]
) -> Iterator["KafkaCluster"]:
    """One cluster for all tests of a module, with the arguments in the module's marker."""
    with _cluster(request, kafka_cluster_options) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def session_kafka_cluster(
    request: pytest.FixtureRequest, kafka_cluster_options: Mapping[str, Any]
) -> Iterator["KafkaCluster"]:
    """One cluster for all tests, with the arguments of `kafka_cluster_options`."""
    with _cluster(request, kafka_cluster_options) as cluster:
        yield cluster
