"""Times and names as YAKt and Kafka print them can be typed back."""

import time

import pytest

from tests.controller.cluster import Cluster
from yakt.console import tables
from yakt.errors import RefusedError
from yakt.ids import format_uuid
from yakt.line import grammar
from yakt.line.arguments import OffsetOrTime
from yakt.metadata.moments import Time
from yakt.metadata.queries import ShowTopic
from yakt.queries.answer import answer

TIME_MS = 1_795_473_065_762


def parse(line):
    return grammar.parse(line.encode()).request


@pytest.mark.parametrize(
    "written",
    [
        "1795473065762",
        '"2026-11-23 22:31:05,762"',
        '"[2026-11-23 22:31:05,762]"',
        '"2026-11-23 22:31:05.762 UTC"',
        '"2026-11-23 23:31:05,762 +0100"',
        '"2026-11-23T23:31:05.762 01:00"',
        "2026-11-23T22:31:05.762000Z",
    ],
)
def test_a_time_that_was_printed_is_no_offset_and_no_error(written):
    assert parse(f"SUMMARY at={written}").options.at_offset == Time(TIME_MS)
    assert parse(f"DIFF {written} 5").command.start == Time(TIME_MS)


def test_the_offsets_after_a_restore_are_no_times():
    assert parse("SUMMARY at=1795473065").options.at_offset == 1_795_473_065


@pytest.mark.parametrize("zone", ["UTC0", "EST5", "IST-5:30"])
def test_a_time_that_the_shell_shows_means_the_same_when_it_is_typed(zone):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", zone)
        time.tzset()
        shown = tables.local_time(TIME_MS)
    time.tzset()
    assert OffsetOrTime().read(shown) == Time(TIME_MS)


@pytest.mark.parametrize("command", ["HISTORY", "BLAME", "EXPLAIN"])
def test_reads_take_kafkas_name_of_a_partition(command):
    assert parse(f"{command} my-orders-10").command == parse(f"{command} my-orders:10").command


@pytest.mark.parametrize(
    ("line", "form"),
    [("PARTITION DELETE orders-0", "orders:0"), ("HISTORY orders", "topic/orders"), ("BLAME 11", "broker/11")],
)
def test_another_form_of_a_name_is_told_the_right_one(line, form):
    assert f"as in {form}" in parse(line).message


def test_the_id_of_a_topic_is_told_its_name():
    cluster = Cluster()
    cluster.broker(11)
    topic_id = format_uuid(cluster.topic("orders", [11]))
    with pytest.raises(RefusedError, match="is a topic id") as refused:
        answer(cluster.image, ShowTopic(topic_id))
    assert refused.value.details["near"] == ["orders"]
