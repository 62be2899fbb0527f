"""The findings about what brokers tell of themselves. tests/kafka/real/test_broker_risks.py has real brokers."""

import pytest
from msgspec.structs import replace

from tests.ops.brokers.descriptions import described
from tests.ops.brokers.inspections import CLUSTER, HOURS, MS, POLICY, findings
from tests.support.checking import check, printed_commands
from tests.support.polling import eventually
from yakt.image.effective_configs import ConfigSource, EffectiveConfig
from yakt.kafka import apis
from yakt.kafka.messages.configs import DescribedConfig
from yakt.metadata.certificates import Validity
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.brokers.description import AUTHORIZER, PERMISSIONS, Doubt
from yakt.ops.brokers.model import LogDir
from yakt.testing import KafkaCluster

DAY = 86400
AFTER = "log.message.timestamp.after.max.ms"
UNLIMITED = 2**63 - 1


def difference(*files, source=ConfigSource.STATIC, cluster=CLUSTER):
    configs = [{key: EffectiveConfig(str(value), source) for key, value in file.items()} for file in files]
    return findings(cluster, configs=dict(enumerate(configs, 11))).get("broker_defaults_differ")


def changes(finding):
    return [command.partition("brokers --entity-")[2].replace(" --add-config", "") for command in finding["commands"]]


def disk(path="/data", free=500):
    return LogDir(path, {}, free, False, 1000)


@pytest.mark.parametrize(
    "files",
    [
        ({HOURS: 720}, {MS: 720 * 3_600_000, HOURS: 168}),
        ({HOURS: -1}, {MS: -1}),
        ({POLICY: "compact,delete"}, {POLICY: "delete, compact"}),
        ({AFTER: UNLIMITED, "log.message.timestamp.difference.max.ms": 5}, {AFTER: 5}),
    ],
)
def test_other_spellings_of_one_value_are_no_risk(files):
    assert difference(*files) is None


def test_the_defaults_of_releases_are_a_risk_only_if_somebody_has_set_them():
    files = {AFTER: UNLIMITED}, {AFTER: 3_600_000}
    assert difference(*files, source=ConfigSource.DEFAULT) is None
    assert changes(difference(*files)) == [f"default {AFTER}={UNLIMITED}"]


@pytest.mark.parametrize(
    ("key", "values", "expected"),
    [
        (HOURS, (168, -1), [f"default {MS}=-1"]),
        (POLICY, ("compact", "compact,delete"), [f"default {POLICY}=compact"]),
        (POLICY, ("compact", "delete"), []),
        (POLICY, ("", "delete"), []),
        ("log.message.timestamp.type", ("CreateTime", "LogAppendTime"), []),
        ("offsets.retention.minutes", (1, 2), []),
        ("min.insync.replicas", (2, 3), []),
    ],
)
def test_a_command_is_printed_only_for_a_dynamic_value_that_keeps_the_most(key, values, expected):
    assert changes(difference(*({key: value} for value in values))) == expected


def test_no_command_stores_a_bound_that_falls_back_to_the_older_property():
    older = "log.message.timestamp.difference.max.ms"
    finding = difference({AFTER: UNLIMITED, older: 5}, {AFTER: UNLIMITED})
    assert finding["commands"] == []
    assert f"{older}: delete that property" in finding["advice"]
    assert difference({AFTER: UNLIMITED, older: UNLIMITED}, {AFTER: UNLIMITED}) is None


def test_no_command_overrides_the_file_of_a_broker_that_is_down():
    cluster = described([[11, 12, 13]], count=3, fenced=[13])
    assert changes(difference({MS: 9}, {MS: 5}, cluster=cluster)) == [f"name 12 {MS}=9"]


def test_a_stored_override_of_one_broker_gets_its_own_command():
    """A cluster default alone would not reach that broker."""
    assert changes(difference({MS: 9}, {MS: 5}, source=ConfigSource.BROKER)) == [f"default {MS}=9", f"name 12 {MS}=9"]


@pytest.mark.parametrize(
    ("classes", "lacking"),
    [(("A", ""), [12]), (("", "A", ""), [11, 13]), (("A", "B"), None), (("", ""), None)],
)
def test_a_broker_without_an_authorizer_is_a_risk_if_another_has_one(classes, lacking):
    configs = [{AUTHORIZER: EffectiveConfig(name, ConfigSource.STATIC)} for name in classes]
    finding = findings(configs=dict(enumerate(configs, 11))).get("broker_authorizer_missing", {})
    assert finding.get("examples") == lacking


def test_the_broker_with_the_fullest_volume_is_named_first():
    log_dirs = {11: [disk(free=100)], 12: [disk("/a", 150), disk("/b", 10)]}
    assert findings(log_dirs=log_dirs)["broker_disk_full"]["examples"] == [12, 11]


def test_a_volume_is_full_from_85_percent_and_hidden_topics_are_not_named():
    log_dirs = {11: [disk("/a", 151), disk("/b", 151)], 12: [disk("/a", 150), disk("/b")]}
    sizes = {(12, "/a"): {"secret": 700, "orders": 100}, (12, "/b"): {"orders": 400}}
    finding = findings(log_dirs=log_dirs, topic_sizes=sizes)["broker_disk_full"]
    assert finding["examples"] == [12]
    assert "/a is 85 % full (150 B of 1000 B free); largest topics: orders (100 B)." in finding["consequence"]


@pytest.mark.parametrize("path", ["/tmp", "/tmp/kraft-combined-logs", "/var/tmp/k", "/opt/../tmp/k", r"C:\tmp\k"])
def test_a_temporary_directory_is_only_a_note_on_loopback(path):
    cluster = replace(CLUSTER, brokers={**CLUSTER.brokers, 12: replace(CLUSTER.brokers[12], host="localhost")})
    found = findings(cluster, log_dirs={11: [disk(path)], 12: [disk(path)]})
    assert found["log_dir_temporary"]["examples"] == [11]
    assert found["local_log_dir_temporary"]["examples"] == [12]


def test_similar_paths_are_not_temporary():
    assert "log_dir_temporary" not in findings(log_dirs={11: [disk("/tmpdata"), disk("/data/tmp/k")]})


def test_renewing_is_not_advised_if_the_ca_expires():
    certificates = {11: Validity(0, 15 * DAY), 12: Validity(0, 13 * DAY, is_authority=True)}
    finding = findings(certificates=certificates)["broker_certificate_expiry"]
    assert finding["examples"] == [12]
    assert finding["advice"].startswith("Rotate the CA")


@pytest.mark.parametrize(("text", "code"), [(PERMISSIONS, "not_permitted"), ("no answer", "state_unknown")])
def test_what_a_broker_does_not_tell_is_unchecked(text, code):
    assert findings(doubts=[Doubt(text)]).keys() - findings().keys() == {code}


OVERRIDDEN = "file_retention_overridden"
HOUR_MS = 3_600_000


def overridden(key, *brokers, source=ConfigSource.CLUSTER):
    """Each broker is the stored value in force, and the lines of the file that it overrides."""
    configs = [{key: EffectiveConfig(str(stored), source)} for stored, _ in brokers]
    files = [lines for _, lines in brokers]
    return findings(configs=dict(enumerate(configs, 11)), overridden=dict(enumerate(files, 11))).get(OVERRIDDEN)


@pytest.mark.parametrize("lines", [{}, {HOURS: "2"}, {HOURS: "1"}, {MS: "5", HOURS: "9"}, {HOURS: "${env:HOURS}"}])
def test_a_stored_default_is_not_noted_unless_a_line_of_the_file_is_known_to_keep_more(lines):
    assert overridden(MS, (2 * HOUR_MS, lines), (2 * HOUR_MS, lines)) is None


def test_the_commands_for_an_overridden_file_never_lower_what_another_finding_has_raised():
    note = overridden(MS, (HOUR_MS, {HOURS: "2"}), (-1, {}), source=ConfigSource.BROKER)
    assert "log.retention.ms is 1 hour instead of 2 hours on broker 11." in note["consequence"]
    assert changes(note) == [f"name 11 {MS}=-1"]


def test_a_stored_min_isr_is_noted_only_where_the_file_has_a_higher_one():
    key = "min.insync.replicas"
    files = [{key: "3"}, {key: "2"}, {key: "1"}, {}, {key: "${env:MIN_ISR}"}]
    configs = {broker_id: {key: EffectiveConfig("2", ConfigSource.CLUSTER)} for broker_id in range(11, 16)}
    note = findings(configs=configs, overridden=dict(enumerate(files, 11)))["file_min_isr_overridden"]
    assert f"{key} is 2 instead of 3 on broker 11," in note["consequence"]
    assert note["count"] == 1


def test_an_overridden_cleanup_policy_gets_a_command_only_if_that_removes_less():
    assert changes(overridden(POLICY, *[("compact,delete", {POLICY: "compact"})] * 2)) == [f"default {POLICY}=compact"]
    assert not overridden(POLICY, *[("delete", {POLICY: "compact"})] * 2).get("commands")


@pytest.mark.slow
@pytest.mark.processes
def test_a_stored_default_that_overrides_a_longer_retention_in_the_files_is_noted_until_the_advice_is_followed():
    with KafkaCluster(2, strict=True, config={HOURS: 365 * 24}) as kafka:
        brokers = "--bootstrap-server", kafka.bootstrap_servers
        before = check(*brokers)
        assert OVERRIDDEN not in before
        for entity in "broker/", "broker/12":
            kafka.client.ask("CONFIG SET", entity, **{MS: 90 * 24 * HOUR_MS})
        note = eventually(lambda: check(*brokers).get(OVERRIDDEN), lambda note: note and len(note["commands"]) == 2)
        assert note["severity"] == "note"
        assert "90 days instead of 365 days on brokers 11, 12" in note["consequence"]
        assert check(*brokers).keys() == {*before, OVERRIDDEN}

        for *_, owner, _, setting in printed_commands(*brokers):
            if setting.startswith("log."):
                assert setting == f"{MS}={365 * 24 * HOUR_MS}"
                entity = f"broker/{owner.removeprefix('--entity-default')}"
                kafka.client.ask("CONFIG SET", entity, **dict([setting.split("=")]))
        eventually(lambda: check(*brokers).keys() == before.keys())


@pytest.mark.slow
@pytest.mark.processes
def test_brokers_that_agree_with_one_another_are_compared_with_the_node(monkeypatch):
    ask_at = BrokerLinks.ask_at

    async def with_leftover(links, address, api, request):
        response = await ask_at(links, address, api, request)
        if api is not apis.DESCRIBE_CONFIGS:
            return response
        leftover = (DescribedConfig("retention.ms", "1000", config_source=ConfigSource.TOPIC),)
        results = [replace(one, configs=leftover) if one.resource_name == "t99" else one for one in response.results]
        return replace(response, results=tuple(results))

    with KafkaCluster(2) as cluster:
        for number in range(260):  # A node does not describe that many in one response.
            cluster.client.ask("TOPIC CREATE", f"t{number}")
        cluster.create_topic("last", configs={"retention.ms": 5000})
        options = "--bootstrap-server", cluster.bootstrap_servers
        assert check(*options).keys().isdisjoint({"broker_state_differs", "state_unknown"})
        monkeypatch.setattr(BrokerLinks, "ask_at", with_leftover)
        assert check(*options)["broker_state_differs"]["examples"] == ["t99"]
