"""`yakt example-config --from-kafka`. tests/kafka/real/test_from_kafka.py moves a real cluster with it."""

import codecs
from collections.abc import Callable
from pathlib import Path

import pytest
import tomli

from yakt.cli import main
from yakt.config.file import load_config
from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.net.address import Address
from yakt.ops.migration.kafka_properties import NUMBERS, SWITCHES, Stored, Translation
from yakt.server.settings import controller_settings

CONTROLLER = """\
process.roles=controller
node.id=3001
controller.quorum.voters=3000@c0:9093,3001@c1:9093,3002@c1:9094
controller.listener.names=ctrl
listeners=CTRL://:9093
log.dirs=data,other
"""
AUTHORIZER = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
FILE = Path("node3001.toml")
Translate = Callable[..., str]


@pytest.fixture
def translate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Translate:
    """Runs the command beside the controller's directory, and returns what it prints."""
    monkeypatch.chdir(tmp_path)
    Path("data").mkdir()
    Path("data/meta.properties").write_text("version=1\ncluster.id=2RzU5CPhSIOjfQU-PhU-1w\nnode.id=3001\n")

    def run(properties: str | bytes, *, fails: bool = False) -> str:
        FILE.unlink(missing_ok=True)
        Path("c.properties").write_bytes(properties.encode() if isinstance(properties, str) else properties)
        assert (main(["example-config", "--from-kafka", "c.properties"]) != 0) is fails
        assert FILE.exists() is not fails
        return "".join(capsys.readouterr())

    return run


def written() -> Config:
    return load_config(FILE)


def test_the_node_takes_the_place_of_the_controller(translate: Translate) -> None:
    told = translate(CONTROLLER + "delete.topic.enable=FALSE\nnum.partitions=6\nmetadata.max.retention.ms=-1\n")
    assert "9 of the 9 properties carry over" in told
    config = written()
    assert (config.cluster.id, config.node.id, config.node.data) == ("2RzU5CPhSIOjfQU-PhU-1w", 3001, Path("data"))
    assert [str(voter.address) for voter in config.cluster.voters] == ["c0:7101", "c1:7101", "c1:7102"]
    assert config.kafka is not None
    assert (config.kafka.listen, config.kafka.advertised) == (Address("0.0.0.0", 9093), Address("c1", 9093))
    assert config.kafka.listener_name == "CTRL"
    assert (config.controller.topic_deletion, config.controller.default_partitions) == (False, 6)
    assert config.log.retention_ms > 10**15


def test_every_number_and_switch_is_a_setting_and_is_in_the_manual(translate: Translate) -> None:
    lines = [*(f"{key}=5000\n" for key in NUMBERS), *(f"{key}=true\n" for key in SWITCHES)]
    translate(CONTROLLER + "".join(lines))
    config, manual = written(), (Path(__file__).parents[3] / "docs/kafka.md").read_text()
    for key, (table, setting) in {**NUMBERS, **SWITCHES}.items():
        assert getattr(getattr(config, table), setting) == (5000 if key in NUMBERS else True)
        assert f"`{key}`" in manual
        assert f"`{setting}`" in manual


@pytest.mark.parametrize(
    ("brokers", "chosen", "factor"), [(0, "", None), (1, "", 1), (2, "", 2), (3, "", None), (2, "1", 1), (1, "3", 3)]
)
def test_a_small_cluster_gets_the_factor_without_which_new_topics_are_refused(
    brokers: int, chosen: str, factor: int | None
) -> None:
    properties = dict(line.split("=") for line in CONTROLLER.splitlines())
    if chosen:
        properties["default.replication.factor"] = chosen
    ids = frozenset(range(brokers))
    translation = Translation(properties, "c.properties", {})
    translation.translate(Stored("id", {}, ids, ids, Path("/")))
    assert translation.tables.get("controller", {}).get("default_replication") == factor
    is_told = any("Raise that setting when you add brokers" in warning for warning in translation.warnings)
    assert is_told == (factor is not None and not chosen)


def test_the_limits_and_defaults_of_validation_reach_the_controller(translate: Translate) -> None:
    given = {"group.consumer.max.session.timeout.ms": "300000", "log.retention.hours": "2160"}
    assert "8 of the 8 properties" in translate(
        CONTROLLER + "".join(f"{key}={value}\n" for key, value in given.items())
    )
    assert controller_settings(written()).broker_properties == given
    FILE.write_text(FILE.read_text().replace("2160", "90d"))
    with pytest.raises(ConfigError, match=r"Not a number.*controller.broker_properties"):
        written()
    assert "Not a number" in translate(CONTROLLER + "log.retention.hours=90d\n", fails=True)


def test_defaults_of_topics_are_carried_over_unless_only_older_brokers_accept_them(translate: Translate) -> None:
    assert "log.segment.bytes" in translate(CONTROLLER + "message.max.bytes=5000000\nlog.segment.bytes=1\n")
    assert controller_settings(written()).broker_properties == {"message.max.bytes": "5000000"}


def test_the_interval_of_leader_balancing_is_converted_from_seconds(translate: Translate) -> None:
    assert "7 of the 7 properties carry over" in translate(CONTROLLER + "leader.imbalance.check.interval.seconds=30\n")
    assert written().controller.leader_rebalance_interval_ms == 30_000


def test_properties_are_read_as_java_does(translate: Translate) -> None:
    translate(CONTROLLER)
    plain = FILE.read_text()
    odd = "! node.id=7\n  node.id = 8\n" + CONTROLLER.replace("id=3001", "id : 300\\u0031  ").replace(",", ",\\\n   ")
    with_mark = codecs.BOM_UTF8 + f"# Licensed to\n{CONTROLLER}".encode()  # Kafka ignores the line of the mark.
    for data in (odd.replace("\n", "\r\n").encode(), with_mark, odd.encode("utf-16")):
        translate(data)
        assert FILE.read_text() == plain
    translate((CONTROLLER + AUTHORIZER + "super.users=User:CN=Zoë,O=x; User:b;\n").encode("latin-1"))
    assert written().super_users == {"User:CN=Zoë,O=x", "User:b"}


def test_what_does_not_carry_over_is_listed_without_secrets(translate: Translate) -> None:
    left = {
        "listener.name.ctrl.plain.sasl.jaas.config": (
            'Module required user_admin="hunter2 user_x=y" /* user_former=hunter2 */ user_bob=hunter2;'
        ),
        "listener.name.ctrl.ssl.keystore.location": "/etc/kafka.jks",
        "ssl.truststore.certificates": "hunter2",
        "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
        "create.topic.policy.class.name": "org.example.Policy",
        "num.io.threads": "8",
        "plugin.token": "hunter2",
        "super.users": "User:admin",
    }
    more = "listener.security.protocol.map=CTRL:SASL_SSL\nssl.keystore.password=hunter2\n"
    told = translate(CONTROLLER + more + "".join(f"{key}={value}\n" for key, value in left.items()))
    assert {key for key in left if f"\n  {key}: " in told} == left.keys()
    assert "give admin, bob the same password" in told
    assert "keytool -importkeystore -srckeystore /etc/kafka.jks" in told
    assert "cannot start with the file yet" in told
    assert "hunter2" not in told + FILE.read_text()


@pytest.mark.parametrize(
    ("protocol", "more", "expected"),
    [
        ("PLAINTEXT", "", (False, False)),
        ("SASL_PLAINTEXT", "", (True, True)),
        ("SASL_PLAINTEXT", AUTHORIZER, (True, False)),
        ("SSL", AUTHORIZER + "allow.everyone.if.no.acl.found=true\n", (False, True)),
        ("SSL", AUTHORIZER + "ssl.client.auth=none\nlistener.name.ctrl.ssl.client.auth=required\n", (True, False)),
        ("SSL", AUTHORIZER + "ssl.client.auth=requested\n", (True, False)),
    ],
)
def test_the_same_clients_get_in(translate: Translate, protocol: str, more: str, expected: tuple[bool, bool]) -> None:
    translate(f"{CONTROLLER}listener.security.protocol.map=CTRL:{protocol}\n{more}")
    access = tomli.loads(FILE.read_text())["access"]
    assert (access["required"], access["allow_without_acl"]) == expected


def test_away_from_the_controllers_directory_the_gaps_are_named(translate: Translate) -> None:
    told = translate(
        CONTROLLER + "log.dirs=away\ncontroller.quorum.voters=\ncontroller.quorum.bootstrap.servers=c0:1\n"
    )
    for words in ("Write the cluster's id", "controller.quorum.bootstrap.servers: it has no ids", "cannot start"):
        assert words in told


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("process.roles=broker,controller\ncontroller.quorum.voters=", "names the voters"),
        ("process.roles=broker", "give the file of a controller"),
        ("node.id=7", "belongs to node 3001"),
        ("node.id=3001 # first", "node.id must be a whole number"),
        ("listeners=OTHER://:1", "listeners has no CTRL://"),
        ("controller.quorum.voters=c0:9093", "is not ID@HOST:PORT"),
        ("delete.topic.enable=no", "must be true or false"),
        ("a=\\u12", "is not a Java properties file"),
    ],
)
def test_a_file_that_cannot_move_is_refused(translate: Translate, line: str, words: str) -> None:
    assert words in translate(f"{CONTROLLER}{line}\n", fails=True)


def test_check_config_recognizes_the_properties_and_listener_syntax_of_kafka(
    translate: Translate, capsys: pytest.CaptureFixture[str]
) -> None:
    translate(CONTROLLER)
    FILE.write_text(FILE.read_text().replace("0.0.0.0:9093", "CTRL://:9093"))
    assert main(["check-config", "c.properties", str(FILE)]) != 0
    told = capsys.readouterr().err
    assert "`yakt example-config --from-kafka c.properties` translates them" in told
    assert "as in 0.0.0.0:9093" in told


def test_a_retention_of_zero_does_not_keep_the_log_for_ever(translate: Translate) -> None:
    zeros = ("metadata.max.retention.ms", "metadata.max.retention.bytes", "metadata.log.max.snapshot.interval.ms")
    told = translate(CONTROLLER + "".join(f"{key}=0\n" for key in zeros))
    log = written().log
    assert (log.retention_ms, log.retention_bytes, log.snapshot_interval_ms) == (100, 4096, 2**63 - 1)
    assert "metadata.max.retention.ms: nothing to do: it was set to 100" in told
