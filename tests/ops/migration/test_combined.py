"""The files for combined servers. tests/kafka/real/test_migration.py runs Kafka with them."""

import random
from pathlib import Path

import pytest

from tests.support.kafka_directories import UUID, broker, with_log
from yakt.batch import Endpoint, KRaftVersion, Voter, Voters
from yakt.config.file import load_config
from yakt.net.address import Address
from yakt.ops.migration.combined import broker_file, node_id_for
from yakt.storage.properties import parse, read_properties

VOTERS = "controller.quorum.voters"
BROKER = Path("broker1.properties")


def test_the_broker_keeps_everything_but_the_controller(machine):
    more = (
        "# Zoë's\nadvertised.listeners=ctrl://k1:9093,\\\n  CLIENT://k1:9092\nearly.start.listeners=CTRL\nbroker.rack=é"
    )
    assert "FULL STOP" in machine.translate(more)
    assert Path("server.properties").read_text("latin-1").endswith(more)
    assert read_properties(BROKER) == {
        "process.roles": "broker",
        "node.id": "1",
        VOTERS: "3001@k1:9093,3002@k2:9093,3003@k3:9093",
        "controller.listener.names": "CTRL",
        "listeners": "CLIENT://:9092",
        "advertised.listeners": "CLIENT://k1:9092",
        "log.dirs": "data",
        "broker.rack": "é",
    }
    assert "# Zoë's\n" in BROKER.read_text("latin-1")
    assert BROKER.stat().st_mode & 0o077 == 0
    assert load_config(Path("node3001.toml")).kafka.advertised == Address("k1", 9093)


def test_other_properties_keep_their_values_however_they_are_written():
    chance = random.Random(1)
    pieces = ["a", "=", " ", "\\", "\n", "\r\n", "\r", "#", "\x85", "€", "a=😀", "\nprocess.roles="]
    for _ in range(1000):
        text = "controller.listener.names=C\n" + "".join(chance.choices(pieces, k=12))
        written = broker_file(text, {7: Address("h", 1)}).decode("latin-1")
        assert parse(written) == parse(text) | {"process.roles": "broker", VOTERS: "7@h:1"}, text


def test_the_brokers_of_a_dynamic_quorum_get_static_voters(machine):
    machine.log(control=(KRaftVersion(1), Voters((Voter(1, UUID, (Endpoint("CTRL", "logged", 9093),)),))))
    told = machine.translate(
        f"{VOTERS}=\ncontroller.quorum.bootstrap.servers=k1:9093\ncontroller.quorum.auto.join.enable=true\n"
    )
    quorum = {key: value for key, value in read_properties(BROKER).items() if ".quorum." in key}
    assert quorum == {VOTERS: "3001@logged:9093"}
    assert f"{VOTERS}=1@logged:9093" in told


def test_servers_of_all_roles_derive_the_same_unused_ids(machine):
    for node_id, roles in {1: "broker,controller", 2: "controller", 3002: "broker"}.items():
        machine.log(broker(3002), node_id=node_id)
        machine.translate(f"node.id={node_id}\nprocess.roles={roles}\n")
    nodes = {file.stem: [one.id for one in load_config(file).cluster.voters] for file in Path().glob("*.toml")}
    assert nodes == {"node6001": [6001, 6002, 6003], "node6002": [6001, 6002, 6003]}
    brokers = {file.stem: read_properties(file)[VOTERS] for file in Path().glob("broker*")}
    assert brokers == dict.fromkeys(("broker1", "broker3002"), "6001@k1:9093,6002@k2:9093,6003@k3:9093")


def test_a_new_id_fits_into_32_bits():
    assert node_id_for(2**31 - 1, [2**31 - 1], []) == 2999


def test_a_dedicated_controller_does_not_guess_whether_a_fenced_broker_is_combined(machine):
    with_log(Path("data"), 1, broker(2, fenced=True))
    assert "if that is a combined server, start it" in machine.translate("process.roles=controller\n")
    assert load_config(Path("node1.toml")).node.data == Path("data")


@pytest.mark.parametrize("more", ["", "metadata.log.dir=data/meta\n", "metadata.log.dir=data/meta\nlog.dirs=a,link\n"])
def test_the_directory_of_the_node_is_absolute_and_outside_the_log_directories(machine, more):
    Path("link").symlink_to("data")
    with_log(Path("data/meta"), 1)
    machine.translate(more)
    assert load_config(Path("node3001.toml")).node.data == Path.cwd() / "yakt-node3001"


def test_a_file_of_the_user_is_not_replaced_even_if_it_has_the_name_of_the_new_one(machine):
    BROKER.symlink_to("server.properties")
    assert "broker1.properties: already exists" in machine.translate(status=1)
    assert read_properties(BROKER)["process.roles"] == "broker,controller"
    assert not list(Path().glob("*.toml"))
