"""The page of a node that serves known users only."""

import base64
from pathlib import Path
from typing import Any

import attrs
import pytest

from tests.http.nodes import run_nodes, until
from yakt.config.settings import AccessConfig
from yakt.lab.dev.configs import dev_configs

pytestmark = pytest.mark.processes
api = pytest.importorskip("playwright.sync_api")


def test_the_page_works_with_a_password_in_its_url(browser: Any, tmp_path: Path) -> None:
    (tmp_path / "password").write_text("apple\n")
    access = AccessConfig(
        required=True, super_users=("User:admin",), first_user="admin", first_password_file=tmp_path / "password"
    )
    config = attrs.evolve(dev_configs(tmp_path, nodes=1, base_port=0)[0], access=access)
    with run_nodes([config], tmp_path) as nodes:
        node = nodes[0]
        login = {"authorization": "Basic " + base64.b64encode(b"admin:apple").decode()}
        until(lambda: node.get("/status", headers=login).status == 200)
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
