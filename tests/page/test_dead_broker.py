"""With a dead broker, the page names every partition that rejects clients, and labels each with its worst condition."""

import subprocess
import sys
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from tests.http.nodes import Node, open_nodes

pytestmark = pytest.mark.processes

expect = pytest.importorskip("playwright.sync_api").expect
RED, AMBER, BLACK = "rgb(168, 32, 26)", "rgb(138, 83, 0)", "rgb(28, 30, 34)"
UNDER_MIN_ISR = "orders:1, orders:2, orders:3, orders:4"


def run(node: Node, *lines: str) -> None:
    for line in lines:
        assert node.lines(line)[-1]["_"] == "ok", line


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """Broker 13 is dead. orders:0 is offline, orders:1 to 4 are under min ISR, and clicks:0 is under-replicated."""
    with open_nodes(tmp_path_factory.mktemp("page-dead"), count=1) as nodes:
        run(
            nodes[0],
            *(f"BROKER REGISTER {one} host=b port=9092 session=3600000 alive=true" for one in (11, 12, 13, 14)),
            "TOPIC CREATE orders assignment=[[13,14],[11,13],[13,11],[12,13],[13,12],[11,12]]",
            "CONFIG SET topic/orders min.insync.replicas=2",
            "TOPIC CREATE clicks assignment=[[11,12,13]]",
            "BROKER FENCE 14",
            "BROKER HEARTBEAT 14",
            "BROKER FENCE 13",
        )
        yield nodes[0]


def test_offline_partitions_do_not_hide_those_that_reject_acks_all(node: Node, show: Any) -> None:
    page = show(node)
    lines = ["1 partition offline: orders:0", f"4 partitions under min ISR: {UNDER_MIN_ISR}"]
    expect(page.locator("#verdict h1 .finding")).to_have_text(lines)
    expect(page.locator("#verdict .more")).to_contain_text("Writes with acks=all are rejected")
    problem = page.locator("#problems li").filter(has_text="no writes with acks=all")
    expect(problem.locator("p")).to_have_text(["4 partitions under min ISR: no writes with acks=all", UNDER_MIN_ISR])
    problem.get_by_role("link", name="orders:2").click()
    expect(page.locator("dialog .facts")).to_contain_text("under min ISR; in sync: 11")


def test_each_partition_has_only_its_worst_label(node: Node, show: Any) -> None:
    page = show(node)
    expect(page.locator("#topics .state")).to_have_text(["1 under-replicated", "1 offline", "4 under min ISR"])


def test_bad_figures_have_a_colour_and_an_icon(node: Node, show: Any) -> None:
    page = show(node)
    for name, text, colour in (
        ("Offline", "1", RED),
        ("Under min ISR", "5", RED),
        ("Under-replicated", "6", AMBER),
        ("Topics", "2", BLACK),
    ):
        value = page.locator(".figures div").filter(has=page.get_by_text(name, exact=True)).locator("dd").first
        expect(value).to_have_text(text)
        expect(value).to_have_css("color", colour)
        expect(value.locator(".icon")).to_have_count(int(colour != BLACK))
    expect(page.locator(".figures")).to_contain_text("including 1 offline")


@pytest.mark.parametrize("width", [390, 1600])
def test_brokers_come_before_the_quorum_and_nothing_overflows(node: Node, show: Any, width: int) -> None:
    page = show(node, viewport={"width": width, "height": 900})
    expect(page.locator("#brokers tbody tr")).to_have_count(4)
    assert page.locator("#brokers").bounding_box()["y"] < page.locator("#quorum").bounding_box()["y"]
    assert page.evaluate("() => document.documentElement.scrollWidth - innerWidth") <= 0


@pytest.mark.parametrize(("verb", "tense"), [("follow", "is"), ("open", "was")])
def test_a_follower_and_a_backup_show_the_same_partitions(
    node: Node, show: Any, tmp_path: Any, verb: str, tense: str
) -> None:
    yakt = [sys.executable, "-m", "yakt"]
    if verb == "follow":
        words = [str(node.config.kafka.listen), "--line", "127.0.0.1:0"]
    else:
        words = [str(tmp_path / "saved.backup")]
        subprocess.run([*yakt, "snapshot", "save", *words, "--server", str(node.config.line.listen)], check=True)
    command = [*yakt, verb, *words, "--http", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            serving = next(line for line in process.stdout or () if "serving: " in line)
            page = show(SimpleNamespace(port=int(serving.rpartition(":")[2])))
            expect(page.locator("#verdict h1")).to_contain_text(f"4 partitions under min ISR: {UNDER_MIN_ISR}")
            expect(page.locator("#problems")).to_contain_text(f"Broker 13 {tense} fenced")
            controller = "Active controller: node 1, epoch" if verb == "follow" else "This is the end of the log"
            expect(page.locator("#verdict .more")).to_contain_text(controller)
        finally:
            process.terminate()


def test_a_count_that_the_loaded_lists_cannot_prove_is_a_lower_bound(show: Any, tmp_path: Any) -> None:
    """The page loads 100 partitions of each kind, and here the first 100 under min ISR are all offline."""
    with open_nodes(tmp_path, count=1) as nodes:
        run(
            nodes[0],
            *(f"BROKER REGISTER {one} host=b port=9092 session=3600000 alive=true" for one in (11, 12, 13)),
            f"TOPIC CREATE big assignment=[{','.join(['[12,13]'] * 110 + ['[11,13]'] * 30)}]",
            "CONFIG SET topic/big min.insync.replicas=2",
            "BROKER FENCE 12",
            "BROKER FENCE 13",
        )
        page = show(nodes[0])
        lines = ["110 partitions offline: big:0, big:1, big:2 and 107 more", "At least 30 partitions under min ISR"]
        expect(page.locator("#verdict h1 .finding")).to_have_text(lines)
        expect(page.locator("#topics .state")).to_have_text(["110 offline", "at least 30 under min ISR"])


def test_a_degraded_broker_is_named_with_its_sign_and_its_demotion(tmp_path: Any, show: Any) -> None:
    with open_nodes(tmp_path, count=1) as nodes:
        node = nodes[0]
        run(node, *(f"BROKER REGISTER {one} host=b port=9092 session=3600000 alive=true" for one in (11, 12, 13)))
        run(node, "TOPIC CREATE orders assignment=[[12,13,11],[13,12,11]]")
        for number, leader in enumerate((12, 13)):
            epoch = node.lines(f"BROKER SHOW {leader}")[0]["epoch"]
            run(node, f"PARTITION ISR orders:{number} broker={leader} epoch={epoch} leader-epoch=0 isr=[12,13]")
        run(node, "BROKER HEARTBEAT 11", "BROKER DEMOTE 11")
        page = show(node)
        expect(page.locator("#problems")).to_contain_text("Broker 11 was dropped from the ISRs", timeout=60_000)
        expect(page.locator("#problems")).not_to_contain_text("The quorum needs attention")
        expect(page.get_by_role("row", name="Broker 11")).to_contain_text("degraded (dropped), demoted")
