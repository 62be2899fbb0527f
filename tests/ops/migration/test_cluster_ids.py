"""A cluster id is opaque: wherever it is written, exactly that id is read back."""

import argparse
import random
import shlex
from pathlib import Path

import pytest

from tests.support.seeds import choose_seed
from yakt.config.file import load_config, parse_config
from yakt.config.further_node import further_node
from yakt.errors import ConfigError
from yakt.lab.dev.configs import format_config
from yakt.line.replies import format_value, parse_reply
from yakt.net.certificates import name_problem, node_uri
from yakt.net.node_certificate import Files
from yakt.ops.backup.backup_file import read_backup
from yakt.ops.backup.for_kafka import cluster_id_option
from yakt.ops.certs import make_authority, make_certificates
from yakt.server.machine_record import MachineRecord
from yakt.storage.format import MetaProperties, format_meta_properties

PRINTABLE = "".join(map(chr, range(32, 127)))
AWKWARD = [
    *("MkU3OEVBNTcwNTJENDM2Qg==", " ", "a ", "${HOME}", "\\", "\\u0041", '"""', "'", "#", "-x", "007", "true", "null"),
    *("ssl.key.password=x", "kafka.broker", "kafka%2Ebroker", "a/1", "a,DNS:b", "[node]", "%" * 255, PRINTABLE),
]


def cluster_ids(count):
    seed = choose_seed("YAKT_SEED")
    print(f"YAKT_SEED={seed}")
    chance = random.Random(seed)
    pieces = [*AWKWARD * 4, *PRINTABLE]
    return AWKWARD + ["".join(chance.choices(pieces, k=chance.randint(1, 6)))[:255] for _ in range(count)]


@pytest.mark.slow
def test_the_files_of_a_migrated_node_keep_any_id(machine):
    for cluster_id in cluster_ids(15):
        Path("data/meta.properties").write_bytes(format_meta_properties(MetaProperties(cluster_id, 1, None)))
        assert read_backup(Path("data")).cluster == cluster_id
        assert "there are obstacles" not in machine.translate()
        file = Path("node3001.toml")
        for text in (format_config(load_config(file)), further_node(file.read_text(), "f", 9, "k9")):
            assert parse_config(text, "f").cluster.id == cluster_id
        file.unlink()
        Path("broker1.properties").unlink()


def test_replies_commands_and_uris_keep_any_id():
    parser = argparse.ArgumentParser()
    parser.add_argument("--cluster-id")
    ids = set(cluster_ids(1000)) - {"--"}  # Some releases of argparse drop that value.
    for cluster_id in ids:
        assert parse_reply(f"OK cluster={format_value(cluster_id)}\n".encode()).pairs["cluster"] == cluster_id
        assert parser.parse_args(shlex.split(cluster_id_option(cluster_id))).cluster_id == cluster_id
    assert len({node_uri(cluster_id, 1) for cluster_id in ids}) == len(ids)


def test_the_machine_record_tells_all_ids_apart(tmp_path):
    for cluster_id in dict.fromkeys(["a", *cluster_ids(20)]):
        record = MachineRecord(tmp_path / "record", cluster_id)
        assert not record.had_log()
        record.write()
        assert record.had_log()


@pytest.mark.slow_variants
@pytest.mark.parametrize("cluster_id", ["kafka.broker", (PRINTABLE * 3)[:255]], ids=["as for brokers", "longest"])
def test_only_the_certificate_of_a_node_is_valid_for_it(tmp_path, cluster_id):
    def fields(name):
        return Files(tmp_path / f"{name}.pem", tmp_path / f"{name}.key", tmp_path / "ca.pem").read().fields

    make_authority(tmp_path)
    make_certificates(tmp_path, {1: ["k1"]}, [], brokers={1: ["k1"]}, cluster_id=cluster_id)
    assert name_problem(fields("node1"), cluster_id, 1, ()) is None
    assert name_problem(fields("node1"), cluster_id.upper(), 1, ["k1"])
    assert name_problem(fields("broker1"), cluster_id, 1, ["k1"])


def id_in(value):
    text = f'[cluster]\nid = {value}\nvoters = [{{ id = 1, address = "k1:1" }}]\n[node]\nid = 1\ndata = "d"\n'
    return parse_config(text, "f").cluster.id


def test_the_ids_of_earlier_releases_mean_what_they_did(monkeypatch):
    monkeypatch.setenv("CLUSTER", "a_B-1\n")
    assert id_in('" a_B-1 "') == id_in('"${CLUSTER}"') == "a_B-1"
    assert node_uri("a_B-1", 2) == "yakt://a_B-1/2"


@pytest.mark.parametrize(
    "value", ['"ä"', f'"{"a" * 256}"', '"ssl.key.password=x"', '{ literal = "a\\n" }', "{ literal = 1 }", "{}"]
)
def test_an_id_that_cannot_be_kept_is_refused(value):
    with pytest.raises(ConfigError, match=r"\$\.cluster\.id"):
        id_in(value)
