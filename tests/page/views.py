"""What the tests of the page share: a small cluster, ways to open it, and what counts as green."""

import contextlib
import json
import subprocess
import sys
from types import SimpleNamespace

from tests.http.nodes import request

FIND_GREEN = """() => [...document.querySelectorAll('body *')].filter((element) => {
  const style = getComputedStyle(element);
  const colours = [style.color, style.backgroundColor, style.borderLeftColor];
  const isGreen = colours.includes('rgb(23, 105, 74)') || colours.includes('rgb(229, 243, 236)');
  return isGreen && element.getClientRects().length > 0 && !element.closest('.charts');
})"""
"""The elements that have the green of the light theme. In the charts, that colour only tells the series apart."""
GREEN = "rgb(23, 105, 74)"
BROKERS = tuple(f"BROKER REGISTER {one} host=b port=9092 session=3600000 alive=true" for one in (11, 12, 13))
ORDERS = "TOPIC CREATE orders assignment=[[11,12,13],[12,13,11]]"


def run(node, *lines):
    for line in lines:
        assert node.lines(line)[-1]["_"] == "ok", line


def wait_until_nothing_is_green(page):
    # The page's policy forbids the evaluation of text, which `wait_for_function` would need in each round.
    page.evaluate(
        f"""async () => {{
          const deadline = performance.now() + 20000;
          for (let green; (green = ({FIND_GREEN})()).length; ) {{
            if (performance.now() > deadline) throw new Error(`still green: ${{green[0].outerHTML}}`);
            await new Promise(requestAnimationFrame);
          }}
        }}"""
    )


def ask_about_loss(page):
    """Ask in the dialog of a broker what would happen if it went down, and return the answer's headline."""
    page.get_by_role("button", name="What if it goes down?").click()
    return page.locator("dialog .headline")


@contextlib.contextmanager
def serving(*words, port=0):
    """Run `yakt open` or `yakt follow`, and yield its `port` and its `process`."""
    command = [sys.executable, "-m", "yakt", *words, "--http", f"127.0.0.1:{port}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            line = next(line for line in process.stdout if "serving: " in line)
            yield SimpleNamespace(port=int(line.rpartition(":")[2]), process=process)
        finally:
            process.terminate()


@contextlib.contextmanager
def reading_timeline(stopped_node):
    """Run `yakt open` on the node's files, and yield that reader and the spans for which its page draws bars.

    A running node adds records of its own, such as the image's hash. Each stretches all bars, but the page loads them
    only every two seconds.
    """
    with serving("open", str(stopped_node.config.node.data)) as reader:
        *spans, _ = map(json.loads, request(reader.port, "POST", "/v1/lines", b"TIMELINE parts=120").body.splitlines())
        yield reader, spans


def note_texts(page, selector):
    """Return a function that gives every text that the elements have had since this call, however briefly."""
    texts = page.evaluate_handle(
        """(selector) => {
          const texts = new Set();
          const note = () => document.querySelectorAll(selector).forEach((one) => texts.add(one.textContent));
          new MutationObserver(note).observe(document.body, { subtree: true, childList: true, characterData: true });
          note();
          return texts;
        }""",
        selector,
    )
    return lambda: texts.evaluate("(texts) => [...texts]")


def let_time_pass(page, minutes):
    """From now on, the node's answers to the page have a clock that is so much later."""
    page.evaluate(
        """(laterMs) => {
          const { fetch } = window;
          window.fetch = async (url, options) => {
            const response = await fetch(url, options);
            if (!options.body.startsWith('QUORUM SHOW')) return response;
            const text = await response.text();
            return new Response(text.replace(/"time":(\\d+)/, (_, ms) => `"time":${Number(ms) + laterMs}`), response);
          };
        }""",
        minutes * 60_000,
    )


def await_reports(page, count):
    """Wait until the page has got so many more reports from its node."""
    for _ in range(count):
        page.wait_for_event("requestfinished", lambda request: "STATUS" in (request.post_data or ""))
