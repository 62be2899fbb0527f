"""Which of the other brokers' edits a new broker gets."""

from pathlib import Path

import pytest

from yakt.ops.directory.broker_files import properties_in
from yakt.ops.directory.layout import Server, plan_cluster
from yakt.ops.directory.templates import server_properties
from yakt.ops.init.settings.inheritance import OtherBroker, _renamed_file, inherit
from yakt.storage.properties import parse


def new_broker(*edits, prefix="b", deleted=""):
    """The properties that the new broker gains or loses, and the report. Each edit is appended to one other's file."""
    hosts = ",".join(f"{prefix}{number}" for number in range(1, 5))
    layout = plan_cluster(Path("/c"), "A" * 22, "4.2", f"{prefix}1", hosts)
    others = []
    for broker, edit in zip(layout.brokers, edits, strict=False):
        text = server_properties(layout, broker)
        edited = properties_in(text + edit.replace("HOST", broker.host).replace("ID", str(broker.id)))
        edited.pop(deleted, None)
        others.append(OtherBroker(broker, properties_in(text), edited))

    unedited = server_properties(layout, layout.brokers[-1])
    report = inherit(layout.brokers[-1], unedited, others)
    old, new = parse(unedited), parse(report.text)
    return {key: new.get(key) for key in old | new if old.get(key) != new.get(key)}, report


@pytest.mark.parametrize(
    "spelling",
    ["=-1", " = -1 \r\n", ": -1\rx=1\r", " -1", "=\\\n  -1", "=-1\\", "=-1\\\n", "=1\nlog.retention.hours=-1"],
)
def test_a_shared_edit_is_inherited_in_every_spelling(spelling):
    gained, report = new_broker("log.retention.hours=-1", f"log.retention.hours{spelling}")
    assert gained == {"log.retention.hours": "-1"}
    assert report.shared == ["log.retention.hours"]


def test_a_value_stays_one_value():
    assert new_broker(r"note=a\nnode.id=1\\ \u20ac")[0] == {"note": "a\nnode.id=1\\ €"}


@pytest.mark.parametrize("encoding", ["utf-8", "latin-1"])
def test_kafka_reads_the_same_value_from_the_new_file_as_from_the_others(encoding):
    saved = "ssl.truststore.password=voilà".encode(encoding)
    assert new_broker(saved.decode(errors="surrogateescape"))[0] == parse(saved.decode("latin-1"))


def test_a_shared_deletion_is_inherited():
    assert new_broker("", "", deleted="ssl.client.auth")[0] == {"ssl.client.auth": None}


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("log.retention.hours=-1", "", "log.retention.ms=-1"),
        ("log.retention.hours=720", "log.retention.ms=2592000000", "log.retention.ms=2592000000"),
        ("log.retention.hours=1", "", "log.retention.ms=604800000"),
        ("log.retention.hours=-1\nlog.retention.minutes=2", "log.retention.ms=5", "log.retention.ms=120000"),
        ("log.retention.bytes=9", "log.retention.bytes=10", "log.retention.bytes=10"),
        ("offsets.retention.minutes=99999", "", "offsets.retention.minutes=99999"),
        ("log.cleanup.policy=delete, compact", "log.cleanup.policy=compact", "log.cleanup.policy=compact"),
    ],
)
def test_where_retentions_differ_the_new_broker_keeps_the_most(first, second, expected):
    gained, report = new_broker(first, second)
    assert gained == parse(expected)
    assert set(report.differing_retention) == parse(f"{first}\n{second}").keys()


@pytest.mark.parametrize("edit", ["num.io.threads=3", "log.cleanup.policy=compact", "log.retention.ms=${env:KEEP}"])
def test_other_differences_are_named(edit):
    gained, report = new_broker(edit, edit, "")
    assert (gained, report.unsettled) == ({}, list(parse(edit)))


@pytest.mark.parametrize(
    "edit",
    [
        "broker.id=11",
        "broker.rack=a",
        "advertised.listeners=CLIENTS://kafka.example:9092",
        "ssl.keystore.location=/etc/own.p12",
        "ssl.keystore.type=PKCS12",
        "ssl.key.password=secret",
        "listener.name.clients.ssl.keystore.key=secret",
        'listener.name.k.gssapi.sasl.jaas.config=Module required principal="kafka/b1@A";',
        "cordoned.log.dirs=*",
    ],
)
def test_a_new_broker_never_takes_the_identity_of_the_only_other_one(edit):
    gained, report = new_broker(edit)
    assert (gained, report.unsettled) == ({}, list(parse(edit)))


@pytest.mark.parametrize(("name", "unsettled"), [("HOST", []), ("kafkaID.example", ["advertised.listeners"])])
def test_further_listeners_get_the_new_host(name, unsettled):
    edit = "listeners=CLIENTS://HOST:9092, OUT://0.0.0.0:9094,OWN://localhost:9095\n"
    edit += f"advertised.listeners=CLIENTS://HOST:9092,OUT://{name}:9094,OWN://localhost:9095"
    gained, report = new_broker(edit, edit)
    assert gained == {
        "listeners": "CLIENTS://b4:9092,OUT://0.0.0.0:9094,OWN://localhost:9095",
        "advertised.listeners": "CLIENTS://b4:9092,OUT://b4:9094,OWN://localhost:9095",
    }
    assert report.unsettled == unsettled


@pytest.mark.parametrize(
    ("prefix", "directories", "expected"),
    [
        ("b", "/disk11,/disk12", "/disk11,/disk12"),
        ("b", "/disk11/brokerID,/srv/HOST/x", "/disk11/broker14,/srv/b4/x"),
        ("127.0.0.", "/srv/kafka-ID", "/srv/kafka-14"),
        ("127.0.0.", "/srv/kafka-ID,/srv/shared", None),
    ],
)
def test_log_directories_are_inherited_but_never_shared(prefix, directories, expected):
    edit = f"log.dirs={directories}"
    assert new_broker(edit, edit, prefix=prefix)[0].get("log.dirs") == expected


@pytest.mark.parametrize("others", [1, 3])
@pytest.mark.parametrize(
    ("prefix", "location", "expected"),
    [
        ("b", "/etc/kafka/brokerID.pem", "/etc/kafka/broker14.pem"),
        ("127.0.0.", "/c/HOST/brokerID.pem", "/c/127.0.0.4/broker14.pem"),
        ("b", "/etc/kafka/apps.p12", "/etc/kafka/apps.p12"),
        ("b", "/etc/kafka/apps-ID.p12", "/etc/kafka/apps-14.p12"),
        ("b", "/etc/ssl/HOST.jks", "/etc/ssl/b4.jks"),
    ],
)
def test_a_prefixed_key_store_is_inherited_with_its_type(prefix, location, expected, others):
    edit = f"rlmm.config.x.ssl.keystore.location={location}\nrlmm.config.x.ssl.keystore.type=T"
    gained, report = new_broker(*[edit] * others, prefix=prefix)
    assert gained == {"rlmm.config.x.ssl.keystore.location": expected, "rlmm.config.x.ssl.keystore.type": "T"}
    assert report.unsettled == []


def test_on_loopback_a_prefixed_trust_store_becomes_the_new_brokers_own():
    edit = "x.ssl.truststore.location=/c/HOST/ca.pem"
    assert new_broker(edit, edit, prefix="127.0.0.")[0] == {"x.ssl.truststore.location": "/c/127.0.0.4/ca.pem"}


@pytest.mark.parametrize(
    ("first", "second", "inherited"),
    [
        ("/etc/kafka/apps.p12", "/etc/kafka/apps.p12", ["location", "password"]),
        ("/etc/kafka/broker11.pem", "/etc/kafka/broker12.pem", ["location"]),
        ("/etc/kafka/broker11.pem", "/etc/kafka/broker11.pem", []),
        ("/etc/kafka/one.p12", "/etc/kafka/other.p12", []),
    ],
)
def test_a_password_is_inherited_only_with_a_key_store_of_the_users(first, second, inherited):
    edit = "x.ssl.keystore.password=secret\nx.ssl.keystore.location={}".format
    gained, report = new_broker(edit(first), edit(second))
    assert sorted(gained) == [f"x.ssl.keystore.{name}" for name in inherited]
    assert sorted([*gained, *report.unsettled]) == ["x.ssl.keystore.location", "x.ssl.keystore.password"]


def test_a_host_called_kafka_does_not_rename_the_directory_of_a_store():
    old, new = Server(11, "kafka", ""), Server(12, "kafka2", "")
    assert _renamed_file("/etc/kafka/kafka-apps.pem", old, new) == "/etc/kafka/kafka2-apps.pem"
