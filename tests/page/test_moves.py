"""The page during `yakt reassign apply` with a throttle: at a node, under `yakt follow`, and in the past."""

import re
import subprocess
from datetime import UTC, datetime
from types import SimpleNamespace

import attrs
import pytest
from confluent_kafka import Producer

from tests.http.nodes import open_nodes
from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.releases import NEWEST
from tests.lab.dev.running import running
from tests.page.views import BROKERS, await_reports, let_time_pass, note_texts, run, serving
from yakt.config.settings import Listener
from yakt.lab.dev.own_command import yakt_command
from yakt.net.address import Address

pytestmark = pytest.mark.processes

expect = pytest.importorskip("playwright.sync_api").expect
HEALTHY = "The cluster is healthy"
LEFT_OVER = "A replication throttle is set without a reassignment"


def reassign(directory, bootstrap, *words):
    command = yakt_command("reassign", *words, "--bootstrap-server", bootstrap)
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def watch_a_drain(pages, directory, bootstrap, *options):
    """Drain broker 11 while these pages show a healthy cluster. Returns the texts that each had about the moves."""
    reassign(directory, bootstrap, "plan", "drain.json", "--drain", "11")
    for page in pages:
        expect(page.locator("#verdict h1")).to_have_text(HEALTHY)
        expect(page.locator("#problems")).to_contain_text("sees no problems")
    verdicts = [note_texts(page, "#verdict h1, #problems .body") for page in pages]
    moves = [note_texts(page, "#moves .body") for page in pages]

    reassign(directory, bootstrap, "apply", "drain.json", *options)
    for page, texts in zip(pages, verdicts, strict=True):
        expect(page.locator("#feed")).to_contain_text("replication throttles were changed")
        expect(page.locator("#brokers tbody tr").first.locator("td").nth(2)).to_have_text("0")
        expect(page.locator("#moves")).to_be_hidden()
        assert texts() == [HEALTHY, "This node sees no problems."]
    return [" ".join(texts()) for texts in moves]


def test_the_pauses_between_the_batches_of_a_plan_are_no_problem(show, tmp_path):
    with running("--simulated=4", "--topic=orders:24") as dev:
        node = SimpleNamespace(port=int(re.search(r"http://127.0.0.1:(\d+)", dev.printed)[1]))
        watch_a_drain([show(node)], tmp_path, dev.address, "--throttle=1MiB", "--per-broker=1")


@pytest.mark.before_release
def test_a_throttled_move_on_real_brokers_at_a_node_and_at_a_follower(show, kafka_tools, tmp_path):
    def with_http(config):
        address = Address("127.0.0.1", config.line.listen.port + 100)  # in the range that is reserved for the node
        return attrs.evolve(config, http=Listener(address, address))

    with running_cluster([NEWEST] * 3, tmp_path, kafka_tools, with_http) as cluster:
        cluster.ask("TOPIC CREATE orders assignment=[[11,12],[12,11],[11,12],[12,11]]")
        cluster.wait_until_brokers_know("orders")
        producer = Producer({"bootstrap.servers": cluster.bootstrap})
        for number in range(4 * 60):
            producer.produce("orders", bytes(100_000), partition=number % 4)
        assert producer.flush(120) == 0

        node = SimpleNamespace(port=cluster.processes.nodes[1].config.http.listen.port)
        with serving("follow", cluster.controllers, "--line", "127.0.0.1:0") as follower:
            pages = [show(node), show(follower)]
            for moves in watch_a_drain(pages, tmp_path, cluster.bootstrap, "--throttle=1MiB", "--per-broker=1"):
                assert "Replication is throttled to 1 MiB/s on brokers 11, 12, 13." in moves
                assert "1 partition being reassigned" in moves
                assert "broker 13" in moves


def test_a_throttle_is_left_over_only_some_minutes_after_the_last_move_also_for_a_follower(show, tmp_path):
    with open_nodes(tmp_path, count=1) as nodes:
        node = nodes[0]
        run(node, *BROKERS, "TOPIC CREATE slow assignment=[[11]]", "PARTITION REASSIGN slow:0 replicas=[12]")
        run(node, "CONFIG SET broker/11 leader.replication.throttled.rate=1048576")
        with serving("follow", str(node.config.kafka.listen), "--line", "127.0.0.1:0") as follower:
            page = show(follower)
            expect(page.locator("#moves")).to_contain_text("Replication is throttled to 1 MiB/s as a leader")
            expect(page.locator("#moves tbody")).to_contain_text("broker 12")
            verdicts = note_texts(page, "#verdict h1")
            run(node, "PARTITION CANCEL slow:0")
            expect(page.locator("#moves")).to_be_hidden()
            await_reports(page, 2)
            assert verdicts() == [HEALTHY]
            let_time_pass(page, minutes=6)
            expect(page.locator("#verdict h1")).to_have_text(LEFT_OVER)

        # In the past, the pause counts from the end of the move, however long ago the throttle was set.
        ended = node.lines("BLAME slow:0")[0]
        assert ended["time"] > node.lines("BLAME broker/11")[0]["time"]
        page = show(node)
        for pause_ms, verdict in (
            (299_999, "No broker or partition had a problem"),
            (300_000, LEFT_OVER.replace(" is ", " was ")),
        ):
            time = datetime.fromtimestamp((ended["time"] + pause_ms) / 1000, UTC).isoformat(timespec="milliseconds")
            page.goto(f"http://127.0.0.1:{node.port}/?at={ended['offset'] + 1}&time={time.replace('+00:00', 'Z')}")
            expect(page.locator("#verdict h1")).to_have_text(verdict)
