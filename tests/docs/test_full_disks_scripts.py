"""Whoever pastes the scripts of docs/full-disks.md shortens only what is safe, and gets the topic's settings back."""

import pytest

from tests.docs.full_disks import WayOut
from tests.http.nodes import open_nodes

pytestmark = [pytest.mark.processes, pytest.mark.slow]
HOUR_MS = "3600000"
LONG_MS = "31536000000"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with open_nodes(tmp_path_factory.mktemp("node"), 1, controller={"tiered_storage": True}) as nodes:
        nodes[0].lines("BROKER REGISTER 11 host=b1 port=9092 session=3600000 alive=true")
        yield nodes[0]


def create(node, directory, topic, own):
    [reply] = node.lines(" ".join([f"TOPIC CREATE {topic}", *(f"config.{key}={own[key]}" for key in own)]))
    assert reply["_"] == "ok", reply
    return WayOut(node.config.line.listen, topic, directory)


def configs(node, topic):
    return {row["key"]: row["value"] for row in node.lines(f"CONFIG GET topic/{topic}") if "key" in row}


@pytest.mark.parametrize(
    ("topic", "own"),
    [
        ("_schemas", {}),
        ("app-windows-changelog", {"cleanup.policy": "delete,compact"}),
        ("app-words-repartition", {"retention.ms": "-1"}),
        ("schema-history", {"retention.ms": str(2**63 - 1), "retention.bytes": "-1"}),
    ],
)
def test_a_topic_with_the_state_of_a_program_is_not_shortened(node, tmp_path, topic, own):
    assert "Nothing was changed" in create(node, tmp_path, topic, own).type(5)
    assert configs(node, topic) == own


@pytest.mark.parametrize(
    ("topic", "own", "shortened", "denied_host"),
    [
        ("compact-cars", {"retention.ms": LONG_MS, "max.message.bytes": "2000000"}, "retention.ms", "10.0.0.1"),
        ("tiered", {"retention.ms": "-1", "remote.storage.enable": "TRUE"}, "local.retention.ms", "*"),
    ],
)
def test_a_topic_never_lacks_a_config_or_an_acl_that_it_had(node, tmp_path, topic, own, shortened, denied_host):
    way_out = create(node, tmp_path, topic, own)
    node.lines(f"ACL ADD topic/{topic} principal=User:* host={denied_host} operation=WRITE permission=DENY")
    way_out.type(4)
    way_out.type(5)
    assert configs(node, topic) == {**own, shortened: HOUR_MS, "file.delete.delay.ms": "0", "max.message.bytes": "100"}
    assert "restored" not in way_out.type(8)

    way_out.type(4)  # A second attempt must not save the short retention.
    way_out.type(7)
    assert way_out.type(8) == "restored\n"
    assert configs(node, topic) == own
    assert [row["host"] for row in node.lines(f"ACL LIST topic/{topic}") if "host" in row] == [denied_host]
    deleted = {row["key"] for row in node.lines(f"HISTORY topic/{topic}") if "key" in row and row.get("deleted")}
    assert deleted == {shortened, "file.delete.delay.ms", "max.message.bytes"} - own.keys()


def test_without_the_saved_file_no_config_is_deleted(node, tmp_path):
    create(node, tmp_path, "unsaved", {"retention.ms": LONG_MS}).type(7)
    assert configs(node, "unsaved") == {"retention.ms": LONG_MS}


def test_the_file_of_an_earlier_incident_never_shortens_an_archive(node, tmp_path):
    way_out = create(node, tmp_path, "archive", {"retention.ms": LONG_MS, "remote.storage.enable": "true"})
    way_out.type(4)
    node.lines("CONFIG SET topic/archive retention.ms=-1")
    way_out.type(7)
    assert configs(node, "archive")["retention.ms"] == "-1"
