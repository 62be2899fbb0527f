"""A security setting carries over or is an obstacle, whether it is in the file, comes from a provider, or is only
visible in the log.
"""

import hashlib
import re
import shlex
import ssl
import subprocess
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import pytest
import trio

from tests.controller.cluster import Cluster
from tests.kafka.harness import Client
from tests.kafka.logins import give
from tests.support.kafka_directories import UUID, with_log
from tests.support.polling import eventually
from yakt.config.file import load_config
from yakt.kafka import apis
from yakt.kafka.messages.cluster import DescribeClusterRequest
from yakt.kafka.messages.connections import SaslHandshakeRequest
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command
from yakt.metadata import records as r
from yakt.metadata.acls import ALLOW, CLUSTER_NAME, CLUSTER_TYPE, LITERAL, OPERATIONS
from yakt.metadata.broker_keys import DYNAMIC_KEYS, STATIC_KEYS
from yakt.metadata.commands import RegisterBroker
from yakt.metadata.scram import stored_key_of
from yakt.ops.migration import kafka_properties
from yakt.ops.migration.kafka_server import read_server
from yakt.ops.migration.security_checks import login_warnings
from yakt.storage import format as fmt

AUTHORIZER = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
SUPER = "super.users=User:admin;User:CN=node;User:ANONYMOUS\n"
OPEN = "allow.everyone.if.no.acl.found=true\n"
JAAS = "listener.name.ctrl.plain.sasl.jaas.config"
LOGIN = f"{JAAS}=Module required username=admin password=hunter2;\n"
SASL = "listener.security.protocol.map=CTRL:SASL_SSL\nsasl.enabled.mechanisms=PLAIN\n"
SECURED = SASL + LOGIN + AUTHORIZER + SUPER
SSL = "listener.security.protocol.map=CTRL:SSL\n"
MTLS = f"{SSL}ssl.client.auth=required\n"
SCRAM = "sasl.enabled.mechanisms=SCRAM-SHA-256\n"
KEY = stored_key_of(hashlib.pbkdf2_hmac("sha256", b"hunter2", b"salt", 4096), 1)
ADMIN = r.UserScramCredentialRecord("admin", 1, b"salt", KEY, KEY, 4096)
WITH_TLS = r.RegisterControllerRecord(1, UUID, False, (r.ControllerEndpoint("CTRL", "k1", 1, 1),), ())


def acl(principal="User:alice", host="*"):
    operation = OPERATIONS["CLUSTER_ACTION"]
    return r.AccessControlEntryRecord(UUID, CLUSTER_TYPE, CLUSTER_NAME, LITERAL, principal, host, operation, ALLOW)


def write_quorum_state():
    state = fmt.QuorumState(1, None, None, None, data_version=0)
    Path("data", fmt.QUORUM_STATE).write_bytes(fmt.format_quorum_state(state))


@pytest.fixture(scope="module")
def stores(root):
    issued = root.issue("k1", "localhost")
    issued.key.write_text(issued.key.read_text() + issued.pem.read_text())
    files = {"keystore": issued.key, "truststore": root.pem}
    return "".join(f"ssl.{store}.type=PEM\nssl.{store}.location={file}\n" for store, file in files.items())


@pytest.fixture
def check(machine, stores):
    """Translates the properties anew, and checks the result."""

    def run(properties, status):
        for file in (*Path().glob("*.toml"), *Path().glob("broker*")):
            file.unlink()
        assert ("there are obstacles" in machine.translate(stores + properties)) == bool(status)
        told = machine.check(status)
        assert "hunter2" not in told
        return told

    machine.log(ADMIN)
    return run


CARRIES_OVER = r"""
super\.users | allow\.everyone.* | ssl\.(key|trust)store\.(?!password).* | ssl\.client\.auth
| ssl\.endpoint\.identification\.algorithm | delegation\..*\.key
"""
ADMITS_NOBODY = r"""
ssl\.(protocol|allow\..*|secure\.random\..*)
| sasl\.(jaas\.config|login\.\w+\.(?!handler).*|server\.max\..*|.*inter\.broker.*)
"""
NEVER_NEEDED = r"""
ssl\.\w+\.password | sasl\.(kerberos|oauthbearer)\..* | delegation\..*\.ms | security\.inter\.broker\.protocol
"""


@pytest.mark.slow
def test_every_security_property_of_kafka_is_classified(machine, stores):
    def is_obstacle(key, value):
        Path("other").write_text(f"{text}{key}={value}\n")
        return bool(read_server(Path("other")).translation.obstacles)

    machine.translate(stores + SECURED)
    text = Path("server.properties").read_text()
    of_kafka = filter(
        re.compile("ssl|sasl|security|authorizer|principal|delegation").match, {*STATIC_KEYS, *DYNAMIC_KEYS}
    )
    for key in (*of_kafka, "super.users", "allow.everyone.if.no.acl.found"):
        is_harmless = re.fullmatch(f"{CARRIES_OVER}|{ADMITS_NOBODY}|{NEVER_NEEDED}", key, re.VERBOSE)
        for prefix in ("", "listener.name.ctrl.") if key.startswith("ssl.") else ("",):
            assert is_obstacle(prefix + key, "1" if key.endswith(".ms") else "required") == (not is_harmless), key
            assert is_obstacle(prefix + key, "${env:X}") == (not re.fullmatch(NEVER_NEEDED, key, re.VERBOSE)), key


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("key", "harmless", "harmful"),
    [
        ("listener.security.protocol.map", "CTRL:SASL_SSL", "${env:MAP}"),
        ("super.users", "User:admin", "User:admin;${file:a:b}"),
        ("allow.everyone.if.no.acl.found", "false", "${OPEN}"),
        (JAAS, "M required user_admin=hunter2;", 'M required user_admin="${file:a:b}";'),
        (JAAS, "M required user_admin=hunter2;", "M required user_admin=other;"),
        (JAAS, "M required user_admin=hunter2;", "M required user_admin=hunter2 user_bob=hunter2;"),
        ("listener.name.ctrl.ssl.client.auth", "required", "always"),
        ("listener.name.ctrl.plain.sasl.server.callback.handler.class", "", "my.Ldap"),
        ("listener.name.client.principal.builder.class", "org.apache.kafka.x.DefaultKafkaPrincipalBuilder", "my.Own"),
        ("sasl.server.callback.handler.class", "org.apache.kafka.x.PlainServerCallbackHandler", "org.apache.kafka.My"),
        ("ssl.engine.factory.class", "org.apache.kafka.x.DefaultSslEngineFactory", "my.DefaultSslEngineFactory"),
        ("ssl.enabled.protocols", "TLSv1.3", "TLSv1.1"),
        ("ssl.trustmanager.algorithm", "PKIX", "Spiffe"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256", "SCRAM-SHA-512"),
    ],
)
def test_the_value_decides_whether_a_property_is_an_obstacle(check, key, harmless, harmful):
    check(f"{SECURED}{key}={harmless}\n", 0)
    check(f"{SECURED}{key}={harmful}\n", 5)


def test_settings_that_the_node_does_not_need_may_be_unknown(check):
    keys = ("ssl.truststore.password", "listener.name.client.ssl.keystore.location", "ssl.cipher.suites")
    unknown = "".join(f"{key}=${{env:X}}\n" for key in keys)
    assert "not checked" not in check(f"{SECURED}{unknown}listener.name.ctrl.ssl.cipher.suites=\n", 0)


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("written", "records", "words", "missing"),
    [
        ("", [acl()], "name no authorizer", AUTHORIZER + SUPER),
        (SASL + LOGIN, [acl()], "name no authorizer", AUTHORIZER + SUPER),
        (SUPER, [], "suggests an authorizer", "authorizer.class.name=\n"),
        (AUTHORIZER, [], "would not enforce every ACL", SUPER),
        (SASL + LOGIN + AUTHORIZER, [], "User:admin act as a broker", OPEN),
        (SASL + SCRAM + AUTHORIZER, [], "User:admin act as a broker", SUPER),
        (SASL, [], "PLAIN users are not known", LOGIN),
        ("", [WITH_TLS], "does not use PLAINTEXT", SSL),
        (SSL + AUTHORIZER + OPEN, [acl("User:CN=node")], "unauthenticated clients", MTLS),
        (
            MTLS + AUTHORIZER,
            [acl("User:node", "10.0.0.1")],
            "CN=node act",
            "ssl.principal.mapping.rules=RULE:CN=(.*)/$1/",
        ),
        (
            SECURED,
            [acl("Group:ops")],
            "suggests a plug-in",
            "principal.builder.class=org.apache.kafka.x.DefaultKafkaPrincipalBuilder",
        ),
        (SSL, [r.ConfigRecord(4, "1", "ssl.client.auth", "required")], "is a dynamic config", MTLS),
    ],
    ids=range(12),
)
def test_a_setting_from_elsewhere_is_an_obstacle_until_it_is_written(machine, check, written, records, words, missing):
    machine.log(ADMIN, *records)
    assert words in check(written, 5)
    check(written + missing, 0)


@pytest.mark.parametrize("roles", ["controller", "broker,controller"])
def test_super_users_of_the_node_make_up_for_a_missing_authorizer_only_without_a_broker(machine, check, roles):
    with_log(Path("data"), 1, acl())
    assert "name no authorizer" in check(f"process.roles={roles}", 5)
    [file] = Path().glob("*.toml")
    file.write_text(file.read_text().replace("super_users = []", 'super_users = ["User:admin"]'))
    write_quorum_state()
    machine.check(0 if roles == "controller" else 5)


def test_the_scram_password_of_the_server_has_to_be_the_present_one(check):
    properties = SASL + SCRAM + LOGIN.replace("plain", "scram-sha-256")
    check(properties, 0)
    assert "credential fits" in check(properties.replace("hunter2", "former"), 5)


def test_delegation_tokens_in_the_log_are_an_obstacle(machine, check):
    machine.log(r.DelegationTokenRecord("User:a", "User:a", (), 1, 2, 2, "id"))
    assert "expire the tokens" in check("", 5)


def test_brokers_may_use_any_mechanism_or_listener_that_a_dedicated_controller_enables(check):
    mixed = f"{SECURED}sasl.mechanism.controller.protocol=PLAIN\nsasl.enabled.mechanisms=PLAIN,GSSAPI\n"
    check(mixed, 0)
    with_log(Path("data"), 1, ADMIN)
    assert "with GSSAPI" in check(f"{mixed}process.roles=controller\n", 5)
    assert "obstacle: controller.listener" in check("process.roles=controller\ncontroller.listener.names=CTRL,B\n", 5)


def test_a_listener_that_only_brokers_reach_can_be_accepted_without_a_new_super_user(machine, check):
    machine.log(acl("User:ANONYMOUS"))
    assert "only for this check" in check(f"{AUTHORIZER}super.users=User:admin", 5)
    Path("copy").write_text(Path("server.properties").read_text() + ";User:ANONYMOUS")
    machine.run("check-config node3001.toml --from-kafka copy", 0)


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("properties", "old", "new", "words"),
    [
        (MTLS, "required = true", "required = false", "set required = true"),
        ("", "required = false", "required = true", "set required = false"),
        (SECURED, "acl = false", "acl = true", "set allow_without_acl = false"),
        (SECURED, "[access]", "[access]\nignore_acls = true", "set ignore_acls = false"),
        (SECURED, "CN=node", "other", "add User:CN=node to"),
        (SECURED, "SASL_SSL", "SASL_PLAINTEXT", 'set protocol = "SASL_SSL"'),
        (MTLS, "[tls]", '[tls]\nprincipal = "cn"', "differs from ssl.principal"),
        (SECURED, "tls = false", "", "yakt could not reach the node"),
    ],
    ids=range(8),
)
def test_the_file_of_the_node_is_judged_as_it_is_now(machine, check, properties, old, new, words):
    check(properties, 0)
    file = Path("node3001.toml")
    file.write_text(file.read_text().replace(old, new))
    assert words in machine.check(5)


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("properties", "records", "status", "is_written"),
    [
        pytest.param(SASL + LOGIN, [], 0, True, id="passwords"),
        pytest.param(MTLS, [], 0, True, id="certificates"),
        pytest.param(f"{MTLS}{SUPER}authorizer.class.name=\n", [], 0, True, id="empty authorizer"),
        pytest.param(SSL, [], 0, False, id="no login"),
        pytest.param(SECURED + OPEN, [], 0, False, id="authorizer"),
        pytest.param(MTLS + SUPER, [], 5, False, id="super users"),
        pytest.param(MTLS + "authorizer.class.name=${env:A}\n", [], 5, False, id="provider"),
        pytest.param(MTLS, [acl()], 5, False, id="ACLs"),
    ],
)
def test_acls_are_ignored_only_without_any_sign_of_an_authorizer(
    machine, check, properties, records, status, is_written
):
    machine.log(ADMIN, *records)
    is_left_to_the_user = properties == SSL  # Only the brokers' files show whether there is an authorizer.
    assert ("ignore_acls" in check(properties, status)) == is_left_to_the_user
    assert ("ignore_acls" in Path("node3001.toml").read_text()) == is_written


def test_acls_are_not_ignored_if_the_log_was_not_read(machine, stores):
    machine.translate(f"{stores}{MTLS}log.dirs=elsewhere\n")
    [file] = Path().glob("*.toml")
    assert "required = true" in file.read_text()
    assert "ignore_acls" not in file.read_text()


def test_a_file_that_a_first_acl_would_close_passes_with_a_warning(machine, check):
    check(MTLS, 0)
    file = Path("node3001.toml")
    file.write_text(file.read_text().replace("ignore_acls = true", ""))
    assert "set ignore_acls = true in [access]" in machine.check(0)


@pytest.mark.parametrize("choice", ["ignore_acls = true", 'super_users = ["User:admin"]'])
def test_a_cluster_with_passwords_but_an_open_controller_is_warned_until_it_chooses(machine, check, choice):
    assert "change the password of another user" in check("", 0)
    file = Path("node3001.toml")
    text = re.sub(r"(?m)^super_users.*\n", "", file.read_text())
    file.write_text(text.replace("[access]\n", f"[access]\n{choice}\n"))
    assert "change the password of another user" not in machine.check(0)


@pytest.mark.parametrize("protocol", ["PLAINTEXT", "SSL", "SASL_PLAINTEXT"])
def test_a_cluster_whose_brokers_can_have_logins_without_scram_is_warned_too(tmp_path, protocol):
    cluster = Cluster()
    cluster.do(RegisterBroker(11, "h", 9092, protocol=protocol))
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    assert ("delete a topic" in "".join(login_warnings(config, cluster.image))) == (protocol != "PLAINTEXT")


def test_ignore_acls_is_an_obstacle_once_the_log_has_acls(machine, check):
    with_log(Path("data"), 1, ADMIN)
    write_quorum_state()
    check(f"{MTLS}process.roles=controller\n", 0)
    file = Path("node1.toml")
    file.write_text(file.read_text().replace("allow_without_acl = true", ""))
    with_log(Path("data"), 1, acl())
    assert "ACLs that would not be enforced" in machine.check(5)


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    ("properties", "asks"),
    [
        ("ssl.client.auth=required\n", False),
        (SSL, False),
        (f"{SECURED}ssl.client.auth=required\n", False),
        (MTLS, True),
        (f"{SSL}ssl.client.auth=requested\n", True),
        (f"{SECURED}listener.name.ctrl.ssl.client.auth=requested\n", True),
    ],
    ids=range(6),
)
def test_keys_from_other_cas_have_a_warning_only_if_brokers_are_asked_for_certificates(check, properties, asks):
    assert ("keytool -list" in check(properties, 0)) == asks


def test_all_warnings_of_the_ordinary_check_are_shown(machine, check):
    told = check(SECURED.replace("SASL_SSL", "SASL_PLAINTEXT") + "listeners=CTRL://:9093\n", 5)
    assert "write tls = false in [peer]" in told
    file = Path("node3001.toml")
    file.write_text(file.read_text().replace("[peer]\n", "[peer]\ntls = false\n"))
    told = machine.check(0)
    ordinary = machine.run("check-config node3001.toml", 0).splitlines()[1:]
    assert all(line.partition(": ")[2] in told for line in ordinary if "$.kafka.listen" not in line)
    for words in ("ports are open to all", "[peer] needs no login", "with a SCRAM credential", "see to the warnings"):
        assert words in told


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("config.providers=strimzienv", "Strimzi"),
        ("logs.dir=/opt/bitnami/kafka/logs", "Bitnami"),
        ("confluent.balancer.enable=true", "Confluent Server"),
    ],
)
def test_a_platform_that_cannot_migrate_is_named_even_if_its_file_is_a_template(machine, check, line, name):
    assert f"suggests {name}" in check(line, 0)
    assert f"suggests {name}" in machine.translate(f"{line}\nnode.id=${{ID}}", status=1)


@contextmanager
def migrated(machine, properties, *records, has_metrics=False):
    """Run the node that replaces a single dedicated controller. Yields the printed instructions."""
    with_log(Path("data"), 1, *records)
    write_quorum_state()
    address = f"localhost:{kafka_properties.PEER_PORT + 300}"
    own = f"process.roles=controller\nlisteners=CTRL://{address}\ncontroller.quorum.voters=1@{address}\n"
    told = machine.translate(own + properties)
    if has_metrics:
        above, table = Path("node1.toml").read_text().split("# [http]")
        Path("node1.toml").write_text(above + "[http]" + table.replace("# ", ""))
    with open("log", "w") as log, subprocess.Popen(yakt_command("serve", "node1.toml"), stderr=log) as node:
        try:
            eventually(Path("log").read_text, lambda text: " serving: " in text or node.poll() is not None)
            assert node.poll() is None, Path("log").read_text()
            yield told
        finally:
            node.kill()


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("listener", [SSL, MTLS], ids=["TLS", "mTLS"])
def test_the_printed_variables_reach_a_node_whose_certificate_names_only_its_host(machine, stores, listener):
    with migrated(machine, stores + listener + AUTHORIZER + SUPER, acl()) as told:
        export = re.search("export .*", told)[0]
        assert ("127.0.0.1" in export) == (listener == SSL)
        subprocess.run(f"{export}; {shlex.join(yakt_command('snapshot', 'save', 'backup'))}", shell=True, check=True)
        assert told.split()[-2:] == ["yakt", "check"]
        checked = subprocess.run(f"{export}; {shlex.join(yakt_command('check'))}", shell=True, capture_output=True)
        assert (checked.returncode, b"code=no_metrics" in checked.stdout) == (5, True), checked
    assert "the cluster has ACLs" not in Path("log").read_text()


@pytest.mark.slow
@pytest.mark.processes
def test_a_node_warns_of_acls_if_it_has_no_super_users(machine):
    with migrated(machine, "", acl()):
        eventually(Path("log").read_text, lambda text: "the cluster has ACLs, so even" in text)


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("listener", [SSL, MTLS], ids=["TLS", "mTLS"])
def test_the_uncommented_table_serves_metrics(machine, stores, listener):
    with migrated(machine, stores + listener + AUTHORIZER + SUPER, acl(), has_metrics=True):
        config = load_config(Path("node1.toml"))
        url, context = f"http://{config.http.advertised}/metrics", None
        if listener == MTLS:
            url, context = url.replace("http", "https"), ssl.create_default_context(cafile=config.tls.authorities)
            context.load_cert_chain(config.tls.certificate, config.tls.key)
        with urllib.request.urlopen(url, context=context, timeout=60) as response:
            assert b"# HELP yakt_" in response.read()


OWN_CLIENT_AUTH = "listener.name.ctrl.ssl.client.auth"
TLS13 = "ssl.enabled.protocols=TLSv1.3\n"


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    ("properties", "setting", "other"),
    [
        (SSL, 'client_certificates = "none"', ""),
        (SSL, "required = false", "required = true"),
        (f"{MTLS}{OWN_CLIENT_AUTH}=none\n", 'client_certificates = "none"', ""),
        (MTLS, 'client_certificates = "required"', 'client_certificates = "none"'),
        (f"{SECURED}ssl.client.auth=required\n", 'client_certificates = "none"', 'client_certificates = "required"'),
        (
            f"{SECURED}{OWN_CLIENT_AUTH}=REQUIRED\n",
            'client_certificates = "required"',
            'client_certificates = "requested"',
        ),
        (SECURED + SCRAM, 'mechanisms = ["SCRAM-SHA-256"]', ""),
        (SECURED, 'mechanisms = ["PLAIN"]', 'mechanisms = ["SCRAM-SHA-512"]'),
        (SSL + TLS13, 'min_version = "1.3"', ""),
    ],
)
def test_the_check_asks_for_the_setting_that_admits_whom_kafka_did(machine, check, properties, setting, other):
    check(properties, 0)
    file = Path("node3001.toml")
    file.write_text(file.read_text().replace(setting, other))
    assert f"set {setting} in" in machine.check(5)


def test_a_file_for_mtls_from_an_earlier_release_still_passes(machine, check):
    check(MTLS, 0)
    file = Path("node3001.toml")
    file.write_text(re.sub("client_certificates.*", "", file.read_text()))
    machine.check(0)


def keystore_of(issued):
    """Write the keystore, and return the property that names it."""
    Path("keystore").touch(0o600)
    Path("keystore").write_text(issued.key.read_text() + issued.pem.read_text())
    return "ssl.keystore.location=keystore\n"


def test_a_controllers_certificate_that_peers_would_refuse_is_an_obstacle(check, root):
    assert "needs serverAuth and clientAuth" in check(SSL + keystore_of(root.issue_for_server("k1")), 5)


async def try_port(root, issued, has_sasl, version=ssl.TLSVersion.TLSv1_3, mechanism="PLAIN"):
    """The error code of a request that only super users may send, or of the login; None if TLS fails."""
    context = ssl.create_default_context(cafile=root.pem)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.maximum_version = version
    if issued is not None:
        context.load_cert_chain(issued.pem, issued.key)
    port = kafka_properties.PEER_PORT + 300
    async with await trio.open_ssl_over_tcp_stream(
        "localhost", port, ssl_context=context, https_compatible=True
    ) as stream:
        client = Client(stream)
        try:
            if has_sasl:
                answer = await client.ask(apis.SASL_HANDSHAKE, 1, SaslHandshakeRequest(mechanism))
                assert answer.mechanisms == ("PLAIN",)
                if answer.error_code:
                    return answer.error_code
                await give(client, b"\0admin\0hunter2")
            return (await client.ask(apis.DESCRIBE_CLUSTER, 1, DescribeClusterRequest(endpoint_type=2))).error_code
        except (trio.BrokenResourceError, EOFError):
            return None


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize(
    ("has_sasl", "client_auth"),
    [
        (False, "none"),
        (True, "required"),
        pytest.param(False, "requested", marks=pytest.mark.before_release),
        pytest.param(False, "required", marks=pytest.mark.before_release),
        pytest.param(True, "none", marks=pytest.mark.before_release),
        pytest.param(True, "requested", marks=pytest.mark.before_release),
    ],
)
def test_a_node_admits_whom_kafka_did_also_with_a_new_certificate(machine, stores, root, has_sasl, client_auth):
    alice = root.issue()  # She is no super user, so she is served only as the SASL user.
    clients = (None, root.issue_for_server("localhost"), alice)
    expected = {"none": [0, 0, 0], "requested": [0, None, 0], "required": [None, None, 0]}[client_auth]

    def check_clients():
        assert [trio.run(try_port, root, issued, has_sasl) for issued in clients] == expected
        assert trio.run(try_port, root, alice, has_sasl, ssl.TLSVersion.TLSv1_2) is None
        if has_sasl:
            assert trio.run(try_port, root, alice, True, ssl.TLSVersion.TLSv1_3, "SCRAM-SHA-256") == 33

    listener = f"{SECURED if has_sasl else SSL}{TLS13}{OWN_CLIENT_AUTH}={client_auth}\n"
    with migrated(machine, stores + keystore_of(root.issue("localhost")) + listener, ADMIN) as told:
        export = re.search("export .*", told)[0] + (" YAKT_PASSWORD=hunter2" if has_sasl else "")
        subprocess.run(f"{export}; {shlex.join(yakt_command('snapshot', 'save', 'backup'))}", shell=True, check=True)
        check_clients()
        keystore_of(root.issue("localhost"))
        eventually(Path("log").read_text, lambda text: "certificate read again" in text)
        check_clients()


def test_a_rule_without_an_exact_translation_stops_a_migration_but_not_a_node(check, machine):
    properties = MTLS + AUTHORIZER + SUPER + "ssl.principal.mapping.rules=RULE:{}/x/,DEFAULT\n"
    doubt = "rule 1 of `principal` in [tls] could give another user"
    assert doubt in check(properties.format("[&&a]"), 5)
    [file] = Path().glob("node*.toml")
    assert doubt in machine.run(f"check-config {file}", 0)
    assert doubt not in check(properties.format("[a]"), 0)
