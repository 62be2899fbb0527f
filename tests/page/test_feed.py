"""The feed has a line for each operation, says who asked for it, and reaches back as far as the log."""

import pytest

from tests.http.nodes import open_nodes
from tests.page.views import BROKERS, run

pytestmark = pytest.mark.processes

expect = pytest.importorskip("playwright.sync_api").expect


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with open_nodes(tmp_path_factory.mktemp("page-feed"), count=1) as nodes:
        run(nodes[0], *BROKERS)
        yield nodes[0]


def lines_of(page):
    return page.locator("#feed .feed-list > li")


def test_each_operation_has_its_own_partitions_and_its_author_live_and_after_a_reload(node, show):
    """The brokers 11 and 12 have 30 replicas each. They share 22 partitions, and are fenced together."""
    for name, replicas, count in (("a", "[13,11]", 8), ("b", "[13,12]", 8), ("orders", "[13,11,12]", 22)):
        run(node, f"TOPIC CREATE {name} assignment=[{','.join([replicas] * count)}]")
    page = show(node)
    expect(lines_of(page).first).to_contain_text("topic orders was created")
    node.lines('BROKER FENCE 11 by=ann reason="new disk"', "BROKER FENCE 12 by=bob")
    for _ in range(2):
        for place, words in enumerate(["broker 12 was fenced (by bob)", "broker 11 was fenced (by ann, “new disk”)"]):
            expect(lines_of(page).nth(place).locator("summary")).to_have_text("30 partitions also changed")
            expect(lines_of(page).nth(place)).to_contain_text(words)
        page.reload()


def test_older_pages_have_each_change_once(node, show):
    page = show(node)
    expect(lines_of(page).first).to_be_visible()
    node.lines(*(f"CONFIG SET client-metrics/m metrics=value{number}." for number in range(360)))
    for _ in range(2):  # from the stream, and from the history
        expect(lines_of(page).first).to_contain_text("value359.")
        for first, last in ((359, 210), (209, 10)):
            expect(lines_of(page).first).to_contain_text(f"value{first}.")
            expect(lines_of(page).last).to_contain_text(f"value{last}.")
            page.get_by_role("button", name="Older").click()
        expect(lines_of(page).first).to_contain_text("value9.")
        expect(page.locator("#feed")).to_contain_text("broker 11 registered")
        expect(page.get_by_role("button", name="Older")).to_be_disabled()
        for first in (209, 359):
            page.get_by_role("button", name="Newer").click()
            expect(lines_of(page).first).to_contain_text(f"value{first}.")
        page.reload()
