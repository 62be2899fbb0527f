"""Losses and ineffective edits that no single line of a broker's file shows."""

import re
from pathlib import Path

import pytest

from tests.ops.apply.mocks import append, change, dry_run, install, put_on_host, refused, replace
from tests.support.init_directories import CLUSTER
from yakt.ops.apply.checks import providers
from yakt.ops.apply.facts import StoredDefaults
from yakt.ops.apply.report import describe_file
from yakt.ops.apply.setups import setup_of
from yakt.ops.directory.installation import BROKER
from yakt.ops.directory.own_files import named_paths

YEAR = {"log.retention.ms": "31536000000"}
FETCHERS = {"num.replica.fetchers": "2"}
PROVIDER = "config.providers=p\nconfig.providers.p.class=org.apache.kafka.common.config.provider.{}ConfigProvider\n"


def advised_line(said):
    return re.search(r"write (\S+=\d+)", said)[1]


def provide(value):
    for path in CLUSTER.glob("*/server.properties"):
        path.with_name("values").write_text(f"ms={value}\npassword=hunter2\n")


def restart_all(goal, hosts, **changes):
    for broker in goal.brokers:
        change(hosts, broker, is_stale=True, **changes)


@pytest.mark.slow
@pytest.mark.parametrize("line", ["num.replica.fetchers=8", "log.local.retention.ms=-1"])
def test_an_edit_that_voids_a_stored_retention_is_refused_until_the_file_has_it(goal, hosts, nodes, line):
    nodes.stored_defaults.return_value = StoredDefaults(YEAR | FETCHERS)
    append(line)
    said = refused()
    assert "7 days instead of 365 days" in dry_run("--accept log.retention.ms")

    install(hosts)
    restart_all(goal, hosts)
    assert "7 days instead of 365 days" in dry_run()  # An unchanged file is not refused.
    append(advised_line(said))
    assert "instead of" not in dry_run()


@pytest.mark.slow
def test_a_pool_size_that_fits_is_unknown_or_voids_no_longer_retention_is_no_loss(nodes):
    for stored, size in [(YEAR, "5"), (YEAR, "${env:N}"), ({}, "8"), ({"log.retention.ms": "3600000"}, "8")]:
        nodes.stored_defaults.return_value = StoredDefaults(stored | FETCHERS)
        append(f"num.replica.fetchers={size}")
        assert "instead of" not in dry_run()


@pytest.mark.slow
def test_a_new_value_in_a_providers_file_is_judged_like_a_line(goal, hosts, nodes):
    append(PROVIDER.format("File") + "log.retention.ms=${p:/etc/kafka/values:ms}")
    provide(31536000000)
    install(hosts)
    provide(86400000)
    assert "1 day instead of 365 days" in dry_run()
    provide("hunter2")
    assert "hunter2" not in dry_run()
    provide(168)
    assert "168 ms instead of 365 days" in refused()

    install(hosts)
    restart_all(goal, hosts, has_unread_settings=True)
    assert "168 ms instead of an unknown value" in dry_run()

    # The hosts keep a version that the directory has never had.
    restart_all(goal, hosts, has_unread_settings=False)
    for broker in goal.brokers:
        put_on_host(hosts, broker, Path("/etc/kafka/values"), b"ms=-1")
    assert "168 ms" not in dry_run()


@pytest.mark.parametrize(
    ("kind", "name", "written", "value"),
    [
        ("File", "log.retention.ms", "${p:/d/all:a}000", "5000"),
        ("Directory", "log.retention.ms", "${p:/d:one}", "7"),
        ("File", "log.retention.ms", "${p:/d/all:missing}", None),
        ("File", "log.retention.ms", "${p:/d/all:password}", None),
        ("File", "ssl.key.password", "${p:/d/all:a}", None),
        ("Vault", "log.retention.ms", "${p:/d/all:a}", None),
    ],
)
def test_only_a_known_value_that_is_no_secret_is_resolved(kind, name, written, value):
    files = {Path("/d/all"): "a=5\npassword=hunter2", Path("/d/one"): "7\n"}
    setup = setup_of(BROKER, {BROKER.settings: f"{PROVIDER.format(kind)}{name}={written}", **files})
    assert providers.resolved(setup)[name] == (value or written)


@pytest.mark.slow
def test_seconds_in_place_of_milliseconds_are_refused_but_round_times_and_unchanged_files_are_not(goal, hosts, nodes):
    for deliberate in (5_400_000, 21_600_000, 86_486_400):
        append(f"log.retention.ms={deliberate}")
        assert "instead of 7 days" in dry_run()
    append("log.retention.ms=7776000")
    said = refused()
    assert "for 90 days" in said
    append(advised_line(said))
    assert "instead of" not in dry_run()

    append("log.retention.ms=7776000")
    install(hosts)
    restart_all(goal, hosts, has_unread_settings=True)
    assert "instead of an unknown value" in dry_run()


@pytest.mark.slow
def test_a_longer_retention_that_kafka_ignores_gets_a_warning_until_it_is_corrected(nodes):
    append("log.retention.check.interval.ms=9\nlog.local.retention.ms=9\nmy.plugin.retention.ms=9")
    misspelt = "log.retention.days=9\nretention.ms=9\nlog.retension.bytes=9"
    wrong = f"log.retention.hours=720\nlog.retention.minutes=14400\n{misspelt}"
    append(f"log.retention.hours=8760\n{wrong}")
    said = dry_run()
    assert "log.retention.hours has no effect, because log.retention.minutes sets 10 days instead of 365 days" in said
    assert re.findall(r"Kafka ignores (\S+) in a broker's file: use (\S+),", said) == [
        ("log.retention.days", "log.retention.ms"),
        ("retention.ms", "log.retention.ms"),
        ("log.retension.bytes", "log.retention.bytes"),
    ]
    replace(wrong, "")
    assert "warning" not in dry_run()


@pytest.mark.slow
def test_a_nodes_outdated_copy_of_the_retention_gets_a_warning_until_it_is_replaced(nodes):
    append("log.retention.hours=8760")
    replace("[controller]\n", '[controller]\nbroker_properties = ["log.retention.hours=168"]\n', "n2/node.toml")
    said = dry_run()
    assert "warning: n2: log.retention.hours in broker_properties says 7 days instead of 365 days" in said
    replace("log.retention.hours=168", re.search(r'entry by "(.*?)"', said)[1], "n2/node.toml")
    assert "warning" not in dry_run()


def test_every_part_of_a_run_reads_an_escaped_name_as_kafka_does():
    text = "node\\.id=4\nlog\\.dirs=/x\nssl\\.keystore.location=/etc/kafka/a.p12"
    setup = setup_of(BROKER, {BROKER.settings: text})
    installed = setup_of(BROKER, {BROKER.settings: text.replace("/x", "/y")})
    assert (setup.id, setup.directories) == (4, ["/x"])
    assert describe_file(BROKER.settings, installed, setup) == "server.properties (log.dirs)"
    assert named_paths(BROKER, text) == [Path("/etc/kafka/a.p12")]
