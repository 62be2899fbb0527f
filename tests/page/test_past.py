"""The time line, histories and forecasts on the page."""

import re
import subprocess
import sys
import tarfile
from bisect import bisect_left
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from tests.http.nodes import Node, open_nodes, run_nodes, until
from tests.page.views import BROKERS, ORDERS, reading_timeline, run, serving
from tests.support.aged import WEEK_HOURS, write_aged
from yakt.lab.dev.configs import dev_configs

pytestmark = pytest.mark.processes

expect = pytest.importorskip("playwright.sync_api").expect
RACK = "<b>east</b> 1"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """Broker 12 was fenced for a while."""
    with open_nodes(tmp_path_factory.mktemp("page-past"), count=1) as nodes:
        for line in (
            f'BROKER REGISTER 11 host=b11 port=9092 rack="{RACK}" session=3600000 alive=true',
            "BROKER REGISTER 12 host=b12 port=9092 rack=west session=3600000 alive=true",
            "TOPIC CREATE orders assignment=[[11,12]]",
            "TOPIC CREATE single assignment=[[12]]",
            'BROKER FENCE 12 by=ann reason="<i>new</i> disk"',
            "BROKER HEARTBEAT 12",
        ):
            assert nodes[0].lines(line)[-1]["_"] == "ok"
        yield nodes[0]


def test_a_change_leads_to_its_moment_and_the_address_keeps_it(node: Node, show: Any) -> None:
    page = show(node)
    expect(page.locator("#bars .of-brokers")).to_have_attribute("d", re.compile("^M"))
    page.locator("#feed li").filter(has_text="broker 12 was fenced").locator("a.when").click()
    for _ in range(2):
        expect(page.locator("#verdict h1")).to_have_text("1 partition offline: single:0")
        expect(page.locator("#past")).to_contain_text("You are viewing the past")
        expect(page.locator("#feed li").first).to_contain_text("broker 12 was fenced")
        page.reload()
    page.get_by_role("link", name="Back to now").click()
    expect(page.locator("#verdict h1")).to_have_text("1 partition under-replicated: orders:0")
    expect(page.locator("#past")).to_be_hidden()
    page.get_by_role("button", name="Earlier").press("Enter")
    expect(page.locator("#verdict h1")).to_have_text("1 partition offline: single:0")
    page.get_by_role("button", name="Later").press("Enter")
    expect(page.locator("#verdict h1")).to_have_text("1 partition under-replicated: orders:0")


def test_a_moment_that_cannot_be_shown_is_not_taken_for_the_past(node: Node, show: Any) -> None:
    page = show(node, "/?at=999999999")
    expect(page.locator("#time-text")).to_contain_text("That moment cannot be shown: offset 999999999 is past the end")
    page.locator("#topics").get_by_role("link", name="orders").click()
    expect(page.locator(".explanation")).to_contain_text("topic orders was created")


def test_the_history_of_a_broker_has_the_newest_change_first(node: Node, show: Any) -> None:
    dialog = show(node, "/#broker/12").get_by_role("dialog")
    dialog.get_by_role("button", name="History").click()
    expect(dialog.locator(".changes li").first).to_contain_text("broker 12 is alive")
    fenced = dialog.locator(".changes li").nth(1)
    expect(fenced).to_contain_text("“<i>new</i> disk”")
    fenced.locator("a.when").click()
    expect(dialog.locator(".facts")).to_contain_text("fenced")
    expect(dialog.locator(".past-note")).to_contain_text("You are viewing the past")
    expect(dialog.locator(".freshness")).to_contain_text(re.compile(r"As of \d+ \w+, \d\d:"))


def test_what_the_loss_of_a_rack_or_a_broker_would_do(node: Node, show: Any) -> None:
    page = show(node)
    dialog = page.get_by_role("dialog")
    page.get_by_role("link", name=RACK).click()
    expect(dialog.locator(".headline")).to_have_text(f"Not safe to take rack {RACK} down")
    expect(dialog.locator(".explanation tbody tr")).to_contain_text(["orders:0"])
    page.keyboard.press("Escape")
    page.get_by_role("link", name="broker by broker").click()
    expect(dialog.locator("tbody tr")).to_contain_text(["not safe", "not safe"])
    dialog.get_by_role("link", name="Broker 12").click()
    dialog.get_by_role("button", name="What if it goes down?").click()
    expect(dialog.locator(".explanation")).to_contain_text("1 partition would be offline")


def test_a_directory_of_kafka_is_read_only_and_has_a_past(show: Any, tmp_path: Path) -> None:
    with tarfile.open(Path(__file__).parents[1] / "testdata" / "kafka-logs.tar.xz") as archive:
        for member in archive:
            if member.isfile() and member.name.startswith("./3.9.1-rich/") and (file := archive.extractfile(member)):
                (tmp_path / member.name).parent.mkdir(parents=True, exist_ok=True)
                (tmp_path / member.name).write_bytes(file.read())
    command = [sys.executable, "-m", "yakt", "open", str(tmp_path / "3.9.1-rich"), "--http", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            line = next(line for line in process.stdout or () if "serving: " in line)
            page = show(SimpleNamespace(port=int(line.rpartition(":")[2])))
            expect(page.locator("#served")).to_have_text(re.compile("^Read-only.*3.9.1-rich$"))
            expect(page.locator("#verdict .more")).to_contain_text("This is the end of the log")
            expect(page.locator("#quorum")).to_be_hidden()
            page.locator("#feed li").filter(has_text="broker 3 was fenced").first.locator("a.when").click()
            expect(page.get_by_role("link", name="Back to the end of the log")).to_be_visible()
            page.get_by_role("link", name="broker by broker").click()
            expect(page.locator(".headline")).to_have_text("Not every broker is safe to restart")
        finally:
            process.terminate()


@pytest.mark.before_release
def test_the_page_shows_the_changes_of_a_whole_week(show: Any, tmp_path: Path) -> None:
    configs = dev_configs(tmp_path, nodes=1, base_port=0)
    write_aged(configs, WEEK_HOURS)
    with run_nodes(list(configs), tmp_path) as nodes:
        page = show(nodes.all[0])
        expect(page.locator("#bars .of-brokers")).to_have_attribute("d", re.compile("^M"))
        page.locator("#feed li").filter(has_text="day-2").locator("a.when").click()
        expect(page.locator("#past")).to_contain_text("You are viewing the past")
        expect(page.locator("#feed li").first).to_contain_text("day-2")


def test_the_time_line_of_a_trimmed_log_by_mouse_and_by_time(show: Any, tmp_path: Path) -> None:
    with open_nodes(tmp_path, count=1, log={"segment_bytes": 1 << 20, "retention_bytes": 1 << 20}) as nodes:
        [node] = nodes.all
        node.lines("BROKER REGISTER 11 host=b11 port=9092 session=3600000 alive=true", "TOPIC CREATE early")
        for number in range(100):
            node.lines(f"CONFIG SET client-metrics/filler metrics={str(number % 10) * 30_000}")
        node.lines("CONFIG DELETE client-metrics/filler metrics", "SNAPSHOT CREATE wait=true timeout=60000")
        until(lambda: node.lines("STATUS")[0]["log_start"] > 0)
        node.lines("TOPIC CREATE late")
        page = show(node, "/?at=1")
        expect(page.locator("#time-text")).to_contain_text("That moment cannot be shown")
        page.get_by_role("link", name="Back to now").click()
        expect(page.locator("#time-text")).to_contain_text("This node knows only the changes since 20")
        page.get_by_role("slider").click(position={"x": 2, "y": 30})
        expect(page.locator("#topics tbody th")).to_have_text(["early"])
        page.get_by_label("Period of the timeline").select_option(label="5 minutes")
        page.get_by_label("Date and time to show").fill("2001-01-01T00:00:01")
        expect(page.locator("#time-text")).to_contain_text("the log no longer reaches back to 200")
        page.get_by_role("button", name="Now").click()
        expect(page.locator("#topics tbody th")).to_have_text(["early", "late"])
        page.locator("#topics").get_by_role("link", name="early").click()
        expect(page.locator(".explanation")).to_contain_text("raise retention_ms in [log]")


def test_the_needle_stands_at_the_chosen_time_of_a_quiet_period(show, tmp_path):
    with open_nodes(tmp_path, count=1) as nodes:
        [node] = nodes.all
        run(node, *BROKERS, ORDERS)

        def await_records(count):
            end = node.lines("STATUS")[0]["applied"] + count
            until(lambda: node.lines("STATUS")[0]["applied"] >= end)

        # While an observer fetches, the leader writes a record without a change twice a second.
        with serving("follow", str(node.config.kafka.listen), "--line", "127.0.0.1:0"):
            await_records(2)
            quiet_ms = node.lines("SUMMARY")[-1]["time"] + 100
            await_records(2)
            run(node, "TOPIC CREATE late")
        node.stop()

    with reading_timeline(node) as (reader, spans):
        time = datetime.fromtimestamp(quiet_ms / 1000, UTC).isoformat(timespec="milliseconds")
        page = show(reader, f"/?at={time.replace('+00:00', 'Z')}")
        expect(page.locator("#topics tbody th")).to_have_text(["orders"])
        place = bisect_left([span["time"] for span in spans], quiet_ms)
        expect(page.get_by_role("slider")).to_have_value(str(place + 1))


@pytest.mark.parametrize("time", ["2099-01-01T12:00:00Z", "2099-01-01T12:00:00"])
def test_a_time_in_the_future_is_not_taken_for_the_past(node, show, time):
    page = show(node, f"/?at={time}")
    expect(page.locator("#time-text")).to_contain_text("That moment is still to come: 1 Jan 2099")
    expect(page.locator("#past")).not_to_contain_text("You are viewing the past")
    expect(page.locator("#verdict .more")).to_contain_text("Active controller")
