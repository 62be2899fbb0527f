"""Plants a secret in every input that can have one, garbles the input as people do, and searches all that is shown.

In the inputs, § stands for a password and ¶ for the lines of a private key. `YAKT_SECRET_SEEDS=50` searches longer.
"""

import base64
import io
import os
import random
import re
import shlex
import socket
import sys
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.http.nodes import open_nodes
from yakt import cli
from yakt.console.translation import translate_line
from yakt.errors import YaktError
from yakt.ops.command_config.client_settings import load_client_settings
from yakt.shell import prompt

pytestmark = [pytest.mark.processes, pytest.mark.slow]

SEEDS = range(int(os.environ.get("YAKT_SECRET_SEEDS", "1")))
TRACE = re.compile(r"(?i)[qxzj]{2}7[qxzj]{2}Pw")
"""Each word of a secret has this form, also after a change of case."""
SEPARATORS = (
    "",
    "",
    "",
    " ",
    " ",
    " ",
    ",",
    ";",
    "=",
    ":",
    "/",
    "@",
    "#",
    '"',
    "'",
    "\\",
    ".",
    "-",
    " -",
    "$",
    "}",
    "ü",
)

SSL = "listener.name.x.ssl"
JAAS = 'a.PlainLoginModule required username="bob" password="§";'
LINES = (
    "auth bob password=§",
    "auth bob §",
    "login bob:§",
    'SCRAM SET bob password="§" mechanism=SCRAM-SHA-512',
    "scram set bob --iterations 8192 --password §",
    "scram set bob SCRAM-SHA-256=[password=§]",
    f"config set broker/11 {SSL}.keystore.location=/a.jks {SSL}.keystore.password=§",
    f"config set broker/11 {SSL}.keystore.location=/a.jks,{SSL}.keystore.password=§",
    f'config set broker/11 log.retention.ms=7d --config {SSL}.key.password="§"',
    f'config set broker/11 {SSL}.keystore.type=PEM {SSL}.keystore.key="¶"',
    f"config set broker/11 listener.name.x.plain.sasl.jaas.config={JAAS}",
    'config set broker/11 ssl.protocol=TLS rsm.config.access.key="§"',
    'config set broker/11 sasl.oauthbearer.jwks.endpoint.url="https://bob:§@localhost/keys"',
    f"config set topic/t retention.ms=5 {SSL}.key.password=§",
    f"config delete broker/11 {SSL}.key.password=§",
)
ARGUMENTS = (
    *(
        f"{command} {login}"
        for command in ("topic list", "shell", "snapshot save backup", "roll --dry-run", "reassign plan plan.json")
        for login in ("--user bob:§", "--user bob §", "--password §", "--password=§", "-p §", "-p§")
    ),
    "--user bob § topic list",
    "--password § snapshot save backup",
    "status --server https://bob:§@localhost",
    "status --cert a.pem --key=¶",
    "summary --bootstrap-server bob:§@localhost:1",
    "summary --bootstrap-server localhost:1 --command-config sasl.password=§",
    "roll --dry-run --bootstrap-server SASL_SSL://bob:§@localhost:1",
    "follow bob:§@localhost:1",
)
VARIABLES = (
    "YAKT_SERVER=bob:§@localhost",
    "YAKT_USER=bob:§",
    "YAKT_USER=bob YAKT_PASSWORD=§",
    "YAKT_CERT=a YAKT_KEY=¶",
)
HEADERS = ("Basic bob:§", "Bearer §", "§")
URLS = ("/v1/topics?user=bob&password=§", "/v1/topics?limit=1;password=§", "/v1/topics&password=§")
SASL = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
PROVIDER = (
    "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"
)
CLIENT_FILES = (
    f"{SASL}sasl.jaas.config={JAAS}\n",
    f"{SASL}sasl.password=§\nsasl.username=bob\n",
    f"{SASL}{PROVIDER}sasl.username=bob\nsasl.password=${{env:PW:-§}}\n",
    f"{SASL}sasl.username=bob\nsasl.password=${{file:a:pw:-§}}\n",
    "security.protocol=SSL\nssl.truststore.location=a.jks\nssl.truststore.password=§\n",
    "security.protocol=SSL\nssl.keystore.key=¶\nssl.key.password=§\nssl.truststore.location=¶\n",
    "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.client.secret=§\n"
    "sasl.oauthbearer.token.endpoint.url=http://bob:§@localhost/\n",
)
JAVA_OPTIONS = ("-Djava.security.auth.login.config=jaas -Djavax.net.ssl.keyStorePassword=§",)
SERVER = (
    "process.roles=controller\nlog.dirs=data\ncontroller.listener.names=X\nlisteners=X://127.0.0.1:9093\n"
    "controller.quorum.voters=1@127.0.0.1:9093\nlistener.security.protocol.map=X:SASL_SSL\n"
    "sasl.enabled.mechanisms=PLAIN\nnode.id=1\n"
)
SERVER_LINES = (
    "ssl.keystore.key=¶\nssl.key.password=§\n",
    "#ssl.keystore.key=¶\n",
    f"num.partitions=1\nssl.key.password=§\n{SSL}.keystore.location=a.jks\n{SSL}.keystore.password=§\n",
    'listener.name.x.plain.sasl.jaas.config=a.PlainLoginModule required \\\n username="bob" \\\n password="§" \\\n'
    ' user_bob="§" \\\n user_ann="§";\n',
    "listener.name.x.plain.sasl.jaas.config=a.PlainLoginModule required username=bob password=§ user_ann=§;\n",
    "min.insync.replicas=1\nrsm.config.secret.key=§\n",
)
NODE = '[cluster]\nid = "c"\nvoters = [{ id = 1, address = "127.0.0.1:1" }]\n[node]\nid = 1\ndata = "d"\n'
NODE_TABLES = (
    '[access]\nfirst_user = "bob"\nfirst_password = "§"\n',
    '[tls]\ncertificate = """¶"""\nkey = """¶"""\nauthorities = "a"\n',
    '[controller]\nbroker_properties = ["log.retention.ms=1", "ssl.key.password=§"]\n',
    '[http]\nadvertised = "https://bob:§@localhost:1"\n',
)
MISTAKES = (
    *((" ", new) for new in (",", ", ", ";", "", "\u00a0", " \\\n")),
    *(("=", new) for new in (" ", " = ", "= ", ":", ": ", "", "==")),
    *(('"', new) for new in ("", "'", "\u201c", '""', '\\"')),
    *(("\n", new) for new in (" ", ",", "", "\\\n", "\n#", "\r\n", " \n", "\n\n")),
    ("\\\n", "\n"),
    ("§", "\n§"),
    ("password", "pasword"),
    ("password", "PASSWORD"),
    ("auth ", "atuh "),
    ("config set", "confg set"),
    ("broker/", "brokers/"),
)


def garbled(text, chance):
    """The text with one kind of mistake, in one place or in all."""
    old, new = chance.choice([mistake for mistake in MISTAKES if mistake[0] in text])
    if chance.random() < 0.2:
        return text.replace(old, new)
    place = chance.choice(list(re.finditer(re.escape(old), text)))
    return text[: place.start()] + new + text[place.end() :]


def word(chance):
    return "{}{}7{}{}Pw9".format(*chance.choices("qxzjQXZJ", k=4))


def variants(templates, chance, count):
    """Each template as it is, and with mistakes."""
    for template in templates:
        text = with_key(template, chance)
        yield with_password(text, chance)
        for _ in range(count):
            yield with_password(garbled(text, chance), chance)


def with_key(text, chance):
    label = "PRIVATE KEY-----"
    lines = [f"-----BEGIN {label}", f"{word(chance)}/+{word(chance)}", f"{word(chance)}==", f"-----END {label}"]
    return text.replace("¶", " \\\n".join(lines))


def with_password(text, chance):
    return text.replace("§", word(chance) + chance.choice(SEPARATORS) + word(chance) + chance.choice(("", "", "==")))


def run(*words):
    with suppress(SystemExit):
        cli.main(words)


def load(text):
    Path("client").write_text(text)
    try:
        print(load_client_settings(Path("client")))
    except YaktError as exc:
        print(exc)


# Each of these functions uses one kind of input, prints what a user would see, and yields each input after its use.


def lines_over_http(node, chance):
    for text in variants(LINES, chance, 25):
        print(node.lines(text, "CONFIG GET broker/11"))
        yield text


def lines_in_the_shell(node, chance):
    history = prompt._open_history()
    for text in variants((*LINES, "§"), chance, 25):
        prompt.history_path().write_text("")
        history.append_string(text)
        print(prompt.history_path().read_text())
        for line in text.split("\n"):
            try:
                print(node.lines(translate_line(line, warn=print)))
            except ValueError as exc:
                print(exc)
        yield text


def lines_as_arguments(_node, chance):
    for text in variants(LINES, chance, 10):
        try:
            words = shlex.split(text)
        except ValueError:
            words = text.split()
        run(*words)
        yield text


def options_and_variables(node, chance):
    def planted(template):
        return [with_password(with_key(one, chance), chance) for one in template.split()]

    for words in map(planted, ARGUMENTS):
        run(*words)
        yield words
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("YAKT_PASSWORD", "right")
        node.lines("SCRAM SET ann password=right")
        for login in (["--user", "ann"], ["--user=ann"]):
            run("status", *login, "qx7zjPw9")
            yield login
    for assignments in map(planted, VARIABLES):
        with pytest.MonkeyPatch.context() as environment:
            for assignment in assignments:
                environment.setenv(*assignment.split("=", 1))
            run("status")
        yield assignments


def http_requests(node, chance):
    for text in variants(HEADERS, chance, 2):
        for header in (quote(text, " :"), f"Basic {base64.b64encode(text.encode()).decode()}"):
            print(node.get("/v1/topics", headers={"Authorization": header}))
        yield text
    for text in variants(URLS, chance, 0):
        print(node.get(quote(text, "/?&=;")))
        yield text
    for text in variants(['{"name": "u", "partitions": 1, "configs": {"sasl.password": "§"}}'], chance, 10):
        print(node.post("/v1/topics", text.encode()))
        yield text


def files_of_clients(_node, chance):
    for text in variants(CLIENT_FILES, chance, 30):
        load(text)
        yield text
    sections = variants([f"KafkaClient {{\n{JAAS}\n}};\n"], chance, 40)
    for section, options in zip(sections, variants(JAVA_OPTIONS, chance, 40), strict=True):
        Path("jaas").write_text(section)
        with pytest.MonkeyPatch.context() as environment:
            environment.setenv("KAFKA_OPTS", options)
            load(SASL)
        yield section, options


def files_of_servers(_node, chance):
    for number, text in enumerate(variants(SERVER_LINES, chance, 20)):
        Path("server").write_text(SERVER + text)
        run("example-config", "--from-kafka", "server", f"out{number}")
        print([file.read_text() for file in Path(f"out{number}").glob("*.toml")])
        yield text
    for text in variants(NODE_TABLES, chance, 15):
        Path("node.toml").write_text(NODE + text)
        run("check-config", "node.toml")
        yield text


def what_the_node_has_kept(node, _chance):
    replies = node.lines("HISTORY broker/11 say=true", "BLAME broker/11", "LOG from=0", "SCRAM LIST", "HEALTH")
    assert "/a.jks" in str(replies)
    print(*replies, node.get("/metrics"), *node.log, sep="\n")
    run("log", str(node.config.node.data))
    yield "all earlier inputs"


USES = (
    lines_over_http,
    lines_in_the_shell,
    lines_as_arguments,
    options_and_variables,
    http_requests,
    files_of_clients,
    files_of_servers,
    what_the_node_has_kept,
)


@pytest.fixture
def node(tmp_path, monkeypatch):
    """A node, which is all that the commands of this process can reach, whatever a mistake turns into an address."""
    with open_nodes(tmp_path, 1) as [started]:
        started.lines("BROKER REGISTER 11 host=localhost port=1 session=3600000 timeout=60000", "BROKER HEARTBEAT 11")
        started.lines("TOPIC CREATE t partitions=1")
        look_up = socket.getaddrinfo

        def look_up_node(host, port, *more, **options):
            if port not in (0, started.port, started.config.line.listen.port):
                raise socket.gaierror(socket.EAI_NONAME, "only the node can be reached")
            return look_up("127.0.0.1", port, *more, **options)

        monkeypatch.setattr(socket, "getaddrinfo", look_up_node)
        monkeypatch.setenv("YAKT_SERVER", str(started.config.line.listen))
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
        monkeypatch.setattr(sys, "stdin", io.StringIO())
        monkeypatch.chdir(tmp_path)
        yield started


@pytest.mark.parametrize("seed", SEEDS)
def test_no_output_log_or_history_shows_a_secret(node, capsys, seed):
    chance = random.Random(seed)
    leaks = {}
    for use in USES:
        size = 0
        for given in use(node, chance):
            shown = "".join(capsys.readouterr())
            size += len(shown)
            for trace in TRACE.finditer(shown):
                around = shown[max(0, trace.start() - 80) : trace.end() + 40]
                leaks.setdefault(trace[0], f"{use.__name__}: {given!r} shows {around!r}")
        assert size > 0, use
    assert not leaks, "\n".join(leaks.values())
