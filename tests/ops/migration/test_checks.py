"""Obstacles to a migration are reported while Kafka still runs, and nothing else counts as one."""

import re
import socket
import subprocess
import textwrap
from pathlib import Path

import pytest

from tests.support.company import openssl
from tests.support.login_servers import convert_stores, make_server_stores
from yakt.metadata import records as r
from yakt.ops.migration import kafka_properties

TLS = "listener.security.protocol.map=CTRL:SSL\nssl.endpoint.identification.algorithm=\n"
SASL = "listener.security.protocol.map=CTRL:SASL_PLAINTEXT\n"


def pem_stores(issued):
    Path("store").touch(0o600)
    Path("store").write_text(issued.key.read_text() + issued.pem.read_text())
    types = "ssl.keystore.type=PEM\nssl.truststore.type=PEM\n"
    return f"{TLS}{types}ssl.keystore.location=store\nssl.truststore.location={issued.root.pem}\n"


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    ("hosts", "days", "words"),
    [((), 50, "is for no host"), (("other",), 50, "is for other, and not for node"), (("k1",), -1, "has expired")],
)
def test_an_unusable_certificate_is_an_obstacle_until_it_is_replaced(machine, root, hosts, days, words):
    told = machine.translate(pem_stores(root.issue(*hosts, days=days)))
    assert words in told.partition("Do not stop Kafka")[2]
    assert "nothing to do" not in told
    assert words in machine.check(5)
    pem_stores(root.issue("k1", days=2))
    assert "expires at" in machine.check(0)


def test_a_single_node_needs_no_host_in_its_certificate(machine, root):
    machine.translate(pem_stores(root.issue()) + "controller.quorum.voters=1@k1:9093\n")
    machine.check(0)


@pytest.mark.parametrize("ciphers", ["", pytest.param("-legacy", marks=pytest.mark.external)])
def test_the_printed_commands_convert_new_and_old_stores(machine, root, ciphers):
    issued = root.issue("k1")
    export = f"pkcs12 -export {ciphers} -passout pass:secret"
    openssl(Path(), export, "-in", issued.pem, "-inkey", issued.key, "-out", "my keystore")
    openssl(Path(), export, "-nokeys", "-in", root.pem, "-out", "my truststore")
    stores = "".join(f"ssl.{one}.type=PKCS12\nssl.{one}.location=my {one}\n" for one in ("keystore", "truststore"))
    told = machine.translate(TLS + stores)
    machine.check(5)
    for command in re.findall("nodes read PEM files: (.*)", told):
        subprocess.run(command.replace("pkcs12", "pkcs12 -passin pass:secret"), shell=True, check=True)
    assert "not checked" not in machine.check(0)


@pytest.mark.external
@pytest.mark.before_release
def test_the_printed_commands_convert_a_jks_store_with_a_ca_entry_and_can_be_repeated(machine, root):
    told = machine.translate(TLS + "".join(f"{key}={value}\n" for key, value in make_server_stores(root, "k1").items()))
    for _ in range(2):
        convert_stores(told)
        machine.check(0)
    assert not list(Path().glob("node*.p12"))


@pytest.mark.parametrize("controller", ["", f"{SASL}sasl.mechanism.controller.protocol=SCRAM-SHA-512\n"])
def test_kerberos_and_oauth_of_clients_are_no_obstacle(machine, controller):
    machine.log(r.UserScramCredentialRecord("admin", 2, b"salt", bytes(64), bytes(64), 4096))
    told = machine.translate(
        f"{controller}sasl.enabled.mechanisms=GSSAPI,OAUTHBEARER,SCRAM-SHA-512\nsasl.kerberos.service.name=kafka\n"
        "sasl.oauthbearer.expected.audience=kafka\n"
        "listener.name.client.oauthbearer.sasl.server.callback.handler.class=Validator\n"
        "listener.name.client.plain.sasl.server.callback.handler.class=Ldap\n"
    )
    assert all("nothing to do" in line for line in told.splitlines() if "sasl." in line)
    assert "sasl." not in machine.check(0)


def test_a_policy_plug_in_is_named_as_not_checked(machine):
    machine.translate("create.topic.policy.class.name=Policy\n")
    assert re.search(r"not checked: create.topic.policy.class.name: .*docs/policies.md", machine.check(0))


def test_one_obstacle_hides_no_other(machine):
    machine.log(r.ConfigRecord(4, "1", "listeners", "CTRL://:9093"), r.FeatureLevelRecord("new.version", 1), level=18)
    Path("yakt-node3001/old").mkdir(parents=True)
    with socket.create_server(("127.0.0.1", kafka_properties.PEER_PORT)):
        outputs = [machine.translate("listener.security.protocol.map=CTRL:SASL_SSL\n"), machine.check(5)]
    for words in ("with GSSAPI", "needs 19", "new.version", "dynamic config", "$.tls.", "not empty", "$.peer.listen"):
        assert all(words in output for output in outputs), words


def test_the_port_that_kafka_still_holds_is_no_obstacle(machine):
    with socket.create_server(("127.0.0.1", 0)) as kafka:
        machine.translate(f"listeners=CLIENT://:9092,CTRL://127.0.0.1:{kafka.getsockname()[1]}\n")
        assert "no obstacle to the migration was found on this machine" in machine.check(0)


def test_the_check_does_not_pass_without_the_metadata_log(machine):
    machine.translate()
    Path("data").rename("away")
    assert "has no metadata log here" in machine.check(5)


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("/yakt-node", "/data/yakt-node", "in one of Kafka's log directories"),
        ('data = "/', 'data = "', "is a relative path"),
        ("id = 3002", "id = 1", "has the id of a registered broker"),
        ('id = "2', 'id = "3', "set it to that of Kafka's cluster"),
    ],
)
def test_a_harmful_edit_of_the_file_is_an_obstacle(machine, old, new, words):
    machine.translate()
    file = Path("node3001.toml")
    file.write_text(file.read_text().replace(old, new))
    assert words in machine.check(5)


def test_a_ca_that_only_kafka_reads_is_named(machine, root):
    stores = pem_stores(root.issue("k1")).replace(str(root.pem), "trusted")
    Path("trusted").write_text(root.pem.read_text() + textwrap.indent(root.authority("second").pem.read_text(), "  "))
    assert "the node ignores 1 of the 2 certificates" in machine.translate(stores)
    assert "leading spaces" in machine.check(0)
