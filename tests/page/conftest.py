"""A browser, where there is one; in a plain thread of the test, for none of these tests is a Trio task."""

import shutil
from collections.abc import Callable, Iterator
from typing import Any

import pytest

pytest.importorskip("hypercorn")
api = pytest.importorskip("playwright.sync_api")
CHROMIUM = shutil.which("chromium-headless-shell") or shutil.which("chromium")
"""Both have the same engine. The full browser also builds an invisible window for each test, which takes seconds."""
ARGUMENTS = [
    "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync",
]  # fmt: skip


@pytest.fixture(scope="package")
def browser() -> "Iterator[api.Browser]":
    """Debian's chromium, without a window and with a profile of its own.

    Playwright keeps an asyncio loop running in this thread. It must end before other tests call `asyncio.run`.
    """
    if CHROMIUM is None:
        pytest.skip("no chromium on this machine: apt-get install chromium-headless-shell")
    with api.sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=ARGUMENTS, timeout=120_000)
        yield browser
        browser.close()


@pytest.fixture
def complaints() -> list[str]:
    """The uncaught errors and the violations of the content security policy in the pages of `show`."""
    return []


@pytest.fixture
def show(browser: Any, complaints: list[str]) -> "Iterator[Callable[..., Any]]":
    """Open the page of a node; whatever the browser complains of fails the test."""
    contexts = []

    def open_page(node: Any, path: str = "/", scheme: str = "http", **more: Any) -> Any:
        context = browser.new_context(**{"viewport": {"width": 1400, "height": 900}, **more})
        contexts.append(context)
        page = context.new_page()
        page.set_default_timeout(60_000)
        api.expect.set_options(timeout=60_000)  # after a slow answer, the page rests 15 times as long
        page.on("pageerror", lambda error: complaints.append(str(error)))
        page.on(
            "console",
            lambda said: complaints.append(said.text) if "Content Security Policy" in said.text else None,
        )
        page.goto(f"{scheme}://127.0.0.1:{node.port}{path}")
        return page

    yield open_page
    for context in contexts:
        context.close()
    assert complaints == []
