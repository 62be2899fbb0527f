"""Whatever the page says about the present is refreshed or marked as outdated, and what is marked is never green."""

import http.client
import json
import re
import signal
import ssl
from types import SimpleNamespace

import pytest

from tests.http.nodes import open_nodes, run_nodes, until
from tests.page.views import (
    BROKERS,
    GREEN,
    ORDERS,
    ask_about_loss,
    await_reports,
    run,
    serving,
    wait_until_nothing_is_green,
)
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.secure import secured

pytestmark = pytest.mark.processes

expect = pytest.importorskip("playwright.sync_api").expect
SAFE, NOT_SAFE = "Safe to take broker 12 down", "Not safe to take broker 12 down"
PHONE = {"width": 390, "height": 500}


@pytest.fixture
def node(tmp_path):
    with open_nodes(tmp_path, count=1) as nodes:
        run(nodes[0], *BROKERS, ORDERS)
        yield nodes[0]


def expect_safe(headline):
    expect(headline).to_have_text(SAFE)
    expect(headline).to_have_css("color", GREEN)


def hold(page, word):
    """Keep the requests with this word from the node, and return the list that they are put into."""
    held = []
    page.route("**/v1/lines", lambda route: held.append(route) if word in route.request.post_data else route.fallback())
    return held


def test_no_list_is_green_once_the_totals_show_a_problem_that_it_lacks(node, show):
    page = show(node, "/")
    expect(page.locator("#topics")).to_contain_text("in sync")
    hold(page, "TOPIC LIST")
    run(node, "BROKER FENCE 11")
    expect(page.locator("#verdict")).to_have_class(re.compile("warn|bad"))
    assert page.evaluate("document.getElementById('topics').classList.contains('outdated')")


def test_forecasts_explanations_and_histories_follow_the_cluster(node, show):
    names = ("broker/12", "broker/11", "topic/orders")
    page, explained, history = (show(node, f"/#{name}", viewport=PHONE) for name in names)
    headline = ask_about_loss(page)
    expect_safe(headline)
    expect(explained.locator(".explanation")).to_contain_text("is alive")
    expect(history.locator(".explanation")).to_contain_text("was created")

    run(node, "BROKER FENCE 11", "BROKER FENCE 13", "CONFIG SET topic/orders retention.ms=12345")
    expect(headline).to_have_text(NOT_SAFE)
    expect(page.get_by_role("button", name="What if it goes down?")).to_be_focused()
    expect(explained.locator(".explanation")).to_contain_text("is fenced")
    expect(history.locator(".changes li").first).to_contain_text("12345")

    history.locator(".changes a.when").first.click()
    expect(history.locator("dialog .past-note")).to_contain_text("You are viewing the past")
    await_reports(history, 1)
    run(node, "CONFIG SET topic/orders retention.ms=54321", "BROKER FENCE 12")
    await_reports(history, 3)
    expect(history.locator(".changes li").first).to_contain_text("12345")
    history.locator("dialog").get_by_role("link", name="Back to now").click()
    expect(history.locator("dialog .changes")).to_contain_text("54321")

    expect(headline).to_have_text("Broker 12 is already down")
    expect(page.locator(".explanation li")).to_have_text(
        ["2 partitions with a replica there are offline now: orders:0, orders:1."]
    )
    page.goto(page.url.replace("broker/12", "restart/broker"))
    expect(page.locator(".explanation tbody tr")).to_contain_text(["already down"] * 3)
    expect(headline).not_to_have_css("color", GREEN)


def test_a_forecast_is_asked_only_after_a_change_that_matters_one_at_a_time_and_after_a_rest(node, show):
    page = show(node, "/#broker/12")
    headline = ask_about_loss(page)
    expect_safe(headline)
    held = hold(page, "WHATIF")
    run(node, "CONFIG SET topic/orders retention.ms=12345", "SCRAM SET ann password=apple-pie")
    await_reports(page, 3)
    assert held == []
    expect_safe(headline)

    run(node, "BROKER FENCE 11")
    expect(page.locator(".freshness")).to_contain_text("Outdated")
    expect(headline).not_to_have_css("color", GREEN)
    run(node, "BROKER FENCE 13")
    await_reports(page, 4)
    [slow] = held

    # The answer has taken over a second, and the cluster has changed since the question.
    slow.continue_()
    expect(page.locator(".freshness")).to_contain_text(re.compile(r"asking again in \d\d+ s"))
    await_reports(page, 2)
    assert held == [slow]
    page.unroute("**/v1/lines")
    page.get_by_role("button", name="Ask now").click()
    expect(page.locator(".freshness")).to_have_text("Follows the cluster as it changes.")
    expect(headline).to_have_text(NOT_SAFE)


def test_a_refreshed_forecast_keeps_its_page_its_scroll_position_and_the_focus(node, show):
    run(node, f"TOPIC CREATE lone assignment=[{','.join(['[12]'] * 60)}]")
    page = show(node, "/#broker/12")
    ask_about_loss(page)
    answer = page.locator(".explanation")
    answer.get_by_role("button", name="Next").click()
    link = answer.get_by_role("link", name="lone:45")
    link.focus()
    place = link.bounding_box()["y"]
    run(node, "TOPIC CREATE more assignment=[[12]]")
    expect(answer).to_contain_text("61 partitions would be offline")
    expect(link).to_be_focused()
    assert link.bounding_box()["y"] == pytest.approx(place, abs=2)
    run(node, "TOPIC DELETE lone")
    expect(answer.locator("tbody th")).to_have_text(["more:0"])


def test_the_loss_of_the_node_is_told_in_every_view_and_each_view_recovers(node, show):
    page = show(node, "/#broker/12", viewport=PHONE)
    expect_safe(ask_about_loss(page))
    page.locator("dialog tbody a").last.scroll_into_view_if_needed()
    opener, traveller, past = (show(node, path, viewport=PHONE) for path in ("/", "/", "/?at=1"))
    for other in (opener, traveller):
        expect(other.locator("#feed li").first).to_contain_text("orders")
        expect(other.locator("#topics tbody th")).to_have_text(["orders"])
    expect(past.locator("#topics")).to_contain_text("There are no topics")

    node.kill()
    expect(page.locator(".freshness")).to_contain_text("Outdated: Node 1 has not responded since")
    expect(page.locator(".freshness")).to_be_in_viewport(ratio=1)
    wait_until_nothing_is_green(page)
    opener.locator("#topics").get_by_role("link", name="orders").click()
    expect(opener.locator(".explanation")).to_have_text("Waiting for the node…")
    traveller.locator("#feed a.when").first.click()
    expect(past.locator("#doubt")).to_contain_text("Node 1 has not responded since")
    past.get_by_role("link", name="Back to now").click()
    expect(past.locator("#past")).to_contain_text(re.compile("You are viewing the past.*when the node responds"))
    expect(past.locator("main")).not_to_contain_text("last known state")

    node.start()
    expect_safe(page.locator(".headline"))
    expect(opener.locator(".explanation")).to_contain_text("topic orders was created")
    expect(opener.locator("dialog tbody tr")).to_have_count(2)
    expect(traveller.locator("#past")).to_contain_text("You are viewing the past")
    expect(past.locator("#topics tbody th")).to_have_text(["orders"])
    expect(past.locator("#past")).to_be_hidden()
    expect(past.locator("#doubt")).to_be_hidden()


@pytest.mark.before_release
def test_a_node_that_hangs_is_not_shown_as_well_and_costs_no_rest(node, show):
    page = show(node, "/#broker/12")
    headline = ask_about_loss(page)
    expect_safe(headline)
    node.signal(signal.SIGSTOP)
    page.get_by_role("button", name="What if it goes down?").click()
    wait_until_nothing_is_green(page)
    node.signal(signal.SIGCONT)
    run(node, "BROKER FENCE 11", "BROKER FENCE 13")
    expect(headline).to_have_text(NOT_SAFE)


def test_the_top_names_every_problem_and_without_a_quorum_nothing_of_the_cluster_is_green(show, tmp_path):
    with open_nodes(tmp_path) as nodes:
        leader = nodes.leader()
        first, second = (node for node in nodes.all if node is not leader)
        run(leader, *BROKERS, ORDERS)
        page = show(leader, "/#broker/12")
        headline, top = ask_about_loss(page), page.locator("#verdict")
        first.kill()
        run(leader, "BROKER FENCE 11")
        for problem in (f"Node {first.config.node.id} is not fetching", "Broker 11 is fenced", "2 partitions under-r"):
            expect(top).to_contain_text(problem)
        expect_safe(headline)
        offset = leader.lines("STATUS")[0]["applied"]

        second.kill()
        expect(page.locator(".freshness")).to_contain_text("no active controller confirms this state")
        for green in (headline, page.locator("dialog .facts .state"), page.get_by_label("Broker 13, alive")):
            expect(green).not_to_have_css("color", GREEN)
        expect(top).to_contain_text("Broker 11 is fenced")

        second.start()
        expect_safe(headline)
        run(nodes.leader(), "BROKER FENCE 12", "BROKER FENCE 13")
        for problem in ("2 partitions offline", "Brokers 11, 12 and 13 are fenced", "is not fetching"):
            expect(top).to_contain_text(problem)

        page.goto(f"http://127.0.0.1:{leader.port}/?at={offset}#broker/12")
        expect(ask_about_loss(page)).to_have_text("For the partitions, it was safe to take broker 12 down")


def test_a_restricted_user_sees_hidden_changes_in_a_forecast_and_the_end_of_the_permission(show, tmp_path):
    """The nodes are those of `yakt dev --secure`."""
    certs = tmp_path / "certs"
    configs = secured(dev_configs(tmp_path, nodes=1, base_port=0), certs)
    as_admin = ssl.create_default_context(cafile=certs / "ca.pem")
    as_admin.load_cert_chain(certs / "admin.pem", certs / "admin.key")

    def lines(line):
        connection = http.client.HTTPSConnection("127.0.0.1", node.port, timeout=60, context=as_admin)
        try:
            connection.request("POST", "/v1/lines", line)
            return [json.loads(one) for one in connection.getresponse().read().splitlines()]
        finally:
            connection.close()

    admin = SimpleNamespace(lines=lines)
    with run_nodes(list(configs), tmp_path) as nodes:
        node = nodes[0]
        until(lambda: lines("HEALTH")[-1].get("ready"))
        may_view = "cluster/ principal=User:alice operation=DESCRIBE"
        run(admin, "CONFIG DELETE broker/ min.insync.replicas")
        run(admin, *BROKERS, ORDERS, "TOPIC CREATE secret assignment=[[11,12]]", "SCRAM SET alice password=apple-pie")
        run(admin, f"ACL ADD {may_view}", "ACL ADD topic/orders principal=User:alice operation=DESCRIBE")
        login = {"username": "alice", "password": "apple-pie"}
        page = show(node, "/#topic/orders", scheme="https", ignore_https_errors=True, http_credentials=login)
        expect(page.locator("dialog .facts")).to_contain_text("DESCRIBE_CONFIGS")
        page.goto(page.url.replace("topic/orders", "broker/12"))
        headline = ask_about_loss(page)
        expect_safe(headline)

        # This change is in no stream of the user's, and changes none of the totals.
        run(admin, "CONFIG SET topic/secret min.insync.replicas=2")
        expect(headline).to_have_text(NOT_SAFE)
        expect(page.locator(".explanation")).to_contain_text("topics that you do not have permission to view")
        expect(page.locator("body")).not_to_contain_text("secret")
        run(admin, "CONFIG DELETE topic/secret min.insync.replicas")
        expect_safe(headline)

        run(admin, f"ACL DELETE {may_view}")
        expect(page.locator(".freshness")).to_contain_text("You do not have permission")
        wait_until_nothing_is_green(page)
        node.kill()
        expect(page.locator(".freshness")).to_contain_text("has not responded")
        node.start()
        until(lambda: lines("HEALTH")[-1].get("ready"))
        run(admin, f"ACL ADD {may_view}")
        expect_safe(headline)


def test_a_follower_refreshes_a_forecast_and_marks_it_when_the_controllers_are_gone(node, show):
    with serving("follow", str(node.config.kafka.listen), "--line", "127.0.0.1:0", "--min-isr", "1") as follower:
        page = show(follower, "/#broker/12")
        headline = ask_about_loss(page)
        expect_safe(headline)
        run(node, "TOPIC CREATE lone assignment=[[12]]")
        expect(headline).to_have_text(NOT_SAFE)
        run(node, "TOPIC DELETE lone")
        expect_safe(headline)
        node.kill()
        expect(page.locator(".freshness")).to_contain_text("Kafka's controllers are not responding")
        for green in (headline, page.locator("dialog .facts .state")):
            expect(green).not_to_have_css("color", GREEN)


def test_opened_files_claim_only_what_their_log_shows_and_recover_from_a_restart(node, show):
    node.stop()
    words = ("open", str(node.config.node.data))
    with serving(*words) as reader:
        page = show(reader, "/#broker/12")
        expect(page.locator("#verdict h1")).to_have_text("No broker or partition had a problem")
        expect(page.locator("#verdict .more")).to_contain_text("does not show whether the quorum was working")
        expect(page.locator("dialog .facts .state")).to_have_css("color", GREEN)
        written = re.search(r"written on (.*?)\. ", page.locator("#verdict .more").inner_text())[1]
        expect(page.locator("dialog .freshness")).to_contain_text(f"As of the end of the log, {written}.")
    expect(page.locator(".freshness")).to_contain_text("YAKt has not responded")
    wait_until_nothing_is_green(page)
    headline = ask_about_loss(page)
    with serving(*words, port=reader.port):
        expect(headline).to_contain_text("to take broker 12 down")
        expect(page.locator("#doubt")).to_be_hidden()
