"""HEALTH at a follower whose link to Kafka is long, on a mock clock."""

from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
import trio

from tests.ops.follow.scripted_controller import ScriptedController, log_of
from tests.storage.fake_files import FakeFiles
from yakt.kafka import apis
from yakt.metadata.request import Options
from yakt.metadata.settings import ControllerSettings
from yakt.node.admin import show_health
from yakt.node.assembly import build_driver, keep_driving
from yakt.node.log_view import READER_ID
from yakt.ops.follow.link import KafkaLink
from yakt.ops.follow.node import RAFT
from yakt.ops.follow.view import FollowerView
from yakt.past.history import History
from yakt.server.parts import new_uuid
from yakt.storage.store import open_store


@pytest.fixture
async def distant(nursery, autojump_clock, monkeypatch, tmp_path, round_trip_s):
    """The view of a follower of a busy controller, and the connection, whose `round_trip_s` can be changed."""
    kafka = ScriptedController(log_of("1: a"), 2)

    async def ask(api, request):
        await trio.sleep(connection.round_trip_s / 2)
        if api is apis.DESCRIBE_QUORUM:
            await trio.sleep(6 * connection.round_trip_s)  # Its own connection needs TLS and a login.
        kafka.high_watermark = len(kafka.log)
        if api is apis.FETCH and request.max_wait_ms:
            kafka.log.append((1, f"t{len(kafka.log)}"))
        response = await kafka._answer(api, request)
        await trio.sleep(connection.round_trip_s / 2)
        return response

    @asynccontextmanager
    async def connect(address, settings):
        yield connection

    async def find(epoch):
        return "kafka", 1, 1

    login = SimpleNamespace(user=None)
    connection = SimpleNamespace(ask=ask, address="kafka", settings=login, round_trip_s=round_trip_s)
    monkeypatch.setattr("yakt.ops.follow.link.connect", connect)
    store = open_store(FakeFiles(), "c", READER_ID, new_uuid)
    link = KafkaLink(SimpleNamespace(given=["kafka"], settings=login, cluster_id="c", find=find), store, tmp_path)
    link.start_flush = lambda flush: flush.run() or True  # The mock clock would not wait for a thread.
    settings = ControllerSettings(node_id=READER_ID, cluster_id="c")
    driver = build_driver(
        link, store, store.recovered, settings,
        voters=(), raft=RAFT, new_uuid=new_uuid, random=lambda: 0.5, lenient=True,
    )  # fmt: skip
    link.attach(driver)
    view = FollowerView(
        name="kafka", role="observer", version="", settings=settings, store=store, present=driver.loader,
        history=History(store, driver.loader), snapshots=None, driver=driver, scrubber=None, link=link,
        own_troubles=list,
    )  # fmt: skip
    keep_driving(driver, nursery)
    driver.start()
    nursery.start_soon(link.run)
    await trio.sleep(10)
    return view, connection


@pytest.mark.parametrize("round_trip_s", [0.3, 0.4, 0.5, 0.75])
async def test_a_distant_follower_is_ready_while_other_reads_are_in_flight(distant):
    view, _ = distant

    async def probe():
        with trio.fail_after(5):
            assert (await show_health(view, as_voter=False)).pairs["ready"]

    async with trio.open_nursery() as probes:
        for _ in range(30):
            probes.start_soon(probe)
            await trio.sleep(0.13)


@pytest.mark.parametrize(("round_trip_s", "within_s"), [(0.02, 1.2), (0.75, 4.2)])
async def test_a_silent_leader_is_still_reported(distant, within_s):
    view, connection = distant
    connection.round_trip_s = 1000
    with trio.fail_after(within_s):
        assert "reads_unconfirmed" in str((await show_health(view, as_voter=False)).pairs)


@pytest.mark.parametrize("round_trip_s", [0.9])
@pytest.mark.parametrize("earlier_trouble", [None, "DescribeQuorum has failed"])
async def test_health_says_once_that_it_had_no_time_to_learn_about_the_voters(distant, nursery, earlier_trouble):
    view, _ = distant
    view.link.describe_trouble = earlier_trouble

    # HEALTH has to wait for this read, so its own limit ends before that of DescribeQuorum.
    nursery.start_soon(view.confirm, Options())
    await trio.sleep(0.01)
    assert (await show_health(view, as_voter=False)).pairs.get("codes") == ["quorum_unknown"]


@pytest.mark.parametrize("round_trip_s", [0.01])
async def test_a_follower_of_kafka_has_the_cluster_id_as_its_lineage(distant):
    view, _ = distant
    await trio.sleep(1)
    assert view.status()["lineage"] == "c"
