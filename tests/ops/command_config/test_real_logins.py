"""The files that people have for Kafka's tools and for kcat, as --command-config for one real server."""

import os
import re
import shutil
import socket
import subprocess
from pathlib import Path
from types import SimpleNamespace

import attrs
import pytest
import trio

from tests.kafka.lab.combined import CLUSTER_ID
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.lab.broker.wire import WAIT_S, free_ports
from tests.support.follower import following
from tests.support.login_servers import REALM, SECRET, keytool, make_stores, running_kdc, running_token_server
from tests.support.polling import eventually
from yakt import cli
from yakt.kafka.client import connect
from yakt.net.address import Address
from yakt.ops.brokers.broker_links import METADATA, ONLY_BROKERS, SENDABLE
from yakt.ops.command_config import kerberos
from yakt.ops.command_config.client_settings import load_client_settings

pytestmark = [pytest.mark.processes, pytest.mark.slow]

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
KRB5 = "com.sun.security.auth.module.Krb5LoginModule required"
BEARER = "org.apache.kafka.common.security.oauthbearer.OAuthBearer"
TRUST = f"ssl.truststore.location=trust.jks\nssl.truststore.password={SECRET}\n"
SASL = f"security.protocol=SASL_SSL\n{TRUST}"
SSL = f"security.protocol=SSL\n{TRUST}ssl.keystore.password={SECRET}\n"
KCAT_SASL = "security.protocol=sasl_ssl\nssl.ca.location=ca.pem\n"
KCAT_SSL = "security.protocol=ssl\nssl.certificate.location=alice.pem\nssl.key.location=alice.key\n"
OAUTH = (
    f"{SASL}sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=URL\n"
    f"sasl.login.callback.handler.class={BEARER}LoginCallbackHandler\n"
    f'sasl.jaas.config={BEARER}LoginModule required ssl.truststore.location="trust.jks"'
)
FOR_JAVA = {
    "JKS": f"{SSL}ssl.keystore.location=alice.jks\nssl.key.password=hunter2key\n",
    "two keys": f"{SSL}ssl.keystore.location=two.p12\n",
    "JAAS file": f"{SASL}sasl.mechanism=PLAIN\n",
    "keytab": f"{SASL}sasl.kerberos.service.name=kafka\n"
    f'sasl.jaas.config={KRB5} useKeyTab=true keyTab="alice.keytab" principal="alice@{REALM}";\n',
    "ticket cache": f'{SASL}sasl.jaas.config={KRB5} useTicketCache=true ticketCache="tickets" serviceName=kafka;\n',
    "OAuth": f'{OAUTH} clientId=alice clientSecret="{SECRET}" scope=kafka extension_pool="a b";\n',
    "encoded scope": f'{OAUTH} clientId=alice clientSecret="{SECRET}" scope="k%61fka\\\\n";\n',
    "no key": f"{SASL}sasl.mechanism=PLAIN\nssl.keystore.location=trust.p12\nssl.keystore.password={SECRET}\n",
    "OAuth since 4.1": f"{OAUTH};\nsasl.oauthbearer.client.credentials.client.id=alice\n"
    f"sasl.oauthbearer.client.credentials.client.secret={SECRET}\nsasl.oauthbearer.scope=kafka\n",
}
FILES = FOR_JAVA | {
    "token file": f"{SASL}sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:token\n",
    "kcat, CA directory": f"{KCAT_SSL}ssl.ca.location=authorities\n",
    "kcat, no verification": f"{KCAT_SSL}enable.ssl.certificate.verification=false\n",
    "kcat, keytab": f"{KCAT_SASL}sasl.kerberos.keytab=alice.keytab\nsasl.kerberos.principal=alice\n",
    "kcat, ticket cache": f"{KCAT_SASL}sasl.mechanisms=GSSAPI\n",
    "kcat, OAuth": f"{KCAT_SASL}sasl.mechanisms=OAUTHBEARER\nsasl.oauthbearer.method=oidc\nhttps.ca.location=ca.pem\n"
    f"sasl.oauthbearer.client.id=alice\nsasl.oauthbearer.client.secret={SECRET}\nsasl.oauthbearer.scope=kafka\n"
    "sasl.oauthbearer.token.endpoint.url=URL\n",
}
LISTENERS = {
    "CONTROLLER": "PLAINTEXT",
    "QUORUM": "SASL_SSL",
    "PLAINTEXT": "PLAINTEXT",
    "SSL": "SSL",
    "SASL": "SASL_SSL",
}


def server_properties(directory, addresses):
    of_listener = {
        "plain.sasl.jaas.config": f'{PLAIN} user_alice="{SECRET}";',
        "scram-sha-256.sasl.jaas.config": f"{SCRAM};",
        "gssapi.sasl.jaas.config": f'{KRB5} useKeyTab=true storeKey=true keyTab="kafka.keytab" '
        f'principal="kafka/localhost@{REALM}";',
        "oauthbearer.sasl.jaas.config": f"{BEARER}LoginModule required;",
        "oauthbearer.sasl.server.callback.handler.class": f"{BEARER}ValidatorCallbackHandler",
    }
    return {
        "process.roles": "broker,controller",
        "controller.listener.names": "CONTROLLER,QUORUM",
        "listeners": ",".join(f"{name}://{address}" for name, address in addresses.items()),
        "listener.security.protocol.map": ",".join(map(":".join, LISTENERS.items())),
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": "server.pem",
        "ssl.truststore.location": "trust.jks",
        "listener.name.ssl.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "PLAIN,GSSAPI,OAUTHBEARER,SCRAM-SHA-256",
        "delegation.token.secret.key": SECRET,
        "sasl.kerberos.service.name": "kafka",
        "sasl.oauthbearer.jwks.endpoint.url": f"file:{directory}/keys.json",
        "sasl.oauthbearer.expected.audience": "kafka",
        "sasl.oauthbearer.expected.issuer": "test",
        "connections.max.reauth.ms": "4000",
        "log.cleaner.dedupe.buffer.size": "2097152",
        **{f"listener.name.{name}.{key}": value for name in ("sasl", "quorum") for key, value in of_listener.items()},
    }


def write_client_files(directory, kdc, tokens):
    kdc.add("alice", "alice.keytab", "+requires_preauth")
    kdc.add("brief", "brief.keytab", "-maxlife", "5 seconds")
    kdc.add("stale", "stale.keytab", "+requires_preauth")
    kdc.run("kadmin.local", "cpw", "-randkey", "stale")
    kdc.run("kinit", "-k", "-t", "alice.keytab", "-c", "tickets", "alice")
    kdc.run("kinit", "-k", "-t", "alice.keytab", "-c", "expired", "-l", "1s", "alice")
    shutil.copy(directory / "alice.p12", directory / "two.p12")
    keytool(directory, "-genkeypair -keystore two.p12 -alias other -keyalg EC -dname CN=other")
    keytool(directory, "-importcert -file ca.pem -keystore trust.p12")
    (directory / "authorities").mkdir()
    shutil.copy(directory / "ca.pem", directory / "authorities")
    subprocess.run(["openssl", "rehash", directory / "authorities"], check=True)
    (directory / "token").write_text(tokens.token() + "\n")
    (directory / "jaas.conf").write_text(
        f'KafkaClient {{\n  {PLAIN}\n  username="alice"\n  password="{SECRET}";\n}};\n'
    )


@pytest.fixture(scope="module")
def shared(kafka_tools, certs, tmp_path_factory):
    directory = shutil.copytree(certs, tmp_path_factory.mktemp("logins"), dirs_exist_ok=True)
    port = free_ports(len(LISTENERS) + 1)
    addresses = {name: f"127.0.0.1:{number}" for number, name in enumerate(LISTENERS, port)}
    tools = kafka_tools(NEWEST)
    server = KafkaController(
        id=1,
        port=port,
        voters=[f"1@127.0.0.1:{port}"],
        data=directory / "kafka",
        release=tools.release,
        log_path=directory / "kafka.log",
        report=print,
        more=server_properties(directory, addresses),
    )
    with running_kdc(directory, port + len(LISTENERS)) as kdc, running_token_server(certs) as tokens:
        make_stores(directory, certs)
        write_client_files(directory, kdc, tokens)
        kdc.add("kafka/localhost", "kafka.keytab")
        (directory / "keys.json").write_text(tokens.key_set())
        (directory / "server.pem").write_text((certs / "node1.key").read_text() + (certs / "node1.pem").read_text())
        server.format(tools, CLUSTER_ID)
        options = [
            f"-Djava.security.krb5.conf={kdc.configuration}",
            f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:{directory}/keys.json,{tokens.url}",
        ]
        java, *words = server.command()
        with server.log_path.open("w") as log:
            process = subprocess.Popen([java, *options, *words], cwd=directory, stdout=log, stderr=log)
        try:
            eventually(lambda: process.poll() is not None or server.is_serving_line(server.log_path.read_text()))
            assert process.poll() is None, server.log_path.read_text()[-5000:]
            tools("topics", "--bootstrap-server", addresses["PLAINTEXT"], "--create", "--topic", "orders")
            yield SimpleNamespace(addresses=addresses, kdc=kdc, tokens=tokens, options=options)
        finally:
            process.kill()
            process.wait()


@pytest.fixture
def kafka(shared, monkeypatch):
    monkeypatch.chdir(shared.kdc.directory)
    monkeypatch.setenv("KAFKA_OPTS", " ".join([*shared.options, "-Djava.security.auth.login.config=jaas.conf"]))
    monkeypatch.setenv("KRB5_CONFIG", os.devnull)
    monkeypatch.setenv("KRB5CCNAME", "tickets")
    monkeypatch.setenv("no_proxy", "*")
    shared.tokens.reset()
    return shared


def options_for(kafka, text):
    Path("client.properties").write_text(text.replace("URL", kafka.tokens.url))
    address = kafka.addresses["SASL" if "sasl." in text else "SSL"]
    return "--bootstrap-server", address, "--command-config", "client.properties"


@pytest.fixture
def yakt(kafka, capsys):
    def run(text, command="topic list"):
        capsys.readouterr()
        status = cli.main([*command.split(), *options_for(kafka, text)])
        said = "".join(capsys.readouterr())
        assert "hunter2" not in said
        assert "eyJ" not in said  # the start of every JWT
        print(said)
        return status, said

    return run


@pytest.fixture
def java(kafka, kafka_tools):
    def run(text):
        release = kafka_tools(NEWEST).release
        java, *words = release.command(release.main_of("topics"), "--list", *options_for(kafka, text))
        command = [java, *os.environ["KAFKA_OPTS"].split(), *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    return run


@pytest.fixture(params=["yakt", pytest.param("java", marks=BEFORE_RELEASE)])
def either(request, kafka):
    """Lists the topics with YAKt, and with Kafka's own tool."""
    return request.getfixturevalue(request.param)


@pytest.mark.parametrize("name", FILES)
def test_a_file_is_accepted(yakt, name):
    status, said = yakt(FILES[name])
    assert (status, "orders" in said) == (0, True)
    assert ("ignore" in said) == (name in ("token file", "kcat, ticket cache"))  # These pass over jaas.conf's password.


@BEFORE_RELEASE
@pytest.mark.parametrize("name", FOR_JAVA)
def test_kafkas_tool_accepts_the_same_file(java, name):
    status, said = java(FILES[name])
    assert (status, "orders" in said) == (0, True)


def test_the_truststore_of_kafka_opts_applies_and_a_busy_endpoint_is_asked_again(kafka, either, monkeypatch):
    monkeypatch.setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStore=trust.jks", prepend=" ")
    kafka.tokens.next_responses = [b"HTTP/1.0 %d -\r\n\r\n{}" % status for status in (503, 429)]
    assert "orders" in either(FILES["OAuth"].replace(TRUST, ""))[1]


def test_the_name_of_the_token_endpoint_is_always_checked(kafka, either, monkeypatch):
    url = kafka.tokens.url.replace("127.0.0.1", "localhost")
    monkeypatch.setenv("KAFKA_OPTS", f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")
    text = FILES["OAuth"].replace("URL", url).replace(";", ' ssl.endpoint.identification.algorithm="";')
    _, said = either(f"{text}sasl.login.retry.backoff.max.ms=100")
    assert re.search("Hostname mismatch|matching localhost found", said)
    assert kafka.tokens.requests == []


def test_a_delegation_token_logs_in(kafka, kafka_tools, either):
    login = f'{SASL}sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username=alice password="{SECRET}";'
    *options, file = options_for(kafka, login.replace("trust.jks", os.path.abspath("trust.jks")))
    create = ("org.apache.kafka.tools.DelegationTokenCommand", "--create", "--max-life-time-period", "-1")
    created = kafka_tools(NEWEST)(*create, *options, os.path.abspath(file))
    token, hmac = re.search(r"(\S+) +(\S+==)", created).groups()
    jaas = f'{SCRAM} username="{token}" password="{hmac}" tokenauth="true";'.replace("URL", r"UR\L")
    eventually(lambda: "orders" in either(f"{SASL}sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config={jaas}")[1])


@pytest.mark.parametrize("name", ["JKS", "JAAS file", "keytab", "OAuth"])
def test_reassign_and_roll_log_in(yakt, name, tmp_path):
    assert yakt(FILES[name], f"reassign plan {tmp_path}/plan --balance")[0] == 0
    assert "quorum" in yakt(FILES[name], f"roll {tmp_path}/roll --dry-run")[1]  # The only voter cannot be restarted.


@pytest.mark.parametrize("name", ["keytab", "OAuth"])
async def test_follow_logs_in_at_a_controller(kafka, tmp_path, name):
    async with following(tmp_path, kafka.addresses["QUORUM"], *options_for(kafka, FILES[name])[2:]) as follower:
        assert await follower.topics() == ["orders"]


@pytest.mark.parametrize(
    ("name", "right", "wrong", "words"),
    [
        ("keytab", "alice", "stale", "Preauthentication failed): check that the keytab"),
        ("keytab", "alice@", "nobody@", "found no key for nobody"),
        ("keytab", "alice.keytab", "missing", "the keytab missing cannot be read"),
        ("keytab", "alice.keytab", "ca.pem", "check that the keytab"),
        ("keytab", "name=kafka", "name=other", "check sasl.kerberos.service.name"),
        ("ticket cache", '"tickets"', '"expired"', "expired): get a new ticket with kinit"),
        ("ticket cache", '"tickets"', '"missing"', "get a new ticket with kinit"),
        ("OAuth", f'"{SECRET}"', "hunter2wrong", "check the client id and the client secret"),
        ("OAuth", "scope=kafka", "scope=other", "check that the token's audience"),
        ("OAuth", 'ssl.truststore.location="trust.jks"', "", "the certificate of the token endpoint"),
        ("kcat, no verification", "=false", "=true", "is not trusted"),
    ],
)
def test_an_error_names_its_cause(yakt, name, right, wrong, words):
    status, said = yakt(FILES[name].replace(right, wrong))
    assert (status, words in said) == (1, True)


def test_a_wrong_password_in_a_jaas_file_names_that_file(yakt, monkeypatch):
    Path("wrong.conf").write_text(Path("jaas.conf").read_text().replace(SECRET, "hunter2wrong"))
    monkeypatch.setenv("KAFKA_OPTS", "-Djava.security.auth.login.config=wrong.conf")
    assert "the password in the section KafkaClient of wrong.conf" in yakt(FILES["JAAS file"])[1]


def test_the_advice_for_a_store_with_two_keys_selects_the_right_one(yakt):
    keytool(".", "-genkeypair -keystore second.p12 -alias other -keyalg EC -dname CN=other")
    keytool(".", "-importkeystore -srckeystore alice.p12 -destkeystore second.p12")
    status, said = yakt(f"{SSL}ssl.keystore.location=second.p12")
    assert (status != 0, "that of CN=other" in said) == (True, True)
    keytool(".", said.partition("keytool ")[2].partition("ALIAS")[0] + "alice")
    assert yakt(f"{SSL}ssl.keystore.location=second.converted.p12")[0] == 0


def test_a_token_endpoint_that_hangs_is_named(kafka, yakt):
    kafka.tokens.may_answer.clear()
    _, said = yakt(FILES["OAuth"] + "sasl.login.read.timeout.ms=300\nsasl.login.retry.backoff.max.ms=500")
    assert f"{kafka.tokens.url} has not answered within 0.3 s" in said


@BEFORE_RELEASE
@pytest.mark.parametrize(
    "command", ["topic list", "whatif each broker", "reassign plan p --balance", "roll r --dry-run"]
)
def test_commands_wait_for_all_retries_of_the_token_request(kafka, yakt, command):
    kafka.tokens.response = b"HTTP/1.0 503 -\r\n\r\n"
    assert "HTTP status 503" in yakt(FILES["OAuth"], command)[1]


def test_the_kerberos_library_may_resolve_the_host_itself(kafka, yakt, monkeypatch):
    Path("rdns.conf").write_text(kafka.kdc.configuration.read_text().replace("rdns = false", "rdns = true"))
    monkeypatch.delenv("KAFKA_OPTS")
    monkeypatch.setenv("KRB5_CONFIG", "rdns.conf")
    assert yakt(FILES["kcat, keytab"])[0] == 0


def test_a_kdc_that_hangs_or_is_down_is_named(kafka, yakt, monkeypatch):
    monkeypatch.setenv("KAFKA_OPTS", "-Djava.security.krb5.conf=silent.conf")
    with socket.create_server(("127.0.0.1", 0)) as silent, monkeypatch.context() as briefly:
        briefly.setattr(kerberos, "KDC_S", 0.3)
        text = kafka.kdc.configuration.read_text()
        Path("silent.conf").write_text(text.replace(f":{kafka.kdc.port}", f":{silent.getsockname()[1]}"))
        assert "the Kerberos KDC has not answered within 0.3 s" in yakt(FILES["keytab"])[1]
    assert "check that the KDC of krb5.conf is running" in yakt(FILES["keytab"])[1]


def test_a_connection_outlives_its_tokens_and_tickets(kafka):
    async def keep_asking(text, count_issued):
        options_for(kafka, text)
        settings = attrs.evolve(load_client_settings(Path("client.properties")), sendable=SENDABLE, role="broker")
        async with connect(Address.parse(kafka.addresses["SASL"]), settings) as connection:
            while count_issued() < 3:
                assert (await connection.ask(METADATA, ONLY_BROKERS)).cluster_id == CLUSTER_ID
                await trio.sleep(0.1)

    async def run():
        with trio.fail_after(WAIT_S):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(keep_asking, FILES["OAuth"], lambda: len(kafka.tokens.requests))
                brief = FILES["keytab"].replace("alice", "brief")
                await keep_asking(brief, lambda: kafka.kdc.log().count(f"brief@{REALM} for krbtgt/"))

    kafka.tokens.lifetime_s = 6
    trio.run(run)
