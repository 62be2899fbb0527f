"""A file of the user's that a server's settings name is installed like the server's key, unless it is unusable."""

import base64
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.ops.apply.mocks import append, change, dry_run, install, put_on_host, refused, replace
from tests.support.init_directories import CLUSTER, files, forbid, init, yakt
from yakt.ops.apply.facts import Directory, Found
from yakt.ops.apply.script_input import staging_commands
from yakt.ops.apply.wanted import goal_of
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.own_files import named_paths
from yakt.ops.directory.reading import read

APPS = "listener.name.apps."
PASSWORD = "hunter22"
STORE = BROKER.config / "apps.pem"


def openssl(*words):
    subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True)


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    """Key stores by name."""
    place = tmp_path_factory.mktemp("company")
    stores = {}
    for name, days in (("first", 100), ("renewed", 200), ("ending", 13)):
        key, certificate = place / f"{name}.key", place / f"{name}.crt"
        request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kafka"
        request += " -addext subjectAltName=DNS:b2"
        openssl(*request.split(), "-days", days, "-keyout", key, "-out", certificate)
        stores |= {name: key.read_bytes() + certificate.read_bytes(), f"{name}.crt": certificate.read_bytes()}
    stores["mixed"] = key.read_bytes() + stores["first.crt"]

    conversions = {
        "p12": ("pkcs12", "-export", "-inkey", key, "-in", certificate, "-passout", f"pass:{PASSWORD}"),
        "traditional": ("ec", "-in", key),
        "encrypted": ("pkcs8", "-topk8", "-in", key, "-passout", f"pass:{PASSWORD}"),
    }
    for name, words in conversions.items():
        openssl(*words, "-out", place / name)
        stores[name] = (place / name).read_bytes() + (b"" if name == "p12" else certificate.read_bytes())
    openssl("x509", "-in", certificate, "-outform", "DER", "-out", place / "der")
    openssl("pkcs12", "-export", "-nokeys", "-in", certificate, "-passout", f"pass:{PASSWORD}", "-out", place / "bare")
    stores |= {"der": (place / "der").read_bytes(), "p12 without key": (place / "bare").read_bytes()}
    return stores | {"empty": b"", "half of p12": stores["p12"][:400]}


def add_listener(store, name="apps.pem", more=""):
    settings = "b2/server.properties"
    replace("listeners=CLIENTS://:9092", "listeners=CLIENTS://:9092,APPS://:9093", settings)
    replace("map=CLIENTS:SSL", "map=APPS:SSL,CLIENTS:SSL", settings)
    append(f"{APPS}ssl.keystore.location=/etc/kafka/{name}\n{more}", settings)
    put(store, name)


def put(data, name="apps.pem", host="b2"):
    (CLUSTER / host / name).parent.mkdir(exist_ok=True)
    (CLUSTER / host / name).write_bytes(data)


def staged_files(hosts):
    """What the run has prepared for its only switch, by name."""
    [switch] = hosts.prepare.call_args.args[0]
    commands = map(shlex.split, staging_commands(goal_of(read(CLUSTER.absolute())), switch, "run"))
    return {words[1]: base64.b64decode(words[3]) for words in commands if words[0] == "stage_file"}


def move_away_as_advised(hosts, server, said):
    [(path, host)] = set(re.findall(r"run `sudo mv (\S+) \1\.old` on (\w+)", said))
    assert host == server.host
    put_on_host(hosts, server, Path(path), None)


@pytest.mark.parametrize(
    ("value", "paths"),
    [
        ("/etc/kafka/ssl/apps.p12", ["ssl/apps.p12"]),
        ('Module required keyTab="/etc/kafka/b.keytab" principal="x";', ["b.keytab"]),
        ("${file:/etc/kafka/secrets.properties:key},/etc/kafka/b", ["b", "secrets.properties"]),
        ("/etc/kafka/../shadow", []),
        ("/etc/kafka/a/../../shadow", []),
        ("/etc/kafka/$(reboot)", []),
        ("/etc/kafka-clients/a /srv/etc/kafka/a", []),
    ],
)
def test_only_plain_paths_below_the_servers_directory_are_named(value, paths):
    assert named_paths(BROKER, f"key={value}\n#other=/etc/kafka/commented") == [BROKER.config / path for path in paths]


@pytest.mark.slow
def test_a_new_or_renewed_store_restarts_its_broker(hosts, nodes, company):
    add_listener(company["first"])
    assert "apps.pem" in dry_run().partition("b2: broker 12: restart: ")[2]
    install(hosts)
    dry_run(status=0)
    put(company["renewed"])
    assert dry_run().endswith("b2: broker 12: restart: apps.pem")


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize(
    ("store", "more", "words"),
    [
        ("mixed", "", "its key is not that of its first certificate"),
        ("first.crt", "", "lacks its private key"),
        ("empty", "", "is empty"),
        ("der", "", "is a certificate or a key in DER"),
        (
            "p12 without key",
            f"{APPS}ssl.keystore.type=PKCS12\n{APPS}ssl.keystore.password={PASSWORD}",
            "no private key",
        ),
        ("traditional", "", "not in PKCS #8"),
        ("encrypted", "", f"set {APPS}ssl.key.password"),
        ("encrypted", f"{APPS}ssl.key.password={PASSWORD}!", "password is wrong"),
        ("first", f"{APPS}ssl.keystore.password={PASSWORD}", "Kafka refuses ssl.keystore.password"),
        ("first", f"{APPS}ssl.keystore.type=JKS", f"set {APPS}ssl.keystore.type=PEM"),
        ("p12", "", f"set {APPS}ssl.keystore.type=PKCS12"),
        ("p12", f"{APPS}ssl.keystore.type=PKCS12", "needs a password"),
        ("p12", f"{APPS}ssl.keystore.type=PKCS12\n{APPS}ssl.keystore.password={PASSWORD}!", "cannot be opened"),
        ("half of p12", f"{APPS}ssl.keystore.type=PKCS12\n{APPS}ssl.keystore.password={PASSWORD}", "is truncated"),
    ],
)
def test_a_bad_store_is_named_without_a_secret_and_changes_no_server(hosts, nodes, company, store, more, words):
    add_listener(company[store], more=more)
    said = refused()
    assert words in said.partition("b2: broker 12: b2/apps.pem ")[2]
    assert (PASSWORD in said, "BEGIN" in said, hosts.prepare.called) == (False, False, False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("store", "name", "more"),
    [
        ("p12", "ssl/apps.p12", f"{APPS}ssl.keystore.type=PKCS12\n{APPS}ssl.keystore.password={PASSWORD}"),
        ("p12", "apps", f"{APPS}ssl.keystore.type=pkcs12\n{APPS}ssl.keystore.password=${{env:PASSWORD}}"),
        ("encrypted", "apps.pem", f"{APPS}ssl.key.password={PASSWORD}"),
    ],
)
def test_a_good_store_is_staged_byte_for_byte_and_git_ignores_it(goal, hosts, nodes, company, store, name, more):
    (CLUSTER / ".gitignore").write_text("*.key\n")
    (CLUSTER / "admin/.init-record").unlink()
    add_listener(company[store], name, more)
    hosts.prepare.side_effect = OSError("far enough")
    install(hosts)
    change(hosts, goal.brokers[1], is_stale=True)
    assert "far enough" in yakt("apply cluster --yes", status=1)

    assert staged_files(hosts)[name.replace("/", "%")] == company[store]
    ignored = files()[".gitignore"].decode().splitlines()
    assert f"*{Path(name).suffix}" in ignored or f"/*/{name}" in ignored


def test_a_hosts_unknown_file_stays_even_with_overwrite_until_it_is_moved_away(goal, hosts, nodes, company):
    add_listener(company["first"])
    install(hosts)
    put_on_host(hosts, goal.brokers[1], STORE, company["ending"])

    said = dry_run("--overwrite b2", status=0)
    assert "/etc/kafka/apps.pem differs from b2/apps.pem" in said
    assert "b2: /etc/kafka/apps.pem has a certificate that expires at" in said
    assert said.endswith("except for the files that the warnings name.")
    move_away_as_advised(hosts, goal.brokers[1], said)
    assert dry_run().endswith("b2: broker 12: restart: apps.pem")


@pytest.mark.slow
@pytest.mark.parametrize("recording", ["apply cluster --yes", "init cluster --update"])
def test_a_file_stays_although_the_directory_has_its_text_for_another_host_or_path(goal, hosts, nodes, recording):
    append("a=${file:/etc/kafka/users.properties:a}\nb=${file:/etc/kafka/other.properties:b}")
    for broker in goal.brokers:
        put(b"a=old", "users.properties", broker.host)
    install(hosts)
    for broker in goal.brokers:
        put_on_host(hosts, broker, BROKER.config / "users.properties", b"a=renewed")
    put(b"a=renewed", "users.properties", "n1")
    put(b"a=renewed", "other.properties")
    put_on_host(hosts, goal.brokers[1], BROKER.config / "other.properties", b"a=renewed")

    yakt(recording)
    assert re.findall(r"differs from (\w+)/", dry_run(status=0)) == ["b2", "b3"]

    # The copy that the warning advises makes the host's version known, so that the next renewal replaces it.
    put(b"a=again", "users.properties", "n1")
    assert "n1: broker 11: restart: users.properties" in dry_run()


@pytest.mark.slow
@pytest.mark.parametrize("store", ["empty", "mixed", "p12", "encrypted"])
def test_a_bad_store_is_refused_only_if_it_would_replace_one_from_the_directory(goal, hosts, nodes, company, store):
    add_listener(company["first"])
    install(hosts)
    put(company[store])
    assert "b2: broker 12: b2/apps.pem " in refused()

    put_on_host(hosts, goal.brokers[1], STORE, company["renewed"])
    append("num.io.threads=9", "b2/server.properties")
    plan, _, warning = dry_run("--overwrite b2").partition(" yakt: warning: ")
    assert plan.endswith("restart: server.properties (num.io.threads)")
    assert ("into the directory. b2/apps.pem " in warning, "sudo mv" in warning) == (True, False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("data", "more"),
    [
        (bytes.fromhex("3082040030820300306006092a864886f70d01050d"), "ssl.keystore.type=BCFKS"),
        (b"", "ssl.keystore.type=PKCS11"),
        (b"", "ssl.engine.factory.class=com.example.Engines"),
    ],
)
def test_a_store_that_only_a_plug_in_can_read_is_not_judged(nodes, data, more):
    add_listener(data, "apps.store", APPS + more)
    assert "apps.store" in dry_run().partition("b2: broker 12: restart: ")[2]


@pytest.mark.slow
def test_a_node_is_checked_with_the_file_that_stays_on_its_host(goal, hosts, nodes):
    append('[tokens]\nkey_file = "/etc/yakt/tokens.key"', "n2/node.toml")
    put(b"stale", "tokens.key", "n2")
    put_on_host(hosts, goal.nodes[1], NODE.config / "tokens.key", b"renewed")
    hosts.prepare.side_effect = OSError("far enough")
    assert "far enough" in yakt("apply cluster --yes", status=1)

    staged = staged_files(hosts)
    assert b'key_file = "/etc/yakt/tokens.key"' in staged["checked-node.toml"]
    assert b'"/run/yakt-apply/stage-run/yakt/node2.key"' in staged["checked-node.toml"]
    assert "tokens.key" not in staged


@pytest.mark.slow
def test_a_broker_is_judged_by_the_certificate_that_stays_on_its_host(goal, hosts, nodes, company):
    append("listener.name.controller.ssl.keystore.location=/etc/kafka/apps.pem", "b2/server.properties")
    put(company["first"])
    assert "locks out the brokers: User:CN=kafka" in refused()
    put_on_host(hosts, goal.brokers[1], STORE, files()["b2/broker12.pem"])
    assert "lock" not in dry_run()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["apps.pem", "ssl/apps.p12"])
def test_an_unreadable_store_is_skipped_with_a_warning_until_it_is_readable(hosts, nodes, company, monkeypatch, name):
    add_listener(company["first"], name)
    with monkeypatch.context() as patch:
        forbid(patch, f"b2/{name}")
        install(hosts)
        said = dry_run(status=0)
    assert (said.count("warning:"), f"warning: b2/{name} cannot be read (Permission denied)" in said) == (1, True)
    assert said.endswith("except for the files that the warnings name.")
    assert dry_run().endswith(f"b2: broker 12: restart: {Path(name).name}")


@pytest.mark.slow
def test_new_settings_must_fit_the_file_that_stays_on_the_host(goal, hosts, nodes, company):
    add_listener(company["first"])
    install(hosts)
    (CLUSTER / "admin/.applied").unlink()
    put(company["encrypted"])
    append(f"{APPS}ssl.key.password={PASSWORD}", "b2/server.properties")
    said = refused()
    assert "the host's /etc/kafka/apps.pem has no encrypted key" in said
    move_away_as_advised(hosts, goal.brokers[1], said.partition("has no encrypted key")[2])
    assert "is encrypted with PBES2, which Kafka cannot read on Java 17" in dry_run("--overwrite b2")


@pytest.mark.slow
def test_a_problem_with_which_the_broker_runs_already_stops_no_other_edit(hosts, nodes, company):
    add_listener(company["mixed"], more="plugin.file=/etc/kafka/empty")
    put(b"", "empty")
    install(hosts)
    append("num.io.threads=9")
    dry_run()


@pytest.mark.slow
def test_a_pasted_ca_with_a_no_break_space_is_named(nodes, company):
    add_listener(company["first"], more=f"{APPS}ssl.truststore.location=/etc/kafka/company-ca.pem")
    put(company["first.crt"].replace(b"\nM", "\n\N{NO-BREAK SPACE}M".encode(), 1), "company-ca.pem")
    assert "b2/company-ca.pem has a damaged certificate" in refused()


@pytest.mark.slow
@pytest.mark.parametrize(("host", "is_warned"), [("b2", False), ("b3", True)])
def test_a_certificate_for_another_host_gets_a_warning(nodes, company, host, is_warned):
    add_listener(company["first"])
    replace("CLIENTS://b2:9092", "CLIENTS://b2:9092,APPS://b2:9093", "b2/server.properties")
    replace("APPS://b2", f"APPS://{host}", "b2/server.properties")
    init("--update")
    assert ("apps.pem is not for" in dry_run()) == is_warned


@pytest.mark.slow
@pytest.mark.parametrize("name", ["link.pem", "my apps.pem"])
def test_a_file_that_cannot_be_installed_is_named(hosts, nodes, name):
    append(f"plugin.file=/etc/kafka/{name}", "b2/server.properties")
    (CLUSTER / "b2/link.pem").symlink_to("gone")
    put(b"key", "my apps.pem")
    install(hosts)
    assert f"warning: b2/{name} is not installed as /etc/kafka/{name}" in dry_run(status=0)


@pytest.mark.slow
def test_a_store_that_neither_the_host_nor_the_directory_has_is_named(goal, hosts, nodes):
    change(hosts, goal.brokers[1], missing_files=["/etc/kafka/apps.pem"])
    dry_run(status=0)  # The broker runs, and this run would not restart it.
    append("ssl.truststore.location=/etc/kafka/apps.pem", "b2/server.properties")
    assert "which the host lacks: correct the path, or put the file as b2/apps.pem into the directory" in refused()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "is_needed"),
    [
        (("#", "#"), True),
        (("APPS:SASL_SSL", "APPS:SSL"), False),
        ((",APPS://:9093", ""), False),
        (("apps.gssapi.sasl", "apps.sasl"), False),
        (("principal=", "isInitiator=false principal="), False),
        (("\nnode.id", "\nsasl.enabled.mechanisms=PLAIN\nnode.id"), False),
        (("\nnode.id", f"\nsasl.enabled.mechanisms=PLAIN\n{APPS}sasl.enabled.mechanisms=PLAIN,GSSAPI\nnode.id"), True),
    ],
)
def test_a_missing_or_empty_keytab_is_refused_only_if_the_broker_logs_in_with_it(goal, hosts, nodes, edit, is_needed):
    settings = "b2/server.properties"
    replace("listeners=CLIENTS://:9092", "listeners=CLIENTS://:9092,APPS://:9093", settings)
    replace("map=CLIENTS:SSL", "map=APPS:SASL_SSL,CLIENTS:SSL", settings)
    append(f'{APPS}gssapi.sasl.jaas.config=Module required keyTab="/etc/kafka/b.keytab" principal="b";', settings)
    replace(*edit, settings)
    status = 1 if is_needed else 5

    change(hosts, goal.brokers[1], missing_files=["/etc/kafka/b.keytab"])
    assert "names /etc/kafka/b.keytab, which the host lacks" in dry_run(status=status)
    change(hosts, goal.brokers[1], missing_files=[])
    put(b"", "b.keytab")
    assert "b2/b.keytab is no keytab" in dry_run(status=status)


@pytest.mark.slow
def test_nobody_is_advised_to_copy_another_brokers_key(goal, hosts, nodes):
    change(hosts, goal.brokers[1], missing_files=["/etc/kafka/broker11.pem"])
    append("rlmm.config.ssl.keystore.location=/etc/kafka/broker11.pem", "b2/server.properties")
    assert "so name /etc/kafka/broker12.pem instead" in dry_run()
    append("remote.log.storage.system.enable=true", "b2/server.properties")
    assert "so name /etc/kafka/broker12.pem instead" in refused()


@pytest.mark.slow
@pytest.mark.parametrize(("name", "action"), [("company.pem", "reload"), ("tokens.key", "restart")])
def test_a_node_reloads_only_the_own_files_that_it_can(hosts, nodes, company, name, action):
    replace("/etc/yakt/ca.pem", "/etc/yakt/company.pem", "n2/node.toml")
    append('[tokens]\nkey_file = "/etc/yakt/tokens.key"', "n2/node.toml")
    for file in ("company.pem", "tokens.key"):
        put(company["first.crt"], file, "n2")
    install(hosts)
    put(company["renewed.crt"], name, "n2")
    if name == "company.pem":
        assert "n2: company.pem has another CA" in refused()
    assert f"n2: node 2: {action}: {name}" in dry_run("--accept ca.pem")


@pytest.mark.slow
def test_an_update_adds_the_new_patterns_once(in_cluster, company):
    (CLUSTER / "admin/.init-record").unlink()
    (CLUSTER / ".gitignore").write_text("*.key\n")
    add_listener(company["first"], "apps")
    init("--update")
    assert {"*.p12", "*.jks", "*.keytab", "/*/apps"} <= set(files()[".gitignore"].decode().splitlines())
    replace("/*/apps\n", "", ".gitignore")
    init("--update")
    assert b"/*/apps" not in files()[".gitignore"]


# --- other CAs


RECIPE = "applications.md#a-listener-for-applications"
EVERYWHERE = ("admin", "n1", "n2", "n3", "b2", "b3")


@pytest.mark.slow
@pytest.mark.parametrize("places", [EVERYWHERE, ("b3",), ("n2",)])
def test_another_ca_among_the_clusters_own_is_refused_until_it_is_accepted(hosts, nodes, company, places):
    for place in places:
        append(company["first.crt"].decode(), f"{place}/ca.pem")
    assert RECIPE in init("--update")
    assert re.search(f"{places[-1]}.*: ca.pem has another CA.*{RECIPE}.*--accept ca.pem", refused())
    assert not hosts.prepare.called
    assert "ca.pem has another CA" in dry_run("--accept ca.pem")


@pytest.mark.slow
@pytest.mark.parametrize("task", ["--renew", "--rotate-ca trust", "--add-brokers b4"])
def test_a_ca_that_the_servers_already_trust_stops_no_run_but_a_further_one_does(hosts, nodes, company, task):
    for place in EVERYWHERE:
        append(company["first.crt"].decode(), f"{place}/ca.pem")
    install(hosts)
    init(task)
    found, _ = hosts.inspect.return_value
    for server, setup in goal_of(read(CLUSTER.absolute())).servers.items():
        found.setdefault(server, Found(directories=dict.fromkeys(setup.directories, Directory())))
    assert "another CA" not in dry_run()

    append(company["renewed.crt"].decode(), "b2/ca.pem")
    assert "b2: ca.pem has another CA" in refused()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("more", "is_warned"),
    [
        ("", True),
        (f"{APPS}ssl.principal.mapping.rules=DEFAULT", True),
        (f"{APPS}ssl.principal.mapping.rules=RULE:^(.*)$/company:$1/", False),
        (f"{APPS}ssl.principal.mapping.rules=RULE:^(CN=[^,]*),.*$/$1/", True),
        (f"{APPS}ssl.client.auth=none", False),
        ("listener.security.protocol.map=APPS:SASL_SSL,CLIENTS:SSL,CONTROLLER:SSL", False),
        (f"{APPS}ssl.truststore.location=/etc/pki/only-on-the-host.pem", True),
        (f"{APPS}ssl.truststore.location=/etc/kafka/ca.pem", False),
    ],
)
def test_a_listener_with_another_ca_is_refused_unless_it_keeps_those_names_apart(nodes, company, more, is_warned):
    add_listener(company["first"], more=f"{APPS}ssl.truststore.location=/etc/kafka/company-ca.pem\n{more}")
    put(company["first.crt"], "company-ca.pem")
    is_refused = is_warned and "only-on-the-host" not in more  # A run cannot see which CAs that store has.
    assert (RECIPE in dry_run(status=1 if is_refused else 5)) == is_warned
    assert (RECIPE in init("--update")) == is_warned


@pytest.mark.slow
def test_a_rotation_is_no_other_ca_but_that_of_another_cluster_is(in_cluster):
    assert not any("Another CA" in init(f"--rotate-ca {stage}") for stage in ("trust", "issue", "finish"))
    yakt("certs new other 1=n1")
    append(Path("other/ca.pem").read_text(), "b2/ca.pem")
    assert "Another CA is trusted in b2/ca.pem" in init("--update")
