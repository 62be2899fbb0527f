"""A fault in answering or deciding concerns one client; a fault in replaying or storing ends the node."""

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
    monkeypatch.setattr("yakt.node.watch.describe_event", fail)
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
        "yakt.node.replica.loader.Loader.advance",
        "yakt.storage.store.Store.append",
    ],
)
async def test_a_fault_in_replaying_or_storing_ends_the_node_whoever_catches_it(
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


@pytest.mark.parametrize(
    ("function", "applied"),
    [
        ("yakt.controller.active.command_crc", "no"),
        ("yakt.controller.record_writer.RecordWriter._add_to_batch", "no"),
        ("yakt.controller.active.remember", "maybe"),
    ],
)
async def test_a_fault_in_deciding_is_answered_logged_and_named_by_health(
    function: str, applied: str, client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched, capture_logs() as logs:
        patched.setattr(function, fail)
        reply = await client.text("CONFIG SET client-metrics/a metrics=1 request=r")
    assert reply.startswith("ERR UNKNOWN_SERVER_ERROR")
    assert ("applied=maybe" in reply) == (applied == "maybe")
    assert [isinstance(log["exc_info"], ZeroDivisionError) for log in logs] == [True]
    assert (await client.text("CONFIG SET client-metrics/b metrics=1")).startswith("OK"), "the node goes on"
    assert ("metrics" in await client.text("CONFIG GET client-metrics/a")) == (applied == "maybe")
    assert "failed to decide the command SetConfigs (ZeroDivisionError)" in await client.text("HEALTH")
    await trio.sleep(601)
    assert "reasons=[]" in await client.text("HEALTH")


async def test_a_fault_in_fencing_is_reported_and_retried_while_writes_continue(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    await client.text("BROKER REGISTER 1 host=h port=1 session=1000 alive=true")
    await client.text("TOPIC CREATE t partitions=2")
    with monkeypatch.context() as patched:
        patched.setattr("yakt.controller.background.fence_record", fail)
        await trio.sleep(5)
        health = await client.text("HEALTH")
        assert "failed to decide what follows because the session of broker 1 ended" in health
        assert "fencing brokers, has been overdue for 4" in health
        assert health.endswith(' codes=["overloaded","decision_failed"]\n')
        assert (await client.text("CONFIG SET client-metrics/a metrics=1")).startswith("OK")
        assert "leader=-1" not in await client.text("TOPIC SHOW t")
    await trio.sleep(1.5)
    assert "fenced=true" in await client.text("BROKER SHOW 1")
    assert "has been overdue" not in await client.text("HEALTH")
