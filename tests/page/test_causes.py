"""The page shows the brokers that explain the problems before the partitions that have them."""

import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.http.nodes import Node, open_nodes

pytestmark = pytest.mark.processes

expect = pytest.importorskip("playwright.sync_api").expect


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """Broker 11 is well, 12 lags, 13 is dead, and 14 is unregistered."""
    with open_nodes(tmp_path_factory.mktemp("page-causes"), count=1) as nodes:
        for line in (
            *(f"BROKER REGISTER {one} host=b port=9092 session=3600000 alive=true" for one in (11, 12, 13, 14)),
            "TOPIC CREATE clicks assignment=[[11,12],[11,12],[11,14]]",
            "TOPIC CREATE orders assignment=[[11,13],[13,12]]",
            "BROKER FENCE 12",
            "BROKER HEARTBEAT 12",
            "BROKER FENCE 13",
            "BROKER UNREGISTER 14",
            "TOPIC CREATE well assignment=[[12]]",
        ):
            assert nodes[0].lines(line)[-1]["_"] == "ok", line
        yield nodes[0]


def test_brokers_come_first_and_their_partitions_are_folded(node: Node, show: Any) -> None:
    page = show(node)
    problems = page.locator("#problems li")
    expect(problems).to_contain_text(["Broker 13 is fenced", "Broker 12 is lagging", "Broker 14 is not registered"])
    expect(problems.nth(1)).to_contain_text("3 of its 4 replicas are out of sync")
    expect(page.locator("#problems tr:visible")).to_have_count(0)
    problems.first.locator("summary").click()
    expect(problems.first.locator("tbody th:visible")).to_have_text(["orders:1", "orders:0"])
    expect(page.get_by_role("link", name="Broker 12, lagging")).to_have_class("tile warn lagging")
    expect(page.locator("#brokers tbody tr")).to_contain_text(["alive", "lagging", "fenced"])


def test_the_headline_leads_to_its_partition_and_its_cause(node: Node, show: Any) -> None:
    page = show(node)
    expect(page.locator("#verdict h1")).to_have_text("1 partition offline: orders:1")
    causes = "Broker 13 is fenced. Broker 12 is lagging. Broker 14 is not registered. Clients"
    expect(page.locator("#verdict .more")).to_have_text(re.compile(f"^{re.escape(causes)}"))
    page.locator("#verdict h1 a").click()
    expect(page.get_by_role("dialog", name="Partition orders:1")).to_be_visible()


def test_figures_are_the_totals_and_topics_count_each_partition_once(node: Node, show: Any) -> None:
    page = show(node)
    expect(page.locator(".figures div").first.locator("dd")).to_have_text(["3", "1 fenced, 1 lagging"])
    expect(page.locator(".figures div").filter(has_text="Under-replicated").locator("dd")).to_have_text("5")
    expect(page.locator("#topics .warn")).to_have_text(["3 under-replicated", "1 under-replicated"])
    expect(page.get_by_role("button", name="Next")).to_have_count(0)


def test_the_client_is_named_in_a_history_but_not_in_the_feed(node: Node, show: Any) -> None:
    lines = show(node).evaluate(
        """async () => {
          const { changeList } = await import('/page/changes.js');
          const { groupsOf } = await import('/page/groups.js');
          const { patch } = await import('/page/dom.js');
          const rows = [{ _: 'topic', name: 'a', offset: 1, time: 1, say: 'made', by: 'ann', client: 'tool' }];
          return [false, true].map((namesClients) => {
            const list = document.createElement('div');
            patch(list, changeList(groupsOf({ ok: true, rows, pairs: {} }).groups, { past: null, namesClients }));
            return list.querySelector('.topic').textContent;
          });
        }"""
    )
    assert lines == ["made (by ann)", "made (by ann, client tool)"]


def test_on_a_phone_the_problems_are_on_the_first_screen(node: Node, show: Any) -> None:
    page = show(node, viewport={"width": 390, "height": 660})
    expect(page.locator("#problems li").first).to_be_in_viewport(ratio=0.5)
    assert page.locator("#feed").bounding_box()["y"] < page.locator("#quorum").bounding_box()["y"]
    expect(page.get_by_role("slider")).to_be_hidden()
    page.get_by_role("button", name="Timeline").click()
    expect(page.get_by_role("slider")).to_be_visible()
    page.locator("#problems summary").first.click()
    assert page.evaluate("() => document.documentElement.scrollWidth - innerWidth") <= 0


def test_the_note_on_the_past_covers_nothing_of_the_cluster(node: Node, show: Any) -> None:
    page = show(node, "/?at=2")
    expect(page.locator("#past")).to_contain_text("You are viewing the past")
    note = page.locator("#past").bounding_box()
    assert note["y"] + note["height"] <= page.locator("#verdict").bounding_box()["y"]


def test_a_deleted_topic_is_one_entry_of_the_feed(tmp_path, show):
    with open_nodes(tmp_path, count=1) as nodes:
        [node] = nodes.all
        node.lines(
            "BROKER REGISTER 11 host=b port=9092 session=3600000 alive=true",
            "TOPIC CREATE gone partitions=3 replication=1 config.preallocate=true",
        )
        entries = show(node).locator("#feed .feed-list > li")
        expect(entries.first).to_contain_text("topic gone was created")
        node.lines("TOPIC DELETE gone", "QUOTA SET user=ann producer_byte_rate=1")
        expect(entries.first).to_contain_text("user ann")
        expect(entries.nth(1)).to_contain_text("topic gone was deleted")
        expect(entries.nth(2)).to_contain_text("topic gone was created")
