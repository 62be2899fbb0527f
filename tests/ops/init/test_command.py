"""The files that `yakt init` writes, and the input that it refuses. tests/kafka/real/test_init.py starts them."""

import errno
import os
import shlex
import shutil
import signal
import ssl
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.support.recipes import blocks, recommended_controller
from yakt import __version__
from yakt.cli import main
from yakt.config.exposure import lockout_warning, port_warnings
from yakt.config.file import parse_config
from yakt.metadata import recommended
from yakt.net.certificates import name_problem, principal_of
from yakt.net.credentials import check_files
from yakt.ops.init.writing import write_files
from yakt.server.settings import controller_settings
from yakt.storage.properties import read_properties

pytestmark = pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is needed")
LOOPBACK = "127.0.0.1,127.0.0.2,127.0.0.3"
ODD_TEXT = "é😀 '\"\\u0041\\ $(touch x) `touch x` ${HOME} %h #=: \\"


def init(directory="cluster", hosts="n1,n2,n3", brokers="b1,b2,b3", release="4.4"):
    return main(["init", str(directory), f"--hosts={hosts}", f"--brokers={brokers}", f"--release-version={release}"])


def config_of(path):
    return parse_config(path.read_text(), str(path))


def properties(path):
    return read_properties(Path(path))


def everything():
    return {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")}


def flowing(text):
    return " ".join(text.split())


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def written(tmp_path_factory):
    """An empty directory may exist already."""
    directory = tmp_path_factory.mktemp("written")
    assert init(directory, hosts="n1=a,N2.example.=b,fd00::3=c", brokers="n1, b2=b,[fd00::4]=c") == 0
    return directory


@pytest.fixture
def cluster(written):
    return shutil.copytree(written, Path("cluster"))


def test_nodes_and_brokers_get_the_recommended_configuration(cluster):
    for node_id, host in enumerate(("n1", "n2.example", "fd00::3"), 1):
        config = config_of(cluster / host / "node.toml")
        assert (config.node.id, config.cluster.release_version, config.quorum.kraft_version) == (node_id, "4.4", 1)
        assert config.controller == recommended_controller()
        listeners = [(one.tls, one.listen.is_wildcard, one.advertised.host) for one in config.listeners.values()]
        assert listeners == [(True, True, host)] * 4
        assert (config.access.required, list(port_warnings(config)), lockout_warning(config)) == (True, [], None)

    broker = properties(cluster / "fd00::4/server.properties")
    for key, value, _ in (*recommended.BROKER_ACCESS, *recommended.BROKER_TIMEOUTS, *recommended.broker_replication()):
        assert broker[key] == str(value)
    assert (broker["advertised.listeners"], broker["broker.rack"]) == ("CLIENTS://[fd00::4]:9092", "c")
    assert broker["controller.quorum.bootstrap.servers"] == "n1:7401,n2.example:7401,[fd00::3]:7401"
    assert properties(cluster / "n1/server.properties")["broker.rack"] == "a"


def test_a_host_gets_only_its_own_keys_and_nobody_else_can_read_them(written):
    assert sorted(os.listdir(written / "b2")) == ["broker12.pem", "ca.pem", "create-reserves.sh", "server.properties"]
    of_node = {"ca.pem", "create-reserves.sh", "node.toml", "node2.key", "node2.pem", "yakt.service"}
    assert set(os.listdir(written / "n2.example")) == of_node
    assert [path for path in written.rglob("*") if path.stat().st_mode & 0o077] == []


def test_the_printed_commands_install_each_file_where_the_settings_expect_it(capsys):
    assert init(hosts="h1", brokers="h1") == main(["init", "cluster", "--add-clients", "shop"]) == 0
    printed = [line.strip() for line in capsys.readouterr().out.splitlines()]
    manual = blocks("operations.md", "sh", "Start the servers")[0].replace("VERSION", __version__)
    assert {line.partition("   #")[0] for line in manual.splitlines()} < set(printed)
    assert not any("yakt-machine" in line for line in printed)  # With that record, a node would never bootstrap.

    commands = [shlex.split(line) for line in printed if "install -D" in line]
    sources = {"yakt": "h1", "kafka": "h1", "prometheus": "admin", "USER": "clients/shop"}
    installed = {}
    for words in commands:
        owner = words[words.index("-o") + 1]
        target, *patterns = words[words.index("-t") + 1 :]
        source = Path("cluster", sources[owner])
        installed[owner] = {f"{target}/{path.name}" for pattern in patterns for path in source.glob(pattern)}

    def stores(path):
        return {value for key, value in properties(path).items() if key.endswith(".location")}

    tls = config_of(Path("cluster/h1/node.toml")).tls
    prometheus = yaml.safe_load(Path("cluster/admin/prometheus.yml").read_text())
    [job] = prometheus["scrape_configs"]
    assert "serve /etc/yakt/node.toml\n" in Path("cluster/h1/yakt.service").read_text()
    data = config_of(Path("cluster/h1/node.toml")).node.data
    assert f"\nRequiresMountsFor={data}\n" in Path("cluster/h1/yakt.service").read_text()
    assert installed["yakt"] == {"/etc/yakt/node.toml", *map(str, (tls.certificate, tls.key, tls.authorities))}
    assert installed["kafka"] == {"/etc/kafka/server.properties", *stores("cluster/h1/server.properties")}
    assert installed["prometheus"] == {*job["tls_config"].values(), *prometheus["rule_files"]}
    assert installed["USER"] > stores("cluster/clients/shop/client.properties")


@pytest.mark.slow_variants
@pytest.mark.parametrize("host", ["h1", "127.0.0.1"])
def test_the_steps_say_what_to_expect_and_where_to_type(host, capsys):
    assert init(hosts=host, brokers=host) == main(["init", "cluster", "--add-clients", "shop"]) == 0
    printed = flowing(capsys.readouterr().out)
    for said in ("UNKNOWN_TOPIC_OR_PARTITION is expected", "group such as shop.", f"{recommended.DEMOTION.key}=[]"):
        assert said in printed

    ports = [listener.listen.port for listener in config_of(Path("cluster", host, "node.toml")).listeners.values()]
    for said in ("Back on this machine", "foreground", *(f" {port} for " for port in (*ports, 9092))):
        assert (said in printed) == (host == "h1")


@pytest.mark.slow
def test_only_the_administrator_and_brokers_are_super_users_and_only_nodes_are_peers(cluster):
    lookalikes = "all-brokers,broker,broker11x,xbroker11,Broker11,Admin,n1"
    assert main(["init", "cluster", "--add-clients", lookalikes, "--add-brokers", "n2.example"]) == 0
    config = config_of(cluster / "n1/node.toml")
    broker = properties(cluster / "n2.example/server.properties")
    assert broker["ssl.principal.mapping.rules"] == config.tls.principal
    assert set(broker["super.users"].split(";")) == config.super_users

    super_users, peers = set(), set()
    for path in cluster.glob("admin/*.pem"):
        certificate = ssl.PEM_cert_to_DER_cert(path.read_text().partition("-----BEGIN PRIVATE")[0])
        if principal_of(certificate, config.tls.principal) in config.super_users:
            super_users.add(path.stem)
        fields = ssl._ssl._test_decode_cert(path)
        for voter in config.cluster.voters:
            if name_problem(fields, config.cluster.id, voter.id, [voter.address.host]) is None:
                peers.add((path.stem, voter.id))
    assert super_users == {"admin", "broker11", "broker12", "broker13", "broker14"}
    assert peers == {("node1", 1), ("node2", 2), ("node3", 3)}


def test_racks_and_paths_stay_text_in_every_file(tmp_path, capsys):
    directory = tmp_path / ODD_TEXT
    assert init(directory, hosts=f"127.0.0.1={ODD_TEXT}", brokers=f"127.0.0.2={ODD_TEXT}") == 0
    [login] = {line for line in capsys.readouterr().out.splitlines() if line.startswith("    . ")}
    assert subprocess.check_output(["sh", "-c", f"{login}; printenv YAKT_KEY"], text=True) == (
        f"{directory}/admin/admin.key\n"
    )

    config = config_of(directory / "127.0.0.1/node.toml")
    assert config.node.data == directory / "127.0.0.1/data/node1"
    check_files(config.tls.certificate, config.tls.key, config.tls.authorities)
    [job] = yaml.safe_load((directory / "admin/prometheus.yml").read_text())["scrape_configs"]
    assert job["tls_config"]["ca_file"] == f"{directory}/admin/ca.pem"

    assert main(["init", str(directory), "--add-brokers", "127.0.0.1"]) == 0
    broker = properties(directory / "127.0.0.1/server.properties")
    assert (broker["broker.rack"], broker["log.dirs"]) == (ODD_TEXT, f"{directory}/127.0.0.1/data/broker12")
    assert os.listdir() == [ODD_TEXT]


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ({"hosts": "n1,n2"}, "one, three or five"),
        ({"hosts": "n1,n2,"}, '"" is not a host'),
        ({"hosts": "n1,n2,N1."}, "n1 would have two servers"),
        ({"hosts": "localhost,127.0.0.1,::1"}, "such as 127.0.0.1,127.0.0.2"),
        ({"hosts": "n1:7101"}, "without an id or a port"),
        ({"hosts": "1@n1"}, "without an id or a port"),
        ({"hosts": "ann:secret@n1"}, "without a user or a password"),
        ({"hosts": "../n1"}, "is not a host"),
        ({"hosts": 'n1"\n\x1b[2J'}, "is not a host"),
        ({"hosts": "0.0.0.0"}, "cannot connect"),
        ({"hosts": 'fe80::1%"x'}, "cannot connect"),
        ({"hosts": "Admin"}, "needed for other files"),
        ({"hosts": LOOPBACK}, "b1 cannot reach the loopback"),
        ({"brokers": "b_1"}, "underscore"),
        ({"brokers": "b1,b1"}, "b1 would have two servers"),
        ({"brokers": "b," * 1000}, "at most 1000"),
        ({"brokers": "b1=a,b2"}, "b2 has none"),
        ({"brokers": "b1="}, "is not a rack"),
        ({"brokers": "b1=a\nsuper.users=x"}, "is not a rack"),
        ({"brokers": "b1=\udcff"}, "is not a rack"),
        ({"hosts": "n1=a", "brokers": "n1=b"}, "one rack"),
        ({"release": "3.8"}, "3.9 or later"),
        ({"release": "9.9"}, "not a supported release"),
        ({"release": '4.4"\n'}, "not a supported release"),
        ({"directory": "a\nb"}, "control character"),
        ({"directory": "a\udcff"}, "UTF-8"),
        ({"directory": "a,b", "hosts": LOOPBACK, "brokers": LOOPBACK}, "comma"),
    ],
)
def test_bad_input_is_refused_in_one_line_before_anything_is_written(arguments, said, capsys):
    assert init(**arguments) == 1
    error = capsys.readouterr().err
    assert said in error
    assert error.removesuffix("\n").isprintable()
    assert everything() == {}


@pytest.mark.slow_variants(quick=3)
@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("cluster --hosts x --brokers y --release-version 4.4", "is not empty"),
        ("other --hosts x", "needs --brokers and --release-version"),
        ("other --add-clients shop", "does not exist"),
        ("cluster --hosts x --add-clients shop", "--hosts is for a new cluster"),
        ("cluster --add-brokers b2=b", "two servers"),
        ("cluster --add-brokers b4", "b4 has none"),
        ("cluster --add-brokers 127.0.0.1=a", "loopback"),
        ("cluster --add-clients shop,admin", "permissions of that login"),
        ("cluster --add-clients prometheus", "permissions of that login"),
        ("cluster --add-clients broker99", "reserved"),
        ("cluster --add-clients ../shop", 'yakt init: "../shop" cannot be a user'),
    ],
)
def test_a_refused_command_leaves_an_existing_cluster_as_it_is(cluster, words, said, capsys):
    before = everything()
    assert main(["init", *words.split()]) == 1
    assert said in capsys.readouterr().err
    assert everything() == before


@pytest.mark.slow
def test_additions_get_new_ids_and_never_replace_a_file(cluster, capsys):
    first = everything()
    assert main(["init", "cluster", "--add-brokers=b4=a", "--add-clients=shop"]) == 0
    assert main(["init", "cluster", "--add-brokers=b5=b"]) == 0
    assert [properties(cluster / host / "server.properties")["node.id"] for host in ("b4", "b5")] == ["14", "15"]
    extended = everything()
    assert {path.name for path in first if first[path] != extended[path]} == {"init.toml", ".init-record", "STEPS.txt"}
    for repeated in ("--add-brokers=b6=a,b4=a", "--add-clients=bank,shop"):
        assert main(["init", "cluster", repeated]) == 1
        assert "already exists" in capsys.readouterr().err
        assert everything() == extended


@pytest.mark.parametrize(("name", "text"), [("ca.key", None), ("init.toml", "["), ("init.toml", "[cluster]\nid = 1")])
def test_an_addition_names_the_file_that_it_cannot_use(cluster, name, text, capsys):
    (cluster / "admin" / name).unlink()
    if text is not None:
        (cluster / "admin" / name).write_text(text)
    assert main(["init", "cluster", "--add-clients=shop"]) == 1
    assert f"cluster/admin/{name}" in capsys.readouterr().err


def test_an_addition_names_a_key_that_does_not_fit_the_ca(cluster, capsys):
    shutil.copy(cluster / "admin/admin.key", cluster / "admin/ca.key")
    assert main(["init", "cluster", "--add-clients=shop"]) == 1
    assert "cluster/admin/ca.key: is not the key" in capsys.readouterr().err


def test_a_full_disk_leaves_nothing_and_a_crash_would_leave_no_half_cluster(monkeypatch, capsys):
    def sync(_):
        assert not Path("deep/cluster").exists()
        if len(everything()) > 20:
            raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", sync)
    assert init("deep/cluster") == 1
    assert "No space left" in capsys.readouterr().err
    assert everything() == {}


def test_a_signal_waits_until_all_files_are_written(monkeypatch, tmp_path):
    seen = []
    monkeypatch.setattr(os, "fsync", lambda _: signal.raise_signal(signal.SIGTERM))
    previous = signal.signal(signal.SIGTERM, lambda *_: seen.append(sorted(os.listdir("new"))))
    try:
        write_files(tmp_path / "new", {Path("a"): "", Path("b"): ""})
    finally:
        signal.signal(signal.SIGTERM, previous)
    assert seen == [["a", "b"]]


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 2])
def test_fewer_than_three_brokers_get_factors_that_work_and_a_warning(count, capsys):
    assert init(hosts="n1", brokers=",".join(["b1", "b2"][:count])) == 0
    warnings = flowing(capsys.readouterr().err)
    assert ("topics get one replica" if count == 1 else "stop while either broker is down") in warnings
    assert "With one node" in warnings
    settings = controller_settings(config_of(Path("cluster/n1/node.toml")))
    assert (settings.default_replication, settings.first_min_isr) == (count, 2)
    broker = properties("cluster/b1/server.properties")
    assert (
        broker["offsets.topic.replication.factor"] == broker["transaction.state.log.replication.factor"] == f"{count}"
    )
    assert broker["transaction.state.log.min.isr"] == "1"
    assert broker["min.insync.replicas"] == "2"


@pytest.mark.parametrize(
    ("arguments", "warning"),
    [
        ({"release": "3.9.1"}, "KAFKA-17754"),
        ({"release": "4.3.1"}, "KAFKA-20734"),
        ({"release": "4.4"}, "with --release-version 4.2"),
        ({"release": "4.2", "brokers": "n1=a,n2=b,n3=a"}, 'Most nodes are in the rack "a"'),
        ({"release": "4.2", "hosts": "n1=a,n2=b,n3=c"}, ""),
    ],
)
@pytest.mark.slow
def test_only_the_risks_of_this_cluster_are_warned_of(arguments, warning, capsys):
    assert init(**arguments) == 0
    printed = capsys.readouterr()
    assert warning in flowing(printed.err)
    assert printed.err.count("warning:") == bool(warning)
    assert " ".join(printed.out.splitlines()[-2:]) == recommended.DEMOTION_COST


@pytest.mark.slow
def test_a_renewed_certificate_can_replace_the_installed_one(cluster, capsys):
    old = (cluster / "n1/broker11.pem").read_text()
    assert main(["certs", "renew", "cluster/admin"]) == 0
    assert "Brokers and applications do not reload theirs: restart them" in capsys.readouterr().out
    check_files(cluster / "admin/node1.pem", cluster / "n1/node1.key", cluster / "n1/ca.pem")
    store = cluster / "admin/broker11.pem"
    assert old != store.read_text() == (cluster / "n1/broker11.pem").read_text()
    check_files(store, store, cluster / "n1/ca.pem")


def test_the_file_of_another_node_can_be_derived(cluster):
    assert main(["example-config", "cluster/n4", "--join", "cluster/n1/node.toml", "--id=4", "--host=n4"]) == 0
    config = config_of(cluster / "n4/node4.toml")
    assert ([voter.id for voter in config.cluster.voters], config.kafka.advertised.host) == ([1, 2, 3, 4], "n4")


@pytest.mark.parametrize(("release", "is_newer"), [("4.50", True), ("10.0.1", True), ("3.6", False), ("new", False)])
def test_a_newer_kafka_is_advised_the_newest_levels(tmp_path, capsys, release, is_newer):
    assert main(["init", str(tmp_path / "c"), "--hosts", "n1", "--brokers", "b1", "--release-version", release]) == 1
    error = capsys.readouterr().err
    assert ("Newer brokers should run at the levels of" in error) == is_newer
    assert ("YAKt is not tested with such brokers" in error) == is_newer
