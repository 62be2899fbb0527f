"""`--newer` goes back to the settings of the backup, except where brokers could then delete records."""

import random
from itertools import count
from pathlib import Path

import attrs
import pytest

from tests.ops.backup.snapshots import NAME, SNAPSHOT_ID, snapshot_bytes
from tests.ops.backup.states import NOW_MS, parse, resource_of, state
from yakt import cli
from yakt.errors import RefusedError, StorageError
from yakt.ids import Uuid
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata import acls, retention
from yakt.metadata import records as r
from yakt.metadata.broker_configs import conflicts
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.config_keys import check_rules
from yakt.metadata.rows import TOPIC_CONFIG
from yakt.ops.backup import kept_settings as deciding
from yakt.ops.backup.backup_file import Backup, read_backup
from yakt.ops.backup.kept_settings import BrokerFiles
from yakt.ops.backup.newer import merge
from yakt.ops.backup.restore_report import describe_merge

DAY, WEEK, YEAR = (str(days * 86_400_000) for days in (1, 7, 365))
TIERED = "remote.storage.enable=true"


def restored(backup, newer, files="", has_tiered_storage=False):
    image = merge(state(backup), state(newer), BrokerFiles(parse(files), has_tiered_storage)).image
    return {name: image.configs_set(*resource_of(name)) for name in {*backup, *newer}}


def report(backup, newer):
    return list(describe_merge(merge(backup, newer), Backup(Path("broker"), SNAPSHOT_ID, newer, "", ())))


@pytest.mark.parametrize(
    ("backup", "newer", "expected"),
    [
        (f"retention.ms={YEAR}", f"retention.ms={DAY}", f"retention.ms={YEAR}"),
        (f"retention.ms={DAY}", f"retention.ms={YEAR}", f"retention.ms={YEAR}"),
        ("retention.bytes=5 segment.ms=9", "retention.bytes=-1", "retention.bytes=-1 segment.ms=9"),
        # The brokers' files are unknown.
        ("", f"retention.ms={DAY}", f"retention.ms={DAY}"),
        (f"retention.ms={YEAR}", "", ""),
        ("retention.ms=-1", "", "retention.ms=-1"),
        ("", "cleanup.policy=compact", "cleanup.policy=compact"),
        # Each cleanup policy removes records that the other keeps.
        ("cleanup.policy=delete", "cleanup.policy=compact", "cleanup.policy=compact"),
        ("cleanup.policy=compact", "cleanup.policy=delete", "cleanup.policy=delete"),
        ("cleanup.policy=compact", "cleanup.policy=compact,delete", "cleanup.policy=compact"),
        # The policy that results decides which limits count.
        (
            "cleanup.policy=compact retention.ms=1",
            "cleanup.policy=delete retention.ms=9",
            "cleanup.policy=delete retention.ms=9",
        ),
        (
            "cleanup.policy=delete retention.ms=1 delete.retention.ms=1",
            "cleanup.policy=compact retention.ms=9 delete.retention.ms=9",
            "cleanup.policy=compact retention.ms=1 delete.retention.ms=9",
        ),
        (
            "min.compaction.lag.ms=1 max.compaction.lag.ms=5",
            "min.compaction.lag.ms=9",
            "min.compaction.lag.ms=9",
        ),
        # Tiering stays with its own settings, and still gets the longer retention back.
        (
            f"retention.ms={YEAR}",
            f"{TIERED} retention.ms={WEEK} local.retention.ms={DAY}",
            f"{TIERED} retention.ms={YEAR} local.retention.ms={DAY}",
        ),
        (
            f"retention.ms={YEAR}",
            f"{TIERED} remote.log.copy.disable=true retention.ms={DAY} local.retention.ms={DAY}",
            f"{TIERED} remote.log.copy.disable=true retention.ms={YEAR} local.retention.ms=-2",
        ),
        (
            "remote.storage.enable=false remote.log.delete.on.disable=true",
            TIERED,
            TIERED,
        ),
        (f"{TIERED} local.retention.ms={DAY}", f"{TIERED} local.retention.ms=1", f"{TIERED} local.retention.ms={DAY}"),
    ],
)
def test_a_topic_goes_back_to_the_backup_unless_that_could_delete_records(backup, newer, expected):
    assert restored({"t": backup}, {"t": newer}) == {"t": parse(expected)}


def test_a_shortened_retention_is_undone_if_the_inherited_one_is_known():
    shortened = {"t": f"retention.ms={DAY}"}
    assert restored({"t": ""}, shortened, "log.retention.hours=168") == {"t": {}}
    assert restored({"t": ""}, shortened, "log.retention.hours=1")["t"] == {"retention.ms": DAY}
    stored = {"broker/": f"log.retention.ms={WEEK}"}
    assert restored({"t": "", **stored}, {**shortened, **stored})["t"] == {}


def test_one_broker_that_would_keep_less_is_enough():
    stored = {"broker/": f"log.retention.ms={YEAR}", "broker/2": "log.retention.ms=1"}
    assert restored({"t": "", **stored}, {"t": f"retention.ms={DAY}", **stored})["t"] == {"retention.ms": DAY}


def test_a_stored_property_that_brokers_ignore_is_no_known_default():
    stored = {"broker/": "log.retention.hours=9999"}
    assert restored({"t": "", **stored}, {"t": f"retention.ms={DAY}", **stored})["t"] == {"retention.ms": DAY}


def test_a_later_topic_does_not_inherit_a_shorter_default():
    backup = {"broker/": f"log.retention.ms={DAY} log.local.retention.ms=5", "broker/1": f"log.retention.ms={WEEK}"}
    newer = {"broker/": f"log.retention.ms={YEAR}", "later": ""}
    assert restored(backup, newer) == {"broker/": {"log.retention.ms": YEAR}, "broker/1": {}, "later": {}}


def test_a_default_that_brokers_cannot_use_does_not_come_back():
    """With it, they would ignore the stored retention too."""
    stored = f"log.retention.ms={YEAR}"
    for unusable in ("log.cleaner.threads=0", f"log.local.retention.ms={YEAR}0"):
        assert restored({"broker/": f"{stored} {unusable}"}, {"broker/": stored}) == {"broker/": parse(stored)}


def test_a_restored_default_that_fits_no_broker_stays_the_newer_one():
    lag, most = "log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"
    newer = {"broker/": f"{lag}=1 {most}=5", "broker/1": f"{lag}=3"}
    merged = restored({"broker/": f"{lag}=9", "broker/1": f"{lag}=2"}, newer)
    assert merged == {name: parse(configs) for name, configs in newer.items()}


def test_a_topic_that_fits_only_an_unknown_default_is_left_alone():
    month = f"{TIERED} local.retention.ms={30 * int(DAY)}"
    assert restored({"t": month}, {"t": month}) == {"t": parse(month)}


def test_tiering_is_turned_on_again_only_where_brokers_are_known_to_accept_it():
    tiered = {"t": f"{TIERED} local.retention.ms=5"}
    assert restored(tiered, {"t": ""}, has_tiered_storage=True)["t"] == parse(tiered["t"])
    assert restored(tiered, {"t": "", "other": TIERED})["t"] == parse(tiered["t"])
    assert restored(tiered, {"t": ""})["t"] == {}
    assert restored(tiered, {})["t"] == {}, "a deleted topic that comes back"
    compacted = {"t": "cleanup.policy=compact"}
    assert restored(tiered, compacted, has_tiered_storage=True)["t"] == {"cleanup.policy": "compact"}


# --- Random pairs of states

LIMITS = ["-1", "10", "20", "30"]
VALUES = {
    "cleanup.policy": ["delete", "delete", "compact", "compact,delete"],
    "retention.ms": LIMITS,
    "retention.bytes": LIMITS,
    "delete.retention.ms": LIMITS[1:],
    "min.compaction.lag.ms": LIMITS[1:],
    "max.compaction.lag.ms": LIMITS[1:],
    "local.retention.ms": ["-2", *LIMITS],
    "local.retention.bytes": ["-2", *LIMITS],
    "remote.copy.lag.ms": ["0", "10", "20"],
    "remote.storage.enable": ["true", "true", "true", "false"],
    "remote.log.copy.disable": ["true", "false"],
}
DEFAULTS = ("broker/", "broker/1", "broker/2")


def random_configs(chance, *, of_broker):
    share = chance.choice([0, 0.2, 0.5])
    configs = {key: chance.choice(values) for key, values in VALUES.items() if chance.random() < share}
    return {BROKER_SYNONYMS[key]: configs[key] for key in configs if key in BROKER_SYNONYMS} if of_broker else configs


def effective(resources, files, topic, broker):
    stored = files | resources["broker/"] | resources[broker]
    inherited = {key: stored[name] for key, name in BROKER_SYNONYMS.items() if name in stored}
    return {"remote.storage.enable": "false"} | inherited | resources.get(topic, {})


def is_valid(resources, files, topics):
    try:
        for broker in DEFAULTS:
            check_rules("topic", {}, effective(resources, files, None, broker))
        for topic in topics:
            check_rules("topic", {}, effective(resources, files, topic, "broker/"), has_tiered_storage=True)
    except RefusedError:
        return False
    return not any(any(conflicts(files | resources["broker/"] | resources[broker])) for broker in DEFAULTS)


def random_state(chance, files, topics):
    while not is_valid(resources := {name: random_configs(chance, of_broker=True) for name in DEFAULTS}, files, ()):
        pass
    for topic in topics:
        while not is_valid(resources := resources | {topic: random_configs(chance, of_broker=False)}, files, [topic]):
            pass
    return resources


def all_losses(before, after, files, topics):
    return [
        (topic, broker, loss)
        for topic in topics
        for broker in DEFAULTS
        for loss in retention.losses(effective(before, files, topic, broker), effective(after, files, topic, broker))
    ]


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("seed", range(2))
def test_no_topic_loses_records_on_any_broker_and_the_result_is_valid(seed):
    chance = random.Random(seed)
    shared = ["a", "b", "c", "d", "e"]
    undone = 0
    for _ in range(60):
        files = chance.choice(
            [{}, {"log.retention.ms": "20"}, {"log.retention.ms": "30", "log.cleanup.policy": "delete"}]
        )
        backup = random_state(chance, files, [*shared, "deleted"])
        newer = random_state(chance, files, [*shared, "later"])
        if chance.random() < 0.5:
            same_defaults = newer | {name: backup[name] for name in DEFAULTS}
            newer = same_defaults if is_valid(same_defaults, files, [*shared, "later"]) else newer

        merged = restored(backup, newer, files, has_tiered_storage=True)
        assert all_losses(newer, merged, files, [*shared, "later"]) == [], (files, backup, newer)
        assert is_valid(merged, files, [*shared, "later", "deleted"]), (files, backup, newer, merged)
        for topic in shared:
            wanted = merged | {topic: backup[topic]}
            if not all_losses(newer, wanted, files, [topic]) and is_valid(wanted, files, [topic]):
                assert merged[topic] == backup[topic], "nothing is kept without a reason"
                undone += backup[topic] != newer[topic]
    assert undone > 10


# --- What the operator is told


def test_each_kept_setting_is_listed_with_both_values():
    backup = {"_schemas": "cleanup.policy=delete", "a": "", "b": "", "broker/": f"log.retention.ms={WEEK}"}
    tiered = f"{TIERED} local.retention.ms=5"
    newer = {"_schemas": "cleanup.policy=compact", "a": tiered, "b": "retention.bytes=1048576"}
    assert report(state(backup), state(newer | {"broker/": f"log.retention.ms={YEAR}"}))[2:-1] == [
        "- log.retention.ms of broker/: going back would mean 7 days instead of 365 days, so that brokers delete the "
        "records that are older than 7 days.",
        "- cleanup.policy of topic/_schemas: going back would mean delete instead of compact, so that brokers delete "
        "the records beyond the retention, even the last one of a key.",
        "- remote.storage.enable of topic/a: going back would mean off instead of on, so that brokers give up all "
        "records that are only in remote storage.",
        "- local.retention.ms of topic/a: 5 instead of the backup's default, to fit remote.storage.enable.",
        "- retention.bytes of topic/b: going back would mean an unknown value instead of 1 MiB, which may delete "
        "records.",
        "The defaults in the brokers' files are unknown, unless a node is restored whose configuration has them in "
        "broker_properties.",
    ]


def test_many_topics_make_a_short_report_and_few_comparisons(monkeypatch):
    calls = count()
    monkeypatch.setattr(deciding, "losses", lambda *values: (next(calls), retention.losses(*values))[1])
    backup = state({f"t{index}": "retention.ms=1" for index in range(3000)})
    newer = state({f"t{index}": f"retention.ms={2 + index % 120}" for index in range(3000)})
    lines = report(backup, newer)
    assert len(lines) == 105
    assert ", and 5 more: going back would mean 1 ms instead of 2 ms" in lines[2]
    assert lines[-3] == "- 500 more settings are kept."
    assert next(calls) <= 2 * 120


def test_the_access_that_comes_back_is_listed():
    ids = (Uuid(bytes([number]) * 16) for number in count(1))

    def acl(user, permission="ALLOW"):
        read, kind = acls.OPERATIONS["READ"], acls.PERMISSIONS[permission]
        return r.AccessControlEntryRecord(next(ids), acls.TOPIC_TYPE, "t", acls.PREFIXED, user, "*", read, kind)

    def user(name, key=b"k"):
        return r.UserScramCredentialRecord(name, 2, b"salt", key, b"server", 4096)

    def token(name, left_ms):
        return r.DelegationTokenRecord("User:o", "User:o", (), 0, NOW_MS + 99, NOW_MS + left_ms, name)

    backup = state(
        {},
        *(acl("User:left\x1b"), acl("User:added-again")),
        *(user("left"), user("leaked"), user("same")),
        *(token("revoked", 50), token("shortened", 50), token("expired", -1), token("renewed", 50)),
    )
    newer = state(
        {},
        *(acl("User:added-again"), acl("User:later"), acl("User:banned", "DENY")),
        *(user("leaked", b"other"), user("same")),
        *(token("shortened", 1), token("renewed", 60)),
    )
    *lines, later_grants = report(backup, newer)[1:]
    assert later_grants.endswith("are removed: ALLOW READ on the prefix topic/t for User:later")
    assert [line.partition(": ")[2] for line in lines] == [
        r"ALLOW READ on the prefix topic/t for User:left\u001b",
        "DENY READ on the prefix topic/t for User:banned",
        "left (SCRAM-SHA-512)",
        "leaked (SCRAM-SHA-512)",
        "revoked of User:o, shortened of User:o",
    ]


def test_a_restore_that_undoes_the_brokers_move_to_acls_says_that_they_would_exit():
    grant = (acls.LITERAL, "User:all-brokers", "*", acls.OPERATIONS["CLUSTER_ACTION"], acls.ALLOW)
    newer = state({}, r.AccessControlEntryRecord(Uuid(b"a" * 16), acls.CLUSTER_TYPE, acls.CLUSTER_NAME, *grant))
    assert "log in as User:all-brokers, make that a super user" in report(state({}), newer)[-1]


@pytest.fixture(params=["--config", "--kafka"])
def command(request, tmp_path):
    """The words of a restore without --newer, the file for --newer, and the directory that is restored."""
    files = {"backup": {"raised": "retention.ms=1", "shortened": ""}, "newer": {"raised": "retention.ms=9"}}
    files["newer"]["shortened"] = "retention.ms=5"
    for name, resources in files.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / f"{NAME}.checkpoint").write_bytes(snapshot_bytes(state(resources)))
    backup, newer = (str(tmp_path / name / f"{NAME}.checkpoint") for name in files)
    if request.param == "--kafka":
        target = directory = tmp_path / "kafka"
        directory.mkdir()
        (directory / "meta.properties").write_text("version=1\ncluster.id=c\nnode.id=7\n")
    else:
        [config] = dev_configs(tmp_path, nodes=1, base_port=0)
        controller = attrs.evolve(config.controller, broker_properties=("log.retention.hours=168",))
        target, directory = tmp_path / "node.toml", config.node.data
        target.write_text(format_config(attrs.evolve(config, controller=controller)))
    again = ["--again", "0"] if request.param == "--kafka" else []
    return ["snapshot", "restore", backup, request.param, str(target), *again], newer, directory


def test_only_a_node_knows_the_brokers_files(command):
    words, newer, directory = command
    assert cli.main([*words, "--newer", newer]) == 0
    image = read_backup(directory).image
    assert image.config(TOPIC_CONFIG, "raised", "retention.ms") == "9"
    assert image.config(TOPIC_CONFIG, "shortened", "retention.ms") == ("5" if "--kafka" in words else None)


def test_the_operator_is_told_before_anything_is_written(command, monkeypatch, capsys):
    def fail(*_):
        raise StorageError("the disk is full")

    words, newer, _ = command
    monkeypatch.setattr("yakt.ops.backup.restore.write_directory", fail)
    monkeypatch.setattr("yakt.ops.backup.for_kafka.restore_for_kafka", fail)
    assert cli.main([*words, "--backup-alone"]) == 1
    said = capsys.readouterr().err
    assert "this restore cannot compare the settings" in said
    assert "stop all brokers before you start a restored controller" in said

    assert cli.main([*words, "--newer", newer]) == 1
    said = capsys.readouterr()
    assert "retention.ms of topic/raised: going back would mean 1 ms instead of 9 ms" in said.out
    assert "cannot compare" not in said.err


def test_the_warnings_stand_before_the_step_that_starts_a_controller(command, capsys):
    assert cli.main([*command[0], "--backup-alone"]) == 0
    before, _, after = capsys.readouterr().out.partition("\n- Start ")
    assert after
    assert "delete the data of topics" in before
    assert "Never start" in before
