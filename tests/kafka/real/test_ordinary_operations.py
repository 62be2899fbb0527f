"""A cluster without settings keeps its records and takes writes, whatever Kafka's Admin client does to it."""

import faulthandler

import pytest

from tests.kafka.lab.admin_and_producers import WritesStoppedError
from tests.kafka.lab.ordinary_operations import run_history
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.support.releases import check_out

pytestmark = [pytest.mark.processes, pytest.mark.slow]

SHORT = {"seed": 1, "rounds": 1, "version": NEWEST}
LONG = {"rounds": 3, "has_crashes": True}
HISTORIES = [
    pytest.param(SHORT, id="short", marks=BEFORE_RELEASE),
    pytest.param({**LONG, "seed": 2, "version": NEWEST}, id="newest", marks=BEFORE_RELEASE),
    pytest.param({**LONG, "seed": 3, "version": OLDEST}, id="oldest", marks=BEFORE_RELEASE),
    pytest.param(
        {**LONG, "seed": 4, "version": OLDEST, "restarted_version": NEWEST}, id="upgraded", marks=BEFORE_RELEASE
    ),
]


@pytest.mark.parametrize("history", HISTORIES)
def test_no_operation_stops_writes_and_a_lost_disk_loses_no_record(kafka_tools, tmp_path, history):
    faulthandler.cancel_dump_traceback_later()  # A long history takes minutes, and each of its waits has a limit.
    outcome = run_history(tmp_path, kafka_tools, **history)
    print(outcome)

    # A cluster that refused everything would keep the promise too.
    assert outcome.done.keys() >= {"create", "add partitions", "move", "grow", "shrink", "replace", "cancel"}
    assert outcome.throttled_copies >= history["rounds"]
    assert ("metadata.version" in outcome.raised_features) == ("restarted_version" in history)


@BEFORE_RELEASE
def test_a_history_of_moves_finds_that_0_16_0_stops_writes_during_a_copy(kafka_tools, tmp_path, tmp_path_factory):
    released = check_out("282c3a05", tmp_path_factory.mktemp("release"))
    with pytest.raises(WritesStoppedError):
        run_history(tmp_path, kafka_tools, **SHORT, kinds={"move", "grow"}, sources=released)
