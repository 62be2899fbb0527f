"""Plan files: their text, what is refused, and the lock."""

import errno
import fcntl
import json
import os
from contextlib import closing

import pytest

from tests.ops.syncs import link_elsewhere, record_syncs
from yakt.ops.reassign import plan_file
from yakt.ops.reassign.model import Entry, Plan
from yakt.ops.reassign.plan_file import LockedPlan, PlanFileError, create, read_entries
from yakt.ops.reassign.plan_format import ListRecord, RateRecord, Throttles

ID = "aLa8_GhYTwO4-k6ugNhU5g"
PLAN = Plan([Entry("logs", 1, (13, 11), (13, 14), ID), Entry("b", 0, (11,), (14,))], (14,), "cluster")
TEXT = f"""\
{{"version": 1, "cluster": "cluster", "drain": [14], "partitions": [
{{"topic": "logs", "partition": 1, "replicas": [13, 11], "was": [13, 14], "topic_id": "{ID}"}},
{{"topic": "b", "partition": 0, "replicas": [11], "was": [14]}}
]}}
"""
THROTTLES = Throttles((RateRecord(11, (1000,), "777", None),), (ListRecord("logs", 1, (13, 14), (11,)),))
THROTTLES_TEXT = """"throttles": {"rates": [
{"broker": 11, "ours": [1000], "leader_was": "777", "follower_was": null}
], "lists": [
{"topic": "logs", "partition": 1, "leader": [13, 14], "follower": [11]}
]}, """


@pytest.fixture
def path(tmp_path):
    create(tmp_path / "plan.json", PLAN, overwrite=False)
    return tmp_path / "plan.json"


def test_a_plan_has_one_partition_on_each_line(path):
    assert (path.read_text(), read_entries(path), list(path.parent.iterdir())) == (TEXT, PLAN.entries, [path])


def test_an_empty_plan_is_valid(path):
    create(path, Plan([]), overwrite=True)
    assert read_entries(path) == []


def test_throttles_are_added_to_the_text_and_removed_without_a_trace(path):
    path.chmod(0o640)
    with closing(LockedPlan(path)) as file:
        file.record(THROTTLES)
    assert path.read_text() == TEXT.replace('"partitions"', THROTTLES_TEXT + '"partitions"')
    with closing(LockedPlan(path)) as file:
        assert (file.plan, file.throttles) == (PLAN, THROTTLES)
        file.record(Throttles())
    assert (path.read_text(), path.stat().st_mode & 0o777) == (TEXT, 0o640)


def test_a_record_is_synced_before_the_rename_and_the_directory_after_it(path, monkeypatch):
    seen = []
    monkeypatch.setattr(plan_file, "sync_file", lambda fd: seen.append((os.fstat(fd).st_size, path.stat().st_size)))
    monkeypatch.setattr(plan_file, "sync_path", lambda directory: seen.append((directory, path.stat().st_size)))
    with closing(LockedPlan(path)) as file:
        file.record(THROTTLES)
    size = len(TEXT + THROTTLES_TEXT)
    assert seen == [(size, len(TEXT)), (path.parent, size)]


def test_an_existing_file_is_replaced_only_on_request_and_never_while_it_is_needed(path):
    with pytest.raises(PlanFileError, match="already exists"):
        create(path, Plan([]), overwrite=False)
    with closing(LockedPlan(path)) as file:
        with pytest.raises(PlanFileError, match="in use by another"):
            create(path, Plan([]), overwrite=True)
        file.record(THROTTLES)
    for text in (path.read_text(), path.read_text()[:-20]):
        path.write_text(text)
        with pytest.raises(PlanFileError, match="records throttles"):
            create(path, Plan([]), overwrite=True)
        assert path.read_text() == text


def test_the_lock_outlasts_a_replacement_and_covers_symbolic_links(path):
    link = path.with_name("link.json")
    link.symlink_to(path)
    with closing(LockedPlan(link)) as file:
        file.record(THROTTLES)
        for name in (path, link):
            with pytest.raises(PlanFileError, match="in use by another"):
                LockedPlan(name)
    assert link.is_symlink()
    LockedPlan(path).close()


def test_a_lock_on_a_file_that_was_replaced_meanwhile_does_not_count(path, monkeypatch):
    flock = fcntl.flock
    with closing(LockedPlan(path)) as first:

        def replace_and_lock(*arguments):
            monkeypatch.undo()
            first.record(THROTTLES)
            flock(*arguments)

        monkeypatch.setattr(fcntl, "flock", replace_and_lock)
        with pytest.raises(PlanFileError, match="in use by another"):
            LockedPlan(path)


def test_the_temporary_file_of_a_killed_executor_is_removed(path):
    path.with_name(".plan.json.tmp").write_text("{")
    with closing(LockedPlan(path)) as file:
        file.record(THROTTLES)
    assert list(path.parent.iterdir()) == [path]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
def test_files_from_windows_are_read(path, encoding):
    path.write_bytes(TEXT.replace("\n", "\r\n").encode(encoding))
    assert read_entries(path) == PLAN.entries


def with_row(**changes):
    return json.dumps({"partitions": [{"topic": "logs", "partition": 0, "replicas": [1, 2]} | changes]})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "the file is empty"),
        (TEXT[:-30], "line 3: Input data was truncated"),
        (TEXT.replace("}\n]", "},\n]"), "line 4: .*trailing comma"),
        ("Proposed partition reassignment configuration\n" + TEXT, "keep only the one line of JSON"),
        ('{"version": 1, "topics": [{"topic": "logs"}]}', "missing required field `partitions`"),
        ("// drain 14\n" + TEXT, "line 1: .*invalid character .* at '// drain 14"),
        ("[]", "Expected `object`, got `array`"),
        pytest.param('{"x": ' + "[" * 5_000_000, "nested too deeply", id="deeper than any stack"),
        (TEXT.replace('"version": 1', '"version": 2'), "only version 1"),
        (TEXT.replace('"b", "partition": 0', '"logs", "partition": 1'), "logs:1 is listed twice"),
        (TEXT.replace('"drain"', '"throttles": {"later": 1}, "drain"'), "unknown field `later`"),
        (with_row(replicas=[]), 'one or more different brokers as "replicas"'),
        (with_row(replicas=[1, 1]), 'one or more different brokers as "replicas"'),
        (with_row(was=[2, 2]), 'one or more different brokers as "was"'),
        (with_row(replicas=["1"]), r"got `str` - at `\$.partitions\[0\].replicas\[0\]`"),
        (with_row(partition=-1), ">= 0"),
        (with_row(replicas=[2**31]), "<= 2147483647"),
        (with_row(topic="a\x1bb"), r"Topic name is invalid: 'a\\u001bb'"),
        (with_row(topic_id="x"), "not an id of 22 characters"),
        (with_row(log_dirs=["any"]), 'has 2 "replicas", but 1 "log_dirs"'),
    ],
    ids=lambda value: value[:30],
)
def test_a_broken_file_is_refused_with_its_fault(path, text, message):
    path.write_text(text)
    for read in (read_entries, LockedPlan):
        with pytest.raises(PlanFileError, match=f"plan.json is not in the JSON format .*{message}"):
            read(path)


def test_what_is_not_a_file_is_refused(path):
    with pytest.raises(PlanFileError, match="cannot be read: No such file"):
        LockedPlan(path.with_name("missing.json"))
    os.mkfifo(pipe := path.with_name("pipe"))
    for other in (path.parent, pipe):
        with pytest.raises(PlanFileError, match="not a regular file"):
            LockedPlan(other)


def test_every_write_syncs_the_whole_text_and_the_directory_that_really_holds_it(tmp_path, monkeypatch):
    link, synced = link_elsewhere(tmp_path), record_syncs(monkeypatch)
    create(link, PLAN, overwrite=False)
    create(link, PLAN, overwrite=True)
    with closing(LockedPlan(link)) as file:
        file.record(THROTTLES)
    assert synced == [len(TEXT), ["target"]] * 2 + [len(TEXT + THROTTLES_TEXT), ["target"]]


def test_a_failed_sync_leaves_the_old_text_and_its_lock(path, monkeypatch):
    def fail(_descriptor):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(plan_file, "sync_file", fail)
    with closing(LockedPlan(path)) as file:
        with pytest.raises(PlanFileError, match="No space left"):
            file.record(THROTTLES)
        with pytest.raises(PlanFileError, match="is in use"):
            LockedPlan(path)
        assert (bool(file.throttles), path.read_text(), [*path.parent.iterdir()]) == (False, TEXT, [path])


def test_a_file_that_needs_several_reads_is_read_whole(path):
    path.write_text(TEXT.replace("[", "[" + " " * (1 << 24), 1))
    assert read_entries(path) == PLAN.entries
