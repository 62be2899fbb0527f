"""A run names each loss of records, refuses only the probable slips, and lets deliberate edits through."""

import attrs
import pytest

from tests.ops.apply.mocks import append, change, dry_run, install, refused, replace
from tests.support.init_directories import CLUSTER, edit, init, yakt
from yakt.client.replies import Reply, ReplyRow
from yakt.ops.apply import cluster
from yakt.ops.apply.facts import Directory, Found, StoredDefaults
from yakt.ops.apply.ports import NotYetError
from yakt.ops.apply.wanted import goal_of
from yakt.ops.directory.reading import read

YEAR = "log.retention.hours=8760"
NINETY_DAYS = {"log.retention.ms": "7776000000"}


@pytest.fixture
def edited(hosts, nodes):
    """A function that gives the hosts these lines, and then replaces them in the directory."""

    def edit_brokers(old, new):
        append(f"{old}\n# end")
        install(hosts)
        replace(f"{old}\n# end", new)

    return edit_brokers


def without_partitions(hosts, broker):
    found = hosts.inspect.return_value[0][broker]
    disks = {path: attrs.evolve(disk, has_partitions=False) for path, disk in found.directories.items()}
    change(hosts, broker, directories=disks)


SLIPS = [
    ("", "log.retention.ms=168", "log.retention.ms", "168 ms instead of 7 days"),
    (YEAR, "", "log.retention.hours", "7 days instead of 365 days"),
    (YEAR, "log.retention.minutes=59", "log.retention.minutes", "59 minutes instead of 365 days"),
    (YEAR, "log.retention.hour=8760", "log.retention.hours", "The file has log.retention.hour, which Kafka ignores"),
    (YEAR, f"#{YEAR}", "log.retention.hours", "has vanished"),
    (YEAR, f"\xc2\xa0{YEAR}", "log.retention.hours", "7 days instead of 365 days"),
    (YEAR, f"my/path=C:\\\n{YEAR}", "log.retention.hours", "7 days instead of 365 days"),
    (YEAR, "retention.ms=31536000000", "log.retention.hours", "has vanished"),
    ("log.retention.hours=24\nlog.retention.ms=-1", "log.retention.hours=24", "log.retention.hours", "of no limit"),
    ("log.retention.minutes=30", "log.retention.ms=20", "log.retention.ms", "20 ms instead of 30 minutes"),
    ("", "log.retention.bytes=100", "log.retention.bytes", "100 bytes instead of no limit"),
    ("", "log.cleanup.policy=compact", "log.cleanup.policy", "compact instead of delete"),
    ("", "log.cleanup.policy=delete,compact", "log.cleanup.policy", "only each key's last record"),
    ("log.cleanup.policy=compact", "", "log.cleanup.policy", "delete instead of compact"),
    ("", "offsets.retention.minutes=30", "offsets.retention.minutes", "30 minutes instead of 7 days"),
    ("", "log.cleaner.delete.retention.ms=24", "log.cleaner.delete.retention.ms", "24 ms instead of 1 day"),
    ("log.cleaner.min.compaction.lag.ms=3600000", "", "log.cleaner.min.compaction.lag.ms", "0 ms instead of 1 hour"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new", "setting", "words"), SLIPS)
def test_a_slip_changes_no_server_until_its_setting_is_accepted(hosts, edited, old, new, setting, words):
    edited(old, new)
    said = refused("--accept super_users")
    assert words in said
    assert said.count(f"give --accept {setting} ") == 1  # One refusal names all three brokers.
    assert not hosts.prepare.called
    assert f"n1, b2, b3: {setting}: " in dry_run(f"--accept {setting}")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("log.retention.hours=720", "log.retention.hours=168", "7 days instead of 30 days"),
        (YEAR, "log.retention.ms=3600000", "1 hour instead of 365 days"),
        (YEAR, f"{YEAR}\nlog.retention.ms=86400000", "1 day instead of 365 days"),
        ("log.retention.minutes=30", "log.retention.minutes=10", "10 minutes instead of 30 minutes"),
        ("", "log.retention.bytes=1048576", "1 MiB instead of no limit"),
        ("log.cleaner.min.compaction.lag.ms=9000", "log.cleaner.min.compaction.lag.ms=0", "0 ms instead of 9 seconds"),
        (YEAR, "log.retention.ms=${file:/etc/secret:ms}", "an unknown value instead of 365 days"),
    ],
)
def test_a_deliberate_edit_is_named_with_both_values_and_is_not_refused(edited, old, new, words):
    edited(old, new)
    said = dry_run()
    assert (words in said, "secret" in said) == (True, False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("log.retention.hours=24", ""),
        ("log.retention.hours=168", ""),
        (YEAR, "log.retention.ms=-1"),
        (YEAR, "log.retention.ms=31536000000"),
        ("log.retention.ms=-1\nlog.retention.hours=24", "log.retention.ms=-1"),
        ("log.cleanup.policy=compact,delete", "log.cleanup.policy=delete"),
        ("log.retention.ms=168", "log.retention.ms=168\nnum.io.threads=9"),
        ("log.retention.ms=${env:A}", "log.retention.ms=${env:A}\nnum.io.threads=9"),
        ("", "log.local.retention.ms=1"),
    ],
)
def test_an_edit_that_loses_nothing_is_not_called_a_loss(edited, old, new):
    edited(old, new)
    assert "instead of" not in dry_run()


@pytest.mark.slow
def test_a_broker_without_partitions_loses_nothing(goal, hosts, edited):
    edited("", "log.retention.ms=168")
    without_partitions(hosts, goal.brokers[0])
    assert "yakt: b2, b3: log.retention.ms" in refused()
    for broker in goal.brokers:
        without_partitions(hosts, broker)
    assert "instead of" not in dry_run()


@pytest.mark.slow
def test_a_broker_on_a_new_host_is_compared_with_its_old_file_although_its_disk_is_empty(goal, hosts, edited):
    edited(YEAR, YEAR)
    install(hosts)
    edit("admin/init.toml", "13@b3", "13@b5")
    init("--update")
    edit("b5/server.properties", YEAR, "")
    *_, moved = goal_of(read(CLUSTER.absolute())).brokers
    hosts.inspect.return_value[0][moved] = Found(directories={"/var/lib/kafka/data/broker13": Directory()})
    assert "b5: log.retention.hours: 7 days instead of 365 days" in refused("--empty-disk b5")


@pytest.mark.slow
def test_a_slip_that_was_copied_to_the_hosts_by_hand_is_refused_while_no_broker_has_read_it(goal, hosts, nodes):
    append("log.retention.ms=168", "b2/server.properties")
    install(hosts)
    change(hosts, goal.brokers[1], is_stale=True)  # as after an upgrade of Kafka
    assert "instead of" not in dry_run()
    change(hosts, goal.brokers[1], has_unread_settings=True)
    assert "b2: log.retention.ms: 168 ms instead of 7 days" in refused()
    for broker in goal.brokers:
        change(hosts, broker, is_stale=True, has_unread_settings=True)
    assert "b2: log.retention.ms: 168 ms instead of an unknown value" in refused()


@pytest.mark.slow
def test_a_touched_file_with_the_short_retention_of_the_other_brokers_is_not_refused(goal, hosts, nodes):
    append("log.retention.minutes=30")
    install(hosts)
    change(hosts, goal.brokers[1], is_stale=True, has_unread_settings=True)
    assert "instead of" not in dry_run()


@pytest.mark.slow
def test_a_new_broker_is_compared_with_the_others(hosts, nodes):
    replace("User:CN=admin;", "")  # No lockout that all brokers have already is held against the new one.
    install(hosts)
    init("--add-brokers b4")
    *_, new = goal_of(read(CLUSTER.absolute())).brokers
    hosts.inspect.return_value[0][new] = Found(directories={"/var/lib/kafka/data/broker14": Directory()})
    append("log.retention.ms=168", "b4/server.properties")
    assert "b4: the new broker keeps less than another one, by log.retention.ms: 168 ms instead of 7 days" in dry_run()
    edit("b4/server.properties", "\nauthorizer", "\n#authorizer")
    assert "b4: the broker would run without its authorizer" in refused()


@pytest.mark.slow
def test_discarding_a_hosts_longer_retention_needs_more_than_overwrite(goal, hosts, edited):
    edited(YEAR, "")
    (CLUSTER / "admin/.applied").unlink()
    assert "has vanished" in refused("--overwrite n1,b2,b3")


@pytest.mark.slow
def test_a_slip_that_a_stored_default_overrides_gets_only_a_warning(nodes, edited):
    edited("", "log.retention.ms=168")
    nodes.stored_defaults.return_value = StoredDefaults({}, {12: NINETY_DAYS})
    assert "yakt: n1, b3: log.retention.ms" in refused()
    nodes.stored_defaults.return_value = StoredDefaults(NINETY_DAYS)
    assert "warning: n1, b2, b3: log.retention.ms: 168 ms instead of 7 days, but a stored default" in dry_run()


@pytest.mark.slow
def test_unknown_stored_defaults_excuse_no_slip(nodes, edited):
    edited("", "log.retention.ms=168")
    nodes.stored_defaults.side_effect = NotYetError("forbidden")
    assert "unless a stored default overrides the file" in refused()


def test_a_stored_default_that_brokers_skip_overrides_nothing():
    stored = {"log.retention.ms": "60d", "offsets.retention.minutes": 9, "log.retention.bytes": 5}
    reply = Reply({}, [ReplyRow("config", {"key": key, "value": value}) for key, value in stored.items()])
    assert cluster._applied_configs(reply, is_for_all=True) == {"log.retention.bytes": "5"}


@pytest.mark.slow
def test_a_longer_retention_without_effect_gets_a_warning_until_its_advice_is_followed(hosts, nodes, edited):
    stored = {"": NINETY_DAYS, 12: {"log.retention.ms": "-1"}}
    nodes.stored_defaults.side_effect = lambda ids: StoredDefaults(stored[""], {id: stored.get(id, {}) for id in ids})
    edited("", YEAR)
    warning = "warning: n1, b3: log.retention.hours has no effect, because the stored default of broker/ sets 90 days"
    assert warning in dry_run()

    install(hosts)
    said = dry_run(status=0)
    assert warning in said
    stored[""] = dict([said.partition("`yakt config set broker/ ")[2].partition("`")[0].split("=")])
    assert "warning" not in dry_run(status=0)


@pytest.mark.slow
def test_a_shorter_history_of_the_metadata_is_named(nodes):
    append("[log]\nretention_ms = 60000", "*/node.toml")
    assert "n1, n2, n3: retention_ms in [log]: 1 minute instead of 7 days" in dry_run()


@pytest.mark.parametrize("setting", ["retention", "log.retention.ms=168", ""])
def test_accept_takes_only_the_names_of_its_settings(setting):
    with pytest.raises(SystemExit, match="2"):
        yakt(f"apply cluster --accept '{setting}'")
