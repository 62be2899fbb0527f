"""Searches, pages of rows, the keyboard's focus and the choice of a moment."""

import re
from datetime import UTC, datetime

import pytest

from tests.http.nodes import open_nodes
from tests.page.views import BROKERS, ORDERS, reading_timeline, run

pytestmark = pytest.mark.processes

expect = pytest.importorskip("playwright.sync_api").expect


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """25 topics, which fill one page. The 130 partitions of `many`, and then tail:0, are under min ISR."""
    with open_nodes(tmp_path_factory.mktemp("page-navigation"), count=1) as nodes:
        run(
            nodes[0],
            *BROKERS,
            "BROKER REGISTER 14 host=Upper port=9092 session=3600000 alive=true",
            "BROKER REGISTER 15 host=b port=9092 session=3600000 alive=true",
            *(f"TOPIC CREATE a{number} assignment=[[11]]" for number in range(22)),
            f"TOPIC CREATE many assignment=[{','.join(['[11,14]'] * 130)}] config.min.insync.replicas=2",
            "TOPIC CREATE tail assignment=[[11,14,15],[11,12,14]] config.min.insync.replicas=2",
            ORDERS,
            "BROKER FENCE 14",
            "BROKER FENCE 15",
        )
        yield nodes[0]


def test_a_partition_is_under_min_isr_however_many_others_are(node, show):
    page = show(node, "/#topic/tail")
    expect(page.locator("dialog tbody .state")).to_contain_text(["under min ISR", "under-replicated"])
    for number, label in enumerate(["under min ISR", "under-replicated"]):
        page.goto(f"{page.url.partition('#')[0]}#partition/tail:{number}")
        expect(page.locator("dialog .facts")).to_contain_text(label)
    for name in ("topic/many", "broker/14"):
        page.goto(f"{page.url.partition('#')[0]}#{name}")
        for first in range(0, 125, 25):
            expect(page.locator("dialog tbody th").first).to_have_text(f"many:{first}")
            page.locator("dialog").get_by_role("button", name="Next").click()
        expect(page.locator("dialog tbody tr").first).to_contain_text(re.compile("many:125.*under min ISR"))


def test_a_search_ignores_case_names_its_filter_and_an_emptied_page_gives_way(node, show):
    page = show(node)
    topics, brokers = page.locator("#topics"), page.locator("#brokers")
    topics.get_by_role("searchbox").fill("ORD")
    expect(topics.locator("tbody th")).to_have_text(["orders"])
    assert node.lines("TOPIC LIST match=*ORD*")[-1]["count"] == 0
    topics.get_by_label("With problems only").check()
    expect(topics).to_contain_text("No topic with a problem has “ORD” in its name")
    brokers.get_by_role("searchbox").fill("uPP")
    expect(brokers.locator("tbody th")).to_have_text(["Broker 14"])
    brokers.get_by_role("searchbox").fill("[b*")
    brokers.get_by_label("Fenced only").check()
    expect(brokers).to_contain_text("No fenced broker has “[b*”")

    run(node, "TOPIC CREATE zebra assignment=[[11]]")
    topics.get_by_label("With problems only").uncheck()
    topics.get_by_role("searchbox").fill("")
    expect(topics.locator("tbody th")).to_have_count(25)
    topics.get_by_role("button", name="Next").press("Enter")
    expect(topics.locator("tbody th")).to_have_text(["zebra"])
    expect(topics.get_by_role("button", name="Next")).to_be_focused()
    run(node, "TOPIC DELETE zebra")
    expect(topics.locator("tbody th")).to_have_count(25)
    expect(topics.locator(":focus")).to_have_count(1)


def test_the_focus_stays_near_what_was_pressed(node, show):
    page = show(node)
    change = page.locator("#feed .feed-list > li").filter(has_text="topic orders was created")
    change.get_by_role("link", name="topic orders").press("Enter")
    expect(page.get_by_role("button", name="Close")).to_be_focused()
    page.keyboard.press("Escape")
    expect(change.get_by_role("link", name="topic orders")).to_be_focused()

    change.locator("a.when").press("Enter")
    expect(page.locator("#verdict h1")).to_have_text("No broker or partition had a problem")
    expect(change.locator("a.when")).to_be_focused()
    page.get_by_role("link", name="Back to now").press("Enter")
    expect(page.locator("#past")).to_be_hidden()
    expect(page.locator("#time :focus")).to_have_count(1)


def test_the_chosen_time_is_shown_with_its_zone_and_a_bar_shows_the_state_after_its_changes(show, tmp_path):
    with open_nodes(tmp_path, count=1) as nodes:
        node = nodes[0]
        run(node, *BROKERS, ORDERS)
        created = node.lines("SUMMARY")[-1]
        page = show(node, timezone_id="Asia/Tokyo")
        expect(page.locator("#feed")).to_contain_text("Times are in Asia/Tokyo.")
        run(node, "TOPIC CREATE late")

        # A link keeps the chosen time, and shows it in the zone of whoever opens it.
        chosen = datetime.fromtimestamp(created["time"] // 1000 + 60, UTC)
        page.goto(f"{page.url}?at={created['offset']}&time={chosen:%Y-%m-%dT%H:%M:%SZ}")
        expect(page.locator("#past")).to_contain_text(f"{(chosen.hour + 9) % 24:02}:{chosen:%M:%S} GMT+9")
        expect(page.locator("#time-text")).to_contain_text("Nothing had changed since")

        page.get_by_role("link", name="Back to now").click()
        expect(page.locator("#past")).to_be_hidden()
        node.stop()

    with reading_timeline(node) as (reader, spans):
        page = show(reader, timezone_id="Asia/Tokyo")
        expect(page.locator("#topics tbody th")).to_have_text(["late", "orders"])
        expect(page.get_by_role("slider")).to_be_enabled()
        place = next(place for place, span in enumerate(spans) if span["offset"] >= created["offset"])
        bars = page.locator("#bars").bounding_box()
        page.mouse.click(bars["x"] + bars["width"] * (place + 0.2) / 120, bars["y"] + 30)
        expect(page.locator("#topics tbody th")).to_have_text(["orders"])
        expect(page.get_by_role("slider")).to_have_value(str(place + 1))

        # Nothing changes in the next spans, but each has its own time.
        for step in (1, 2):
            page.keyboard.press("ArrowRight")
            expect(page.get_by_role("slider")).to_have_value(str(place + 1 + step))
        shown = datetime.fromtimestamp(spans[place + 2]["time"] / 1000, UTC)
        expect(page).to_have_url(re.compile(f"time={shown:%Y-%m-%dT%H:%M:%S}"))


@pytest.mark.parametrize("height", [900, 3000])
def test_each_click_on_earlier_is_a_step_while_the_mouse_rests(node, show, height):
    """The verdict above the button changes its height. In the taller window, the page cannot scroll."""
    page = show(node, viewport={"width": 1400, "height": height})
    expect(page.locator("#verdict h1")).to_contain_text("under min ISR")
    expect(page.locator("#topics tbody tr").first).to_be_visible()
    button = page.get_by_role("button", name="Earlier")
    box = button.bounding_box()
    page.mouse.move(box["x"] + 20, box["y"] + 4)
    offset = node.lines("STATUS")[0]["applied"]
    heights = {page.locator("#verdict").bounding_box()["height"]}
    for clicks in (1, 1, 1, 3):
        for _ in range(clicks):
            offset = node.lines(f"TIMELINE parts=1 at={offset}")[-1]["before_last"]
        page.mouse.click(box["x"] + 20, box["y"] + 4, click_count=clicks)
        expect(page.locator("#verdict .more")).to_contain_text(f"before offset {offset},")
        assert button.bounding_box() == pytest.approx(box, abs=1)
        heights.add(page.locator("#verdict").bounding_box()["height"])
    assert len(heights) > 1


def test_the_short_last_page_of_a_list_is_in_view(node, show):
    added = range(21, 46)
    run(node, *(f"BROKER REGISTER {one} host=b port=9092 session=3600000 alive=true" for one in added))
    page = show(node, viewport={"width": 1400, "height": 600})
    rows = page.locator("#brokers tbody tr")
    expect(rows).to_have_count(25)
    button = page.locator("#brokers").get_by_role("button", name="Next")
    button.evaluate("(button) => button.scrollIntoView({ block: 'center' })")
    button.press("Enter")
    expect(rows).to_have_count(5)
    for element in (rows.first, button):
        expect(element).to_be_in_viewport(ratio=1)
    run(node, *(f"BROKER UNREGISTER {one}" for one in added))


def test_a_long_name_leaves_room_for_the_rest_of_the_dialog(node, show):
    page = show(node, f"/#topic/{'w' * 249}", viewport={"width": 390, "height": 500})
    expect(page.locator("dialog .freshness")).to_contain_text("Follows the cluster")
    assert page.locator("dialog .top").bounding_box()["height"] < page.locator("dialog").bounding_box()["height"] / 3


def test_a_selection_that_ends_outside_the_dialog_does_not_close_it(node, show):
    page = show(node, "/#topic/orders")
    expect(page.locator("dialog .changes")).to_be_visible()
    page.locator("dialog .facts .mono").first.hover()
    page.mouse.down()
    page.mouse.move(5, 450, steps=3)
    page.mouse.up()
    assert page.evaluate("getSelection().toString()")
    assert page.get_by_role("dialog").is_visible()
    page.mouse.click(5, 450)
    expect(page.get_by_role("dialog")).to_be_hidden()
