"""A fault in answering concerns one client; a fault in deciding, replaying or storing ends the node."""

from collections.abc import Sequence

import pytest
import trio
import trio.testing

from tests.logs import capture_logs
from tests.node.client import Client, make_client
from tests.node.cluster import Cluster, parse
from yakt.errors import RefusedError, StorageError
from yakt.metadata.answers import Answer, Result
from yakt.metadata.request import Request


def fail(*_arguments: object, **_options: object) -> object:
    raise ZeroDivisionError("a bug")


@pytest.fixture
async def client(nursery: trio.Nursery, autojump_clock: trio.testing.MockClock) -> Client:
    [node] = Cluster(size=1, trio_clock=True).up()
    return make_client(node, nursery)


@pytest.mark.parametrize(
    ("line", "function"),
    [
        ("TOPIC LIST", "yakt.node.submissions.answer"),
        ("TOPIC LIST at=2", "yakt.node.submissions.answer"),
        ("STATUS", "yakt.node.local_node.LocalNode.status"),
        ("EXPLAIN write", "yakt.node.quorum.explain.Explainer.explain_write"),
        ("HEALTH", "yakt.node.quorum.commands.show_health"),
        ("HISTORY broker/1", "yakt.past.log_queries.answer"),
        ("LOG from=0", "yakt.node.admin.rows_of"),
        ("FETCH since=0 wait=100", "yakt.node.reads.answer"),
    ],
)
async def test_a_fault_in_answering_is_told_to_that_client_and_logged(
    line: str, function: str, client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched, capture_logs() as logs:
        patched.setattr(function, fail)
        reply = await client.text(line)
    assert reply.startswith("ERR UNKNOWN_SERVER_ERROR kafka=-1")
    assert "ZeroDivisionError: a bug" in reply
    assert [isinstance(log["exc_info"], ZeroDivisionError) for log in logs] == [True]
    assert (await client.text("CONFIG SET client-metrics/a metrics=1")).startswith("OK"), "the node goes on"


async def test_a_fault_in_a_watch_ends_only_that_watch(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    watch = client.service.watch(0, None, None)
    monkeypatch.setattr("yakt.node.watch.describe_change", fail)
    with pytest.raises(RefusedError) as refused:
        await anext(watch)
    assert refused.value.code == "UNKNOWN_SERVER_ERROR"
    assert (await client.text("STATUS")).startswith("OK")


async def test_results_over_which_an_adapter_fails_become_refusals(client: Client) -> None:
    delivered: list[Result] = []

    class Submission:
        requests: Sequence[Request] = [parse("STATUS"), parse("CONFIG SET client-metrics/a metrics=1")]

        def answer(self, results: Sequence[Result]) -> None:
            if any(isinstance(result, Answer) for result in results):
                raise ZeroDivisionError("a bug in formatting")
            delivered.extend(results)

    client.service.submit_nowait(Submission())
    client.service.end_turn()
    assert [result.code for result in delivered if isinstance(result, RefusedError)] == ["UNKNOWN_SERVER_ERROR"] * 2


@pytest.mark.parametrize(
    "function",
    [
        "yakt.controller.active.ActiveController.submit",
        "yakt.node.replica.loader.Loader.advance",
        "yakt.storage.store.Store.append",
    ],
)
async def test_a_fault_in_deciding_replaying_or_storing_ends_the_node_whoever_catches_it(
    function: str, autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(ExceptionGroup) as ended:  # noqa: PT012
        async with trio.open_nursery() as nursery:
            [node] = Cluster(size=1, trio_clock=True).up()
            client = make_client(node, nursery)
            monkeypatch.setattr(function, fail)
            with trio.move_on_after(0.1), pytest.raises(ZeroDivisionError):  # as a web server catches it
                await client.text("CONFIG SET client-metrics/a metrics=1")
            monkeypatch.undo()
            with pytest.raises(ZeroDivisionError):
                node.driver.end_turn()
            await trio.sleep_forever()
    assert ended.group_contains(ZeroDivisionError)


async def test_a_snapshot_that_cannot_be_written_ends_the_node(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def no_space(*_arguments: object) -> None:
        raise StorageError("checkpoint: no space left on device")

    with pytest.raises(ExceptionGroup) as ended:  # noqa: PT012
        async with trio.open_nursery() as nursery:
            [node] = Cluster(size=1, trio_clock=True).up()
            client = make_client(node, nursery)
            monkeypatch.setattr("yakt.storage.snapshots.SnapshotWriter.write", no_space)
            await client.text("SNAPSHOT CREATE wait=true")
    assert ended.group_contains(StorageError)
