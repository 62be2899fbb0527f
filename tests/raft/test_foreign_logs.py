"""Which logs a node remembers as foreign, and for how long."""

from itertools import permutations

import pytest

from yakt.ids import ZERO_UUID, OffsetAndEpoch, ReplicaKey
from yakt.raft.foreign_logs import REPORTS_MAX, ForeignLog, ForeignLogs, ForeignLogsReport

BROKER = ReplicaKey(11, b"d" * 16)
UNNAMED = ReplicaKey(11, ZERO_UUID)
END = OffsetAndEpoch(2, 100)
SHORTER = OffsetAndEpoch(2, 90)
ENTRY = ForeignLog(BROKER, END, 50)


def memory(*entries, registered_at=None):
    logs = ForeignLogs(lambda _: registered_at, lambda: None, size_max=2)
    logs.add(entries)
    return logs


@pytest.mark.parametrize(
    ("broker", "found_at", "registered_at", "refused"),
    [
        pytest.param(BROKER, 50, 49, [END, SHORTER], id="registered in the old copy"),
        pytest.param(BROKER, 50, 50, [], id="registered again"),
        pytest.param(UNNAMED, 50, None, [END, SHORTER], id="no directory id"),
        pytest.param(UNNAMED, 50, 49, [END], id="no directory id, and a healthy broker may have the id"),
        pytest.param(BROKER, None, None, [END, SHORTER], id="from 0.9.0"),
        pytest.param(BROKER, None, 49, [END], id="from 0.9.0, and perhaps registered again"),
        pytest.param(BROKER, None, 100, [], id="from 0.9.0, and registered again"),
    ],
)
def test_an_entry_refuses_only_what_can_be_the_same_log(broker, found_at, registered_at, refused):
    logs = memory(ForeignLog(broker, END, found_at), registered_at=registered_at)
    ends = [END, SHORTER, OffsetAndEpoch(2, 101), OffsetAndEpoch(3, 100), OffsetAndEpoch(0, 0)]
    assert [end for end in ends if logs.recognizes(broker, end)] == refused
    assert not logs.recognizes(ReplicaKey(11, b"e" * 16), END)


def test_a_report_counts_once_the_log_has_the_senders_epoch_and_again_after_a_snapshot():
    logs = memory()
    logs.on_report(2, ForeignLogsReport(3, 77, (ENTRY,)))
    for marks in ({2: 77}, {3: 78}):
        logs.merge_reports(marks)
        assert not logs.entries()
    for _ in range(2):
        logs.merge_reports({3: 77, 4: 5})
        assert logs.entries() == (ENTRY,)
        logs.on_log_replaced()
        assert not logs.entries()


def test_all_nodes_keep_the_same_entries_in_any_order():
    latest = {ForeignLog(BROKER, SHORTER, 60), ForeignLog(UNNAMED, END, 55)}
    for order in permutations([*latest, ENTRY, ForeignLog(ReplicaKey(12, ZERO_UUID), END, None)]):
        logs = memory()
        for entry in order:
            logs.add([entry])
        assert set(logs.entries()) == latest


def test_entries_that_could_not_be_stored_are_ignored():
    assert not memory(ForeignLog(BROKER, END, -2), ForeignLog(BROKER, OffsetAndEpoch(-1, 5), 1)).entries()


def test_an_epoch_without_a_mark_proves_no_shared_history():
    logs = memory()
    logs.on_report(2, ForeignLogsReport(3, 0, (ENTRY,)))
    logs.merge_reports({3: 0})
    assert not logs.entries()


def test_only_so_many_reports_are_kept():
    logs = memory()
    logs.on_report(0, ForeignLogsReport(3, 77, (ENTRY,)))
    for sender in range(1, REPORTS_MAX + 1):
        logs.on_report(sender, ForeignLogsReport(3, 77, ()))
    logs.merge_reports({3: 77})
    assert not logs.entries()


@pytest.mark.parametrize("shown", [END, OffsetAndEpoch(3, 200)], ids=["the same log", "another"])
def test_a_broker_is_suspected_again_when_a_foreign_log_returns(shown):
    logs = memory(ENTRY)
    logs.on_fitting_fetch(BROKER)
    assert not logs.suspects(11)
    logs.on_refused(BROKER, shown, 60)
    assert logs.suspects(11)


@pytest.fixture
def unregistered():
    """The memory after a reported broker has registered again, at offset 70, and was unregistered."""
    registrations = {}
    logs = ForeignLogs(registrations.get, lambda: None, size_max=2)
    logs.on_report(2, ForeignLogsReport(3, 77, (ENTRY,)))
    logs.merge_reports({3: 77})
    registrations[11] = 70
    logs.remove_ended()
    registrations.clear()
    return logs


def test_an_ended_entry_stays_so_but_the_broker_can_get_a_new_one(unregistered):
    unregistered.add([ENTRY])
    assert not unregistered.entries()
    unregistered.on_refused(BROKER, END, 71)
    assert unregistered.recognizes(BROKER, END)


def test_a_snapshot_revives_no_ended_entry_and_leaves_no_offset_of_the_former_log(unregistered):
    unregistered.on_log_replaced()
    unregistered.merge_reports({3: 77})
    assert not unregistered.entries()
    unregistered.on_refused(BROKER, END, 60)
    assert unregistered.recognizes(BROKER, END)
