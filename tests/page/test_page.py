"""What a person sees and does, on three real nodes: who leads, what is wrong and why, what was."""

import re
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.http.nodes import Nodes, open_nodes, until
from tests.page.views import let_time_pass

pytestmark = pytest.mark.processes

api = pytest.importorskip("playwright.sync_api")
expect = api.expect
HOSTILE = '<img src=x onerror="document.title=1">'


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    with open_nodes(tmp_path_factory.mktemp("page-nodes")) as found:
        yield found


@pytest.fixture(scope="module")
def cluster(nodes: Nodes) -> Nodes:
    """Two brokers that stay, one topic on both."""
    said = nodes.leader().lines(
        "BROKER REGISTER 11 host=b11 port=9092 session=3600000 alive=true",
        "BROKER REGISTER 12 host=b12 port=9092 session=3600000 alive=true",
        "TOPIC CREATE orders partitions=2 replication=2 by=ann",
    )
    assert [line["_"] for line in said] == ["ok"] * 3, said
    return nodes


def title(page: Any) -> Any:
    return page.locator("#verdict h1")


def test_at_first_glance_the_active_controller_and_the_health_are_shown(cluster: Nodes, show: Any) -> None:
    page = show(cluster[0])
    leader = cluster.leader().config.node.id
    expect(title(page)).to_have_text("The cluster is healthy")
    expect(page.locator("#verdict .more")).to_contain_text(f"Active controller: node {leader}")
    expect(page.locator("#quorum tbody tr").filter(has_text=f"Node {leader}")).to_contain_text("leader")
    expect(page.locator("#problems")).to_contain_text("sees no problems")
    expect(page.locator("#topics tbody tr")).to_contain_text("orders")


def test_a_fenced_broker_is_one_line_with_its_time_and_a_coloured_tile(cluster: Nodes, show: Any) -> None:
    """Ten to twenty lines came for one fenced broker, and none had a time if the page was opened later."""
    said = cluster.leader().lines(
        "BROKER REGISTER 14 host=b14 port=9092 session=3600000 alive=true",
        "TOPIC CREATE grouped assignment=[[14,11],[14,11]]",
        "BROKER FENCE 14",
    )
    assert [line["_"] for line in said] == ["ok"] * 3, said
    page = show(cluster[0])
    fenced = page.locator("#feed > .body > ol > li").filter(has_text=re.compile("broker 14 .*fenced")).first
    expect(fenced.locator("time")).to_have_text(re.compile(r"\d\d:\d\d:\d\d"))
    expect(fenced.locator("summary")).to_have_text("2 partitions also changed")
    fenced.locator("summary").click()
    expect(fenced.locator("ul li")).to_have_count(2)
    expect(page.get_by_role("link", name="Broker 11, alive")).to_have_class("tile ok")
    expect(page.get_by_role("link", name="Broker 14, fenced")).to_have_class("tile warn")
    cluster.leader().lines("TOPIC DELETE grouped", "BROKER UNREGISTER 14")
    expect(page.get_by_role("link", name="Broker 14, fenced")).to_have_count(0)


def test_charts_have_a_past_when_the_page_opens(cluster: Nodes, show: Any) -> None:
    for value in range(20):
        cluster.leader().lines(f"CONFIG SET client-metrics/chart metrics={value}")
        time.sleep(0.1)  # spread over seconds, of which each has its own figures
    page = show(cluster[0])
    expect(page.locator("#latency-text")).to_contain_text("ms")
    seconds = page.evaluate("async () => (await import('/page/state.js')).state.points.median.filter(Boolean).length")
    assert seconds >= 2


def test_events_of_one_operation_are_grouped_by_their_order(cluster: Nodes, show: Any) -> None:
    """The partitions of a fenced broker come before it in the log, and those of a new topic after it."""
    groups = show(cluster[0]).evaluate(
        """async () => {
          const { withEvent } = await import('/page/groups.js');
          const event = (kind, offset, time, isFenced, name = offset) => ({ kind, offset, time, isFenced, name });
          return [
            event('topic', 1, 5), event('partition', 2, 5), event('partition', 3, 5), event('topic', 4, 5),
            event('partition', 6, 9), event('broker', 7, 9, true), event('partition', 8, 9),
            event('broker', 9, 9, true),
            event('broker', 10, 9), event('partition', 11, 9), event('partition', 12, 10),
            event('partition', 13, 10, false, 12),
          ].reduce(withEvent, []).map(({ head, changed }) => [head.offset, ...changed.map((one) => one.offset)]);
        }"""
    )
    assert groups == [[13], [12], [10, 11], [9, 8], [7, 6], [4], [1, 2, 3]]


def test_only_operations_that_change_nothing_but_partitions_share_a_line(cluster: Nodes, show: Any) -> None:
    """All are in one batch: two ISR changes, a fencing that changes no partition, an ISR change, another fencing."""
    groups = show(cluster[0]).evaluate(
        """async () => {
          const { withEvent } = await import('/page/groups.js');
          const event = (kind, offset, lastOffset) =>
            ({ kind, offset, lastOffset, time: 5, name: offset, isFenced: kind === 'broker' });
          return [
            event('partition', 1, 1), event('partition', 2, 2), event('broker', 3, 3), event('partition', 4, 4),
            event('partition', 5, 6), event('broker', 6, 6),
          ].reduce(withEvent, []).map(({ head, changed }) => [head.offset, ...changed.map((one) => one.offset)]);
        }"""
    )
    assert groups == [[6, 5], [4], [3], [1, 2]]


def test_a_fenced_broker_is_told_in_words_and_explained_on_click(cluster: Nodes, show: Any) -> None:
    page = show(cluster[0])
    expect(title(page)).to_have_text("The cluster is healthy")
    cluster.leader().lines("BROKER FENCE 12")
    expect(title(page)).to_have_text("2 partitions under-replicated: orders:0, orders:1")
    expect(page.locator("#problems li").first).to_contain_text("Broker 12 is fenced")
    expect(page.locator("#feed li").filter(has_text=re.compile("broker 12 .*fenced")).first).to_be_visible()
    page.locator("#problems").get_by_role("link", name="Broker 12", exact=True).click()
    dialog = page.get_by_role("dialog", name="Broker 12")
    expect(dialog.locator(".explanation")).to_contain_text("fenced")
    expect(dialog.locator("table")).to_contain_text("orders:0")
    dialog.get_by_role("button", name="History").click()
    expect(dialog.locator(".explanation")).to_contain_text("broker")
    page.keyboard.press("Escape")
    expect(dialog).to_be_hidden()
    cluster.leader().lines("BROKER HEARTBEAT 12")
    expect(page.locator("#problems li").first).to_contain_text("Broker 12 is lagging")


def test_partitions_below_their_minimum_are_a_figure_and_the_headline(cluster: Nodes, show: Any) -> None:
    page, figure = show(cluster[0]), re.compile("^Under min ISR")
    expect(page.locator(".figures div").filter(has_text=figure).locator("dd")).to_have_text("0")
    said = cluster.leader().lines(
        "BROKER REGISTER 15 host=b15 port=9092 session=3600000 alive=true",
        "TOPIC CREATE strict assignment=[[11,15]]",
        "CONFIG SET topic/strict min.insync.replicas=2",
        "BROKER FENCE 15",
    )
    assert [line["_"] for line in said] == ["ok"] * 4, said
    expect(title(page)).to_have_text("1 partition under min ISR: strict:0")
    expect(page.locator(".figures div").filter(has_text=figure).locator("dd")).to_have_text("1")
    expect(page.locator("#problems tbody tr").first).to_contain_text("under min ISR; in sync: 11")
    expect(page.locator("#topics tbody tr").filter(has_text="strict")).to_contain_text("1 under min ISR")
    cluster.leader().lines("TOPIC DELETE strict", "BROKER UNREGISTER 15")


def test_a_reassignment_is_no_problem_and_a_deleted_partition_is_one(cluster: Nodes, show: Any) -> None:
    said = cluster.leader().lines(
        "BROKER REGISTER 16 host=b16 port=9092 session=3600000 alive=true",
        "TOPIC CREATE moving assignment=[[11],[11]]",
        "PARTITION REASSIGN moving:0 replicas=[16]",
        "PARTITION DELETE moving:1",
    )
    assert [line["_"] for line in said] == ["ok"] * 4, said
    page = show(cluster[0])
    expect(title(page)).to_have_text("1 partition deleted")
    expect(page.locator("#verdict")).to_contain_text("1 reassigning, 1 deleted")
    expect(page.locator("#topics tbody tr").filter(has_text="moving")).to_contain_text("1 deleted")
    expect(page.locator("#topics tbody tr").filter(has_text="moving")).not_to_contain_text("under-replicated")
    expect(page.locator("#problems")).not_to_contain_text("Broker 16")
    cluster.leader().lines("TOPIC DELETE moving", "BROKER UNREGISTER 16")


def test_reassignments_are_shown_while_they_are_in_progress(cluster: Nodes, show: Any) -> None:
    page = show(cluster[0], viewport={"width": 390, "height": 900})
    expect(page.locator("#topics tbody tr").first).to_be_visible()
    expect(page.locator("#moves")).to_be_hidden()
    said = cluster.leader().lines(
        "BROKER REGISTER 17 host=b17 port=9092 session=3600000 alive=true",
        f"TOPIC CREATE drained assignment=[{','.join(['[11,12]'] * 21)}]",
        *(f"PARTITION REASSIGN drained:{number} replicas=[12,17]" for number in range(21)),
    )
    assert {line["_"] for line in said} == {"ok"}, said
    expect(page.locator("#moves caption")).to_have_text("21 partitions being reassigned. The first 20 are shown.")
    cells = page.locator("#moves tbody tr").first.locator("th, td")
    expect(cells).to_have_text(["drained:0", "12, 11", "12, 17", "broker 17"])
    expect(page.locator("#brokers tbody tr").filter(has_text="Broker 17")).to_contain_text("21 being added")
    assert page.evaluate("() => document.documentElement.scrollWidth - innerWidth") <= 0
    cluster.leader().lines(*(f"PARTITION CANCEL drained:{number}" for number in range(21)))
    expect(page.locator("#moves")).to_be_hidden()
    cluster.leader().lines("TOPIC DELETE drained", "BROKER UNREGISTER 17")


def test_throttles_are_folded_shown_with_the_moves_and_a_problem_afterwards(cluster: Nodes, show: Any) -> None:
    page, leader = show(cluster[0]), cluster.leader()
    rates = "leader.replication.throttled.rate=52428800 follower.replication.throttled.rate=52428800"
    said = leader.lines(
        "BROKER REGISTER 18 host=b18 port=9092 session=3600000 alive=true",
        "TOPIC CREATE slow assignment=[[11]] config.retention.ms=604800000 config.segment.bytes=1500000000",
        f"CONFIG SET broker/11 {rates}",
        f"CONFIG SET broker/18 {rates}",
        "PARTITION REASSIGN slow:0 replicas=[18]",
        "CONFIG SET topic/slow follower.replication.throttled.replicas=0:18",
    )
    assert {line["_"] for line in said} == {"ok"}, said
    for shown in (page, show(cluster[0])):  # from the stream, and from the history
        expect(shown.locator("#moves")).to_contain_text("Replication is throttled to 50 MiB/s on brokers 11, 18.")
        entry = shown.locator("#feed .feed-list > li").filter(has_text="throttle")
        expect(entry).to_contain_text("5 changes since")
        expect(entry).to_contain_text("of broker/11 is now 52428800 (50 MiB/s)")
        expect(shown.locator("#problems")).not_to_contain_text("throttle")
    page.locator("#topics").get_by_role("link", name="slow").click()
    expect(page.get_by_role("dialog")).to_contain_text("retention.ms = 604800000 (7 days)")
    expect(page.get_by_role("dialog")).to_contain_text("segment.bytes = 1500000000 (about 1.4 GiB)")
    page.keyboard.press("Escape")

    leader.lines("PARTITION CANCEL slow:0")
    let_time_pass(page, minutes=6)
    expect(page.locator("#problems")).to_contain_text("A replication throttle is set without a reassignment")
    for broker in (11, 18):
        advice = page.locator("#problems code").filter(has_text=f"broker/{broker}").inner_text()
        assert leader.lines(advice)[-1]["_"] == "ok"
    expect(page.locator("#problems")).not_to_contain_text("throttle")
    leader.lines("TOPIC DELETE slow", "BROKER UNREGISTER 18")


def test_a_link_to_the_page_cannot_run_a_command(cluster: Nodes, show: Any) -> None:
    assert cluster.leader().lines("TOPIC CREATE linked")[-1]["_"] == "ok"
    page = show(cluster[0], "/#broker/11%0ATOPIC%20DELETE%20linked%0A%23")
    expect(page.locator("#topics tbody tr").first).to_be_visible()  # the page has had its answers
    assert cluster.leader().lines("TOPIC DELETE linked")[-1]["_"] == "ok"


def test_the_slider_shows_the_past_and_now_comes_back(cluster: Nodes, show: Any) -> None:
    page = show(cluster[0])
    number = page.get_by_label("Offset to show, as a number")
    expect(page.locator("#topics tbody tr").first).to_be_visible()
    number.fill("2")
    number.press("Enter")
    expect(page.locator("#time-text")).to_contain_text("Showing the past: the state before offset 2")
    expect(page.locator("#topics")).to_contain_text("There are no topics")
    expect(page.locator("#verdict .more")).to_contain_text("before offset 2")
    page.get_by_role("button", name="Now").click()
    expect(page.locator("#topics tbody tr").first).to_contain_text("orders")
    page.locator("#at").focus()
    page.keyboard.press("Home")
    expect(page.locator("#time-text")).to_contain_text("Showing the past")


def test_by_keyboard_alone(cluster: Nodes, show: Any) -> None:
    page = show(cluster[0])
    expect(page.locator("#topics tbody tr").first).to_be_visible()
    page.keyboard.press("Tab")
    expect(page.locator(".skip")).to_be_focused()
    page.keyboard.press("Enter")
    link = page.locator("#topics tbody a").first
    for _ in range(40):
        if link.evaluate("(element) => element === document.activeElement"):
            break
        page.keyboard.press("Tab")
    expect(link).to_be_focused()
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog", name="Topic orders")).to_be_visible()
    expect(page.get_by_role("button", name="Close")).to_be_focused()
    page.keyboard.press("Escape")
    expect(link).to_be_focused()


def test_what_a_screen_reader_is_told(cluster: Nodes, show: Any) -> None:
    page = show(cluster[0])
    expect(page.locator("#brokers tbody tr")).to_have_count(2)
    for role in ("banner", "main", "contentinfo"):
        expect(page.get_by_role(role)).to_have_count(1)
    for name in ("Problems", "Quorum", "Topics", "Brokers", "Latest changes", "Time"):
        expect(page.get_by_role("region", name=name, exact=True)).to_have_count(1)
        expect(page.get_by_role("heading", name=name, exact=True)).to_have_count(1)
    expect(page.get_by_role("heading", level=1)).to_have_count(1)
    expect(page.get_by_role("slider", name="Offset")).to_have_count(1)
    nameless = page.evaluate(
        """() => [...document.querySelectorAll('button, a[href], input, table')].filter((element) => {
          const name = element.tagName === 'TABLE' ? element.caption?.textContent
            : element.ariaLabel || element.textContent || element.labels?.[0]?.textContent;
          return !name?.trim();
        }).map((element) => element.outerHTML)"""
    )
    assert nameless == []
    expect(page.locator("#feed [aria-live]")).to_have_count(0)


def test_the_harness_notices_a_violated_policy_and_an_uncaught_error(cluster, show, complaints):
    page = show(cluster[0])
    with page.expect_event("pageerror"):
        page.evaluate("setTimeout(() => { throw new Error('deliberate') })")
    with page.expect_console_message(lambda said: "inline" in said.text):
        page.evaluate("document.body.setAttribute('style', 'color: red')")
    error, violation = complaints
    assert "deliberate" in error
    assert "inline style" in violation
    complaints.clear()


def test_hostile_names_are_text(cluster: Nodes, show: Any) -> None:
    reversing = r"\u202egnp"  # the rest of the sentence was shown from right to left
    rack = quoted(HOSTILE + reversing)
    cluster.leader().lines(f"BROKER REGISTER 13 host=b13 port=9092 rack={rack} session=3600000 alive=true")
    page = show(cluster[0], "/#topic/" + "%3Cimg%20src%3Dx%20onerror%3Dalert(1)%3E")
    expect(page.locator("dialog")).to_contain_text("<img src=x onerror=alert(1)>")
    page.keyboard.press("Escape")
    expect(page.locator("#brokers tbody tr").filter(has_text=HOSTILE + reversing)).to_have_count(1)
    assert page.locator("img").count() == 0
    cluster.leader().lines("BROKER UNREGISTER 13")


@pytest.mark.parametrize("scheme", [pytest.param("light", marks=pytest.mark.before_release), "dark"])
def test_a_theme_is_the_systems_until_one_is_chosen(cluster: Nodes, show: Any, scheme: str) -> None:
    page = show(cluster[0], color_scheme=scheme)

    def ground() -> str:
        return str(page.evaluate("() => getComputedStyle(document.body).backgroundColor"))

    assert (ground() == "rgb(17, 19, 23)") == (scheme == "dark")
    page.get_by_role("button", name="Theme: system").click()
    assert ground() == "rgb(245, 245, 242)"
    page.get_by_role("button", name="Theme: light").click()
    page.reload()
    assert ground() == "rgb(17, 19, 23)"


@pytest.mark.parametrize("width", [390, pytest.param(900, marks=pytest.mark.before_release), 1600])
def test_nothing_sticks_out(cluster: Nodes, show: Any, width: int) -> None:
    page = show(cluster[0], viewport={"width": width, "height": 900})
    expect(page.locator("#brokers tbody tr")).to_have_count(2)
    assert page.evaluate("() => document.documentElement.scrollWidth - innerWidth") <= 0


def test_a_question_that_gets_no_answer_is_asked_again(cluster: Nodes, show: Any) -> None:
    """The lists stayed as they were until something changed, and the browser complained."""
    page = show(cluster[0])
    expect(page.locator("#topics tbody tr")).to_have_count(1)

    lost: list[Any] = []

    def lose(route: Any) -> None:
        """The first request that asks for what is searched."""
        if "match=" in (route.request.post_data or "") and not lost:
            lost.append(route)
            route.abort()
        else:
            route.continue_()

    page.route("**/v1/lines", lose)
    with page.expect_event("requestfailed"):
        page.get_by_label("Search topics by name").fill("nosuch")
    expect(page.locator("#topics")).to_contain_text("No topic name contains “nosuch”")


def test_the_page_does_not_say_that_there_are_no_problems_before_it_has_loaded_them(cluster, show):
    page = show(cluster[0])
    page.route(
        "**/v1/lines", lambda route: route.abort() if "fenced=true" in route.request.post_data else route.continue_()
    )
    page.reload()
    expect(page.locator("#verdict .more")).to_contain_text("Active controller")
    expect(page.locator("#problems")).to_contain_text("Loading")


def test_another_leader_and_a_node_that_comes_back(cluster: Nodes, show: Any) -> None:
    old = cluster.leader()
    other = next(node for node in cluster.all if node is not old)
    page, lost = show(other), show(old)
    expect(page.locator("#verdict .more")).to_contain_text(f"Active controller: node {old.config.node.id}")
    expect(title(lost)).not_to_contain_text("Loading")
    old.kill()
    expect(title(lost)).to_have_text("Connection lost")
    new = until(cluster.leader)
    expect(page.locator("#verdict .more")).to_contain_text(f"Active controller: node {new.config.node.id}")
    expect(page.locator("#problems")).to_contain_text(f"Node {old.config.node.id} is not fetching")
    expect(page.locator("#problems")).to_contain_text("If one more voter stops, the quorum is lost.")
    expect(page.locator("#problems")).to_contain_text(
        f"start it with an empty data directory and then run QUORUM REPLACE id={old.config.node.id}"
    )
    expect(lost.locator("#problems")).to_contain_text(f"Node {old.config.node.id} is not responding")
    expect(lost.locator("#problems")).not_to_contain_text("sees no problems")
    old.start()
    expect(title(lost)).not_to_have_text("Connection lost")
    expect(page.locator("#problems")).not_to_contain_text("not fetching")


def test_without_a_majority_the_page_names_the_missing_voters(cluster: Nodes, show: Any) -> None:
    """It showed the two dead voters as well, or one of them as the leader."""
    stays, *others = cluster.all
    page = show(stays)
    expect(title(page)).not_to_contain_text("Loading")
    for node in others:
        node.kill()
    expect(title(page)).to_have_text("No active controller")
    for node in others:
        missing = node.config.node.id
        expect(page.locator("#verdict .more")).to_contain_text(f"node {missing} (127.0.0.1:")
        expect(page.locator("#quorum tbody tr").filter(has_text=f"Node {missing}")).to_contain_text("unknown")
    for node in others:
        node.start()
    expect(title(page)).not_to_have_text("No active controller")


def quoted(text: str) -> str:
    return '"' + text.replace('"', '\\"') + '"'
