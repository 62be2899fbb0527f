"""Measures what the live page costs its node while a forecast is open, and the partitions change without a pause.

python -m tests.bench.open_forecast [--partitions 100000] [--changes 50] [--seconds 90]

One node gets a steady number of changes a second, each of which outdates the forecast. Its CPU time is measured without
a page, with the page in Chromium, and with each kind of forecast open. The exit status is 1 if a forecast adds more
than a tenth of a core to the cost of the page. Needs Chromium and Playwright, as the tests of the page do.
"""

import argparse
import itertools
import sys
import tempfile
import threading
import time
from pathlib import Path

from playwright.sync_api import sync_playwright

from tests.http.nodes import open_nodes
from tests.page.conftest import ARGUMENTS, CHROMIUM
from tests.page.views import ask_about_loss, run
from yakt.lab.bench.cluster import cpu_seconds_of

BROKERS = (11, 12, 13)
"""Every broker has a replica of every partition, which is the most work for a forecast."""
TOPIC_PARTITIONS = 500
SHARE_MAX = 0.1
STEP_S = 0.1


def fill(node, partitions):
    run(node, *(f"BROKER REGISTER {one} host=b port=9092 session=3600000 alive=true" for one in BROKERS))
    for number in range(partitions // TOPIC_PARTITIONS):
        run(node, f"TOPIC CREATE t{number} partitions={TOPIC_PARTITIONS} replication=3 timeout=60000")
    run(node, f"TOPIC CREATE busy assignment=[{','.join(['[11,12,13]'] * TOPIC_PARTITIONS)}]")


def keep_changing(node, per_second, stop, made):
    """Shrink and expand the ISRs of one topic's partitions in turn, and count the changes in `made`."""
    epoch = node.lines("BROKER SHOW 11")[0]["epoch"]
    changes = (
        f"PARTITION ISR busy:{number} broker=11 epoch={epoch} leader-epoch=0 isr={isr}"
        for isr in itertools.cycle(("[11,12]", "[11,12,13]"))
        for number in range(TOPIC_PARTITIONS)
    )
    due = time.monotonic()
    while not stop.wait(max(0, due - time.monotonic())):
        due += STEP_S
        replies = node.lines(*itertools.islice(changes, max(1, round(per_second * STEP_S))))
        made[0] += sum(reply["_"] == "ok" for reply in replies)


def measure(name, node, page, seconds, made, *, has_forecast=False):
    """Print and return the share of a core that the node uses. With a forecast, whole cycles of work and rest count."""

    def next_forecast():
        page.wait_for_event("request", lambda request: "WHATIF" in (request.post_data or ""), timeout=600_000)

    if has_forecast:
        next_forecast()
    began = time.monotonic()
    cpu_before = cpu_seconds_of(node.child.process.pid)
    made_before = made[0]
    forecasts = 0
    while time.monotonic() - began < seconds:
        if has_forecast:
            next_forecast()
            forecasts += 1
        else:
            page.wait_for_timeout(1000)
    passed_s = time.monotonic() - began
    share = (cpu_seconds_of(node.child.process.pid) - cpu_before) / passed_s
    rate = (made[0] - made_before) / passed_s
    assert rate > 0, "the partitions have not changed"
    print(
        f"{name:24} {share:6.1%} of a core, {rate:.0f} changes/s, {forecasts} forecasts in {passed_s:.0f} s", flush=True
    )
    return share


def compare(node, page, seconds, made):
    """Return the greatest share of a core that a forecast adds to the page."""
    url = f"http://127.0.0.1:{node.port}/"
    without_page = measure("no page", node, page, seconds / 3, made)
    page.goto(url)
    page.locator("#bars path").first.wait_for(state="attached", timeout=120_000)
    page.wait_for_timeout(10_000)  # the node reads its log once, for the timeline and the feed
    with_page = measure("the page", node, page, seconds / 3, made)
    page.goto(f"{url}#broker/12")
    ask_about_loss(page).wait_for(timeout=120_000)
    shares = [measure("one broker's forecast", node, page, seconds, made, has_forecast=True)]
    page.goto(f"{url}#restart/broker")
    page.locator("dialog .headline").wait_for(timeout=120_000)
    shares.append(measure("a rolling restart's", node, page, seconds, made, has_forecast=True))
    added = max(shares) - with_page
    print(f"The page adds {with_page - without_page:.1%} of a core, and an open forecast at most {added:.1%} more.")
    return added


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--partitions", type=int, default=100_000)
    parser.add_argument("--changes", type=int, default=50, help="changes a second")
    parser.add_argument("--seconds", type=float, default=90, help="the least time for each forecast")
    options = parser.parse_args()
    stop = threading.Event()
    made = [0]
    with tempfile.TemporaryDirectory() as directory, open_nodes(Path(directory), count=1) as nodes:
        fill(nodes[0], options.partitions)
        changer = threading.Thread(target=keep_changing, args=(nodes[0], options.changes, stop, made))
        changer.start()
        try:
            with sync_playwright() as playwright:
                page = playwright.chromium.launch(executable_path=CHROMIUM, args=ARGUMENTS).new_page()
                added = compare(nodes[0], page, options.seconds, made)
        finally:
            stop.set()
            changer.join()
    return int(added > SHARE_MAX)


if __name__ == "__main__":
    sys.exit(main())
