"""Kerberos settings carry over, and whatever would make logins fail is found before the start."""

import base64
import os
import re
import shutil
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
import trio

from tests.kafka.harness import Client
from tests.kafka.logins import give
from tests.support.kafka_directories import UUID, with_log
from tests.support.login_servers import REALM, running_kdc
from tests.support.sockets import free_ports
from yakt.config.file import load_config
from yakt.config.settings import KerberosConfig
from yakt.errors import ConfigError
from yakt.kafka import apis
from yakt.kafka.messages.connections import SaslHandshakeRequest
from yakt.lab.dev.own_command import yakt_command
from yakt.metadata import records as r
from yakt.metadata.acls import ALLOW, CLUSTER_NAME, CLUSTER_TYPE, LITERAL, OPERATIONS
from yakt.metadata.commands import SetScramCredential
from yakt.metadata.scram import derive_credential
from yakt.net import kerberos
from yakt.server import node
from yakt.storage import format as fmt

pytestmark = pytest.mark.external
FILE = Path("node1.toml")
RULES = "sasl.kerberos.principal.to.local.rules"
PROPERTIES = f"""\
process.roles=controller
listener.security.protocol.map=CTRL:SASL_PLAINTEXT
listener.name.ctrl.gssapi.sasl.jaas.config=Krb5LoginModule required keyTab="keys" principal="kafka/localhost@{REALM}";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:kafka;User:ops
"""


def password_of(user):
    return derive_credential(SetScramCredential(user, 1, "pw", 4096), b"salt")


def log(*records):
    with_log(Path("data"), 1, *records)
    state = fmt.QuorumState(1, None, None, None, data_version=0)
    Path("data", fmt.QUORUM_STATE).write_bytes(fmt.format_quorum_state(state))


def edit(old, new):
    assert old in FILE.read_text()
    FILE.write_text(FILE.read_text().replace(old, new))


@pytest.fixture(scope="module")
def kdc(tmp_path_factory):
    with running_kdc(tmp_path_factory.mktemp("kdc"), *free_ports(1)) as running:
        running.add("kafka/localhost", "keys")
        yield running


@pytest.fixture
def translate(machine, kdc, monkeypatch):
    for name in ("keys", "krb5.conf"):
        shutil.copy(kdc.directory / name, name)
    Path("other.conf").write_text("[libdefaults]\ndefault_realm = OTHER\n")
    monkeypatch.setenv("KAFKA_OPTS", "-Djava.security.krb5.conf=krb5.conf")
    monkeypatch.setenv("KRB5_CONFIG", os.devnull)
    monkeypatch.setenv("KRB5RCACHEDIR", ".")
    log(password_of("ops"))
    [port] = free_ports(1)
    place = f"listeners=CTRL://127.0.0.1:{port}\ncontroller.quorum.voters=1@127.0.0.1:{port}\n"
    return lambda more="": machine.translate(PROPERTIES + place + more)


def expect_no_start(machine, words):
    assert words in machine.check(5)
    assert words in machine.run(f"check-config {FILE}", 5)
    stop = trio.Event()
    stop.set()
    with pytest.raises(ConfigError, match=words):
        trio.run(lambda: node.run(load_config(FILE), stop=stop))


def test_a_rule_without_an_exact_translation_stops_a_migration_but_not_a_node(machine, translate):
    translate(f"{RULES}=DEFAULT,RULE:[1:$1]([&&a])\n")
    doubt = "rule 2 of `rules` in [kerberos] could give another user"
    assert doubt in machine.check(5)
    assert doubt in machine.run(f"check-config {FILE}", 0)


def test_the_settings_carry_over(machine, translate):
    told = translate(f"{RULES}=RULE:[2:x]\nlistener.name.ctrl.{RULES}=RULE:[1:$1]/L, DEFAULT\n")
    config = load_config(FILE)
    assert config.kafka.mechanisms == ("GSSAPI",)
    rules = "RULE:[1:$1]/L,DEFAULT"
    assert config.kerberos == KerberosConfig(Path("keys"), f"kafka/localhost@{REALM}", rules, Path("krb5.conf"))
    assert "YAKT_USER=ops" in told
    assert "SCRAM password of ops" in machine.check(0)
    edit("/L", "/U")
    assert f'set rules = "{rules}" in [kerberos]' in machine.check(5)


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ('"keys"', '"none"', "none cannot be read"),
        ('"keys"', '"krb5.conf"', "no key of"),
        ("kafka/localhost", "kafka/k2", "no key of kafka/k2"),
        ('"krb5.conf"', '"none"', "none cannot be read"),
        ('"krb5.conf"', '"other.conf"', "the default realm is OTHER"),
        ("DEFAULT", "RULE:[2:$3]", "is no part of a principal"),
        ("GSSAPI", "PLAIN", "no listener uses this table"),
        ("[kerberos]", "[other]", "GSSAPI needs the table"),
    ],
)
def test_a_wrong_setting_fails_the_checks_and_the_start(machine, translate, old, new, words):
    translate()
    edit(old, new)
    expect_no_start(machine, words)


def test_an_unfit_machine_fails_the_checks_and_the_start(machine, translate, monkeypatch):
    translate()
    monkeypatch.setenv("KRB5RCACHEDIR", "none")
    expect_no_start(machine, "the replay cache none/")

    os.remove("keys")
    os.mkfifo("keys")
    monkeypatch.setattr(kerberos, "TIMEOUT_S", 0.01)
    expect_no_start(machine, "has not answered")
    os.close(os.open("keys", os.O_RDWR))

    monkeypatch.setitem(sys.modules, "gssapi.raw", None)
    expect_no_start(machine, "Kerberos needs another package")


@pytest.mark.processes
def test_only_the_migration_needs_an_acl_for_the_user_of_the_controllers(machine, translate):
    translate("super.users=User:ops\n")
    assert "User:kafka, whom this node would not let act as a broker" in machine.check(5)
    machine.run(f"check-config {FILE}", 0)
    with subprocess.Popen(yakt_command("serve", str(FILE)), stderr=subprocess.PIPE) as process:
        try:
            assert any(b" serving: " in line for line in process.stderr)
        finally:
            process.kill()


def test_an_acl_is_enough_and_a_node_with_a_new_disk_may_fetch_it(machine, translate):
    action = OPERATIONS["CLUSTER_ACTION"]
    acl = r.AccessControlEntryRecord(UUID, CLUSTER_TYPE, CLUSTER_NAME, LITERAL, "User:kafka", "*", action, ALLOW)
    assert "act as a broker" in translate("super.users=User:ops\n")
    log(password_of("ops"), acl)
    machine.check(0)
    machine.run(f"check-config {FILE}", 0)
    shutil.rmtree("data")
    machine.run(f"check-config {FILE}", 0)


@pytest.mark.parametrize("more", ["", "allow.everyone.if.no.acl.found=true\n"])
def test_somebody_must_be_able_to_save_the_backup(machine, translate, more):
    log(password_of("tenant"))
    told = translate(more)
    user = re.search(r"nobody could save the backup.*--entity-name (\w+)", machine.check(5))[1]
    assert f"YAKT_USER={user}" in told
    log(password_of("tenant"), password_of(user))
    machine.check(0)


def test_the_unit_does_not_hide_the_keytab(translate):
    assert "ProtectHome=read-only" in translate(PROPERTIES.replace('"keys"', '"/home/kafka/keys"'))


def test_settings_from_elsewhere_are_obstacles(machine, translate, monkeypatch):
    translate()
    log(password_of("ops"), r.ConfigRecord(4, "1", f"listener.name.ctrl.{RULES}", "RULE:[2:x]"))
    monkeypatch.setenv("KAFKA_OPTS", "-Djava.security.krb5.realm=OTHER -Djava.security.krb5.conf=other.conf")
    told = machine.check(5)
    for words in ("is a dynamic config", "-Djava.security.krb5.realm", 'set krb5_conf = "other.conf"'):
        assert words in told


@pytest.mark.processes
def test_a_node_takes_tickets_and_the_administrators_password_in_the_units_environment(translate, tmp_path):
    translate()
    [port] = free_ports(1)
    edit("# [http]", f'[http]\nlisten = "127.0.0.1:{port}"')
    login = {"Authorization": b"Basic " + base64.b64encode(b"ops:pw")}
    Path("machine").mkdir()
    environment = {**os.environ, "YAKT_MACHINE_DIR": str(tmp_path / "machine"), "TMPDIR": "none"}
    environment["KRB5_CONFIG"] = os.devnull
    del environment["KRB5RCACHEDIR"]
    with subprocess.Popen(yakt_command("serve", str(FILE)), env=environment, stderr=subprocess.PIPE) as process:
        try:
            assert any(b" serving: " in line for line in process.stderr)
            trio.run(present_ticket, load_config(FILE).kafka.listen)
            with urllib.request.urlopen(
                urllib.request.Request(f"http://127.0.0.1:{port}/metrics", None, login)
            ) as page:
                assert b"yakt_" in page.read()
        finally:
            process.kill()
    assert list(Path("machine").glob("*.rcache2"))


async def present_ticket(address):
    gssapi = pytest.importorskip("gssapi")
    name = gssapi.Name("kafka/localhost", gssapi.NameType.kerberos_principal)
    own = gssapi.Credentials(name=name, usage="initiate", store={"client_keytab": "keys", "ccache": "tickets"})
    async with await trio.open_tcp_stream(*address) as stream:
        client = Client(stream)
        await client.ask(apis.SASL_HANDSHAKE, 1, SaslHandshakeRequest("GSSAPI"))
        assert not (await give(client, gssapi.SecurityContext(name=name, creds=own).step())).error_code
