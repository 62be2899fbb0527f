"""A restore refuses to guess where that would lose records, and the advice of its refusals leads to a restore."""

import re
import shutil

import attrs
import pytest

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import A
from tests.ops.backup.snapshots import SNAPSHOT_ID, snapshot_bytes
from yakt import cli
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.tags import BackupTag
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.backup.download import mark
from yakt.wire import batch as wire

CLUSTER_ID = Cluster().settings.cluster_id


class Machine:
    """Has a backup of a cluster with one Kafka broker, a file of node 1 of three, and a controller's directory."""

    def __init__(self, directory, capsys):
        self.directory, self.capsys = directory, capsys
        self.backup = self.save("monday", SNAPSHOT_ID.offset)
        self.node = self.configure()
        (directory / "kafka").mkdir()
        (directory / "kafka/meta.properties").write_text(f"version=1\ncluster.id={CLUSTER_ID}\nnode.id=7\n")
        self.kafka = ["--kafka", directory / "kafka"]

    def save(self, name, end_offset, has_kafka_broker=True, kraft_version=1):
        cluster = Cluster()
        if has_kafka_broker:
            features = (r.BrokerFeature("metadata.version", 1, 25), r.BrokerFeature("kraft.version", 0, kraft_version))
            listeners = (r.BrokerEndpoint("PLAINTEXT", "h", 9092, 0),)
            broker = {"id": 11, "incarnation": A, "end_points": listeners, "rack": None, "log_dirs": (A,)}
            cluster.do(c.RegisterKafkaBroker(cluster_id=CLUSTER_ID, features=features, **broker))
        else:
            cluster.broker(11)
        first, *others = wire.split(snapshot_bytes(cluster.image))
        path = self.directory / name
        path.write_bytes(mark(first, BackupTag(end_offset, CLUSTER_ID)) + b"".join(map(wire.encode, others)))
        return path

    def configure(self, cluster_id=CLUSTER_ID, voters=slice(None)):
        config = attrs.evolve(dev_configs(self.directory, nodes=3, base_port=0)[0], http=None, kafka=None)
        cluster = attrs.evolve(config.cluster, id=cluster_id, voters=config.cluster.voters[voters])
        (self.directory / "node.toml").write_text(format_config(attrs.evolve(config, cluster=cluster)))
        return ["--config", self.directory / "node.toml"]

    def refusal(self, *words):
        before = sorted(self.directory.rglob("*"))
        assert cli.main(["snapshot", "restore", *map(str, words)]) != 0
        assert sorted(self.directory.rglob("*")) == before
        return self.capsys.readouterr().err

    def restore(self, *words):
        assert cli.main(["snapshot", "restore", *map(str, words)]) == 0, self.capsys.readouterr().err
        self.capsys.readouterr()


@pytest.fixture
def machine(tmp_path, capsys):
    return Machine(tmp_path, capsys)


def options_in(said):
    return set(re.findall(r"--[a-z-]+", said))


@pytest.mark.parametrize("way", ["--one-node", "--only-voter"])
@pytest.mark.parametrize("source", ["--backup-alone", "--newer"])
def test_one_refusal_names_all_that_a_node_needs(machine, way, source):
    said = machine.refusal(machine.backup, *machine.node)
    assert options_in(said) == {"--one-node", "--only-voter", "--newer", "--backup-alone"}
    choice = [source, machine.save("tuesday", SNAPSHOT_ID.offset + 5)] if source == "--newer" else [source]
    assert options_in(machine.refusal(machine.backup, *machine.node, way)) == {"--newer", "--backup-alone"}
    assert options_in(machine.refusal(machine.backup, *machine.node, *choice)) == {"--one-node", "--only-voter"}
    machine.restore(machine.backup, *machine.node, way, *choice)


@pytest.mark.parametrize("source", ["--backup-alone", "--newer"])
def test_one_refusal_names_all_that_a_kafka_controller_needs(machine, source):
    assert options_in(machine.refusal(machine.backup, *machine.kafka)) == {"--again", "--newer", "--backup-alone"}
    choice = [source, machine.save("tuesday", SNAPSHOT_ID.offset + 5)] if source == "--newer" else [source]
    assert "--again 0 if never" in machine.refusal(machine.backup, *machine.kafka, *choice)
    machine.restore(machine.backup, *machine.kafka, *choice, "--again", "0")


def test_a_script_that_restores_every_voter_starts_no_lineage_even_without_brokers(machine):
    backup = machine.save("plain", SNAPSHOT_ID.offset, has_kafka_broker=False)
    for more in ([], ["--again", "1"]):
        assert options_in(machine.refusal(backup, *machine.node, *more)) == {"--one-node", "--only-voter"}
    machine.restore(backup, *machine.node, "--one-node")


@pytest.mark.parametrize("target", ["node", "kafka"])
def test_a_log_that_is_older_than_the_backup_does_not_lead_back_to_newer(machine, target):
    words = [machine.backup, *getattr(machine, target), *(["--one-node"] if target == "node" else ["--again", "0"])]
    assert "Add --newer PATH" in machine.refusal(*words)
    older = machine.save("sunday", SNAPSHOT_ID.offset - 5)
    assert "give --backup-alone instead of --newer" in machine.refusal(*words, "--newer", older)
    machine.restore(*words, "--backup-alone")


def test_a_directory_of_backups_is_no_newer_than_its_backup(machine):
    directory = machine.directory / "backups"
    directory.mkdir()
    shutil.copy(machine.backup, directory / name_for_kafka(machine.backup))
    assert "--backup-alone" in machine.refusal(directory, *machine.node, "--one-node")
    machine.restore(directory, *machine.node, "--one-node", "--backup-alone")


def name_for_kafka(path):
    end = read_backup(path).snapshot_id
    return f"{end.offset:020}-{end.epoch:010}.checkpoint"


def test_the_test_of_a_backup_needs_no_option(machine):
    machine.restore(machine.backup, *machine.configure("backup-test", voters=slice(1)))


def test_a_single_voter_that_is_restored_twice_gives_out_no_producer_id_twice(machine, monkeypatch):
    words, data = [machine.backup, *machine.configure(voters=slice(1)), "--backup-alone"], machine.directory / "node1"
    first_ids = []
    for now_s in (1_800_000_000, 1_800_000_060):
        monkeypatch.setattr("time.time", lambda now_s=now_s: now_s)
        machine.restore(*words)
        first_ids.append(read_backup(data).image.next_producer_id.get(0).next)
        shutil.rmtree(data)
    assert first_ids[1] >= first_ids[0] + 1_000_000


def test_a_node_that_is_no_voter_is_not_sent_back_and_forth_between_the_two_ways(machine):
    backup = machine.save("old-broker", SNAPSHOT_ID.offset, kraft_version=0)
    words = [backup, *machine.configure(voters=slice(1, None)), "--backup-alone"]
    assert "or restore it with --only-voter" in machine.refusal(*words, "--one-node")
    said = machine.refusal(*words, "--only-voter")
    assert "--one-node instead of --only-voter, after you have added node 1 to `voters`" in said
    machine.configure()
    machine.restore(*words, "--one-node")
