"""The page of a node that serves known users only."""

import base64
import json
from types import SimpleNamespace
from typing import Any

import attrs
import pytest

from tests.http.nodes import run_nodes, until
from tests.page.views import note_texts, run
from yakt.config.settings import AccessConfig
from yakt.lab.dev.configs import dev_configs

pytestmark = pytest.mark.processes
api = pytest.importorskip("playwright.sync_api")
REFUSED = "The node does not accept your login"


def login(user, password):
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    directory = tmp_path_factory.mktemp("page-login")
    (directory / "password").write_text("apple\n")
    access = AccessConfig(
        required=True, super_users=("User:admin",), first_user="admin", first_password_file=directory / "password"
    )
    config = attrs.evolve(dev_configs(directory, nodes=1, base_port=0)[0], access=access)
    with run_nodes([config], directory) as nodes:
        until(lambda: nodes[0].get("/status", headers=login("admin", "apple")).status == 200)
        yield nodes[0]


@pytest.fixture
def admin(node):
    def lines(line):
        answer = node.ask("POST", "/v1/lines", line.encode(), headers=login("admin", "apple"))
        return [json.loads(one) for one in answer.body.splitlines()]

    return SimpleNamespace(lines=lines)


def test_the_page_works_with_a_password_in_its_url(browser: Any, node: Any) -> None:
    with browser.new_context() as context:
        page = context.new_page()
        page.set_default_timeout(60_000)
        with page.expect_response(lambda response: "/v1/watch" in response.url and response.ok):
            page.goto(f"http://admin:apple@127.0.0.1:{node.port}/")
        api.expect(page.locator("#quorum tbody tr")).to_contain_text("leader", timeout=60_000)
        page.get_by_role("button", name="Earlier").click()
        api.expect(page.locator("#past")).to_contain_text("You are viewing the past", timeout=60_000)
        with page.expect_response(lambda response: "/openapi.json" in response.url and response.ok):
            page.goto(f"http://admin:apple@127.0.0.1:{node.port}/docs")


@pytest.mark.parametrize(
    ("headers", "why"),
    [({}, "this cluster serves known users only"), (login("admin", "pear"), "the user or the password is wrong")],
)
def test_a_browser_that_is_not_logged_in_shows_a_sentence_and_a_program_gets_json(node, show, headers, why):
    page = show(node, extra_http_headers=headers)
    sentence = f"You are not logged in: {why}. Reload the page, and enter your user name and password."
    api.expect(page.locator("body")).to_have_text(sentence)
    assert "Basic" in node.get("/docs", headers={"accept": "text/html"}).headers["www-authenticate"]
    assert node.get("/").body["code"] == "UNAUTHENTICATED"
    assert node.get("/status", headers={"accept": "text/html, */*"}).body["code"] == "UNAUTHENTICATED"


def test_no_section_is_loading_for_a_user_without_permissions(node, admin, show):
    run(admin, "SCRAM SET bob password=banana")
    page = show(node, "/#broker/11", http_credentials={"username": "bob", "password": "banana"})
    for part in ("#problems", "#brokers", "#quorum", "#topics", "#feed", ".explanation"):
        api.expect(page.locator(part)).to_contain_text("You do not have permission to view this.")
    api.expect(page.locator("body")).not_to_contain_text("Loading")


def test_a_refused_login_is_not_taken_for_a_lost_connection_when_the_node_delays_its_refusals(node, admin, show):
    """This test comes last, because the node delays wrong passwords from this host afterwards."""
    run(admin, "SCRAM SET ann password=cherry", "ACL ADD cluster/ principal=User:ann operation=DESCRIBE")
    page = show(node, extra_http_headers=login("ann", "cherry"))
    api.expect(page.locator("#verdict h1")).to_have_text("The cluster is healthy")
    run(admin, "SCRAM SET ann password=damson")
    api.expect(page.locator("#verdict")).to_contain_text(REFUSED)
    verdicts = note_texts(page, "#verdict h1")

    def is_slow_report(request):
        return "STATUS" in (request.post_data or "") and request.timing["responseEnd"] > 4000

    page.wait_for_event("requestfinished", is_slow_report)
    assert verdicts() == ["You do not have permission to view this cluster"]
    node.kill()
    api.expect(page.locator("#verdict h1")).to_have_text("Connection lost")
