"""What is said about the ports of a node."""

import shutil
from pathlib import Path

import attrs
import pytest

from tests.config.samples import SMALL, TLS
from yakt.cli import main
from yakt.config.exposure import port_warnings
from yakt.config.file import parse_config
from yakt.net.principal_rules import mapped_name

ROOT = Path(__file__).parents[2]
KNOWN = "[access]\nrequired = true\n"


@pytest.mark.parametrize(
    ("text", "warnings"),
    [
        (SMALL + "[kafka]\n", 0),
        (SMALL + KNOWN, 0),
        (SMALL + KNOWN + "[kafka]\n", 1),
        (SMALL + KNOWN + '[kafka]\nprotocol = "SASL_PLAINTEXT"\n', 0),
        (TLS + KNOWN + "[kafka]\n", 0),
    ],
)
def test_brokers_that_cannot_say_who_they_are(text: str, warnings: int) -> None:
    local = text.replace("10.0.0.", "127.0.0.")
    found = [one for one in port_warnings(parse_config(local, "f")) if "open to all" not in one]
    assert len(found) == warnings
    assert all("Kafka's brokers and tools will be refused at 127.0.0.1:7401" in one for one in found)


@pytest.mark.parametrize(("access", "warnings"), [("", 1), (KNOWN, 0)])
def test_tls_alone_does_not_silence_the_warning_of_open_ports(access: str, warnings: int) -> None:
    found = list(port_warnings(parse_config(TLS + access + '[line]\nlisten = "0.0.0.0:7201"\n', "f")))
    assert len(found) == warnings
    assert all("open to all: anyone who can reach line 0.0.0.0:7201" in one for one in found)


def test_a_peer_port_on_loopback_that_other_machines_are_to_reach() -> None:
    [found] = port_warnings(parse_config(SMALL + '[peer]\nlisten = "127.0.0.1:7101"\n', "f"))
    assert found.startswith("other machines cannot reach this node at 10.0.0.1:7101")


def advertised_warnings(text: str) -> list[str]:
    return [one for one in port_warnings(parse_config(text, "f")) if "advertised" in one]


@pytest.mark.parametrize("wildcard", ["0.0.0.0", "[::]"])
def test_a_kafka_port_for_other_machines_that_sends_brokers_to_localhost_is_warned_of(wildcard, tmp_path, capsys):
    listen = f'listen = "{wildcard}:7401"'
    text = (ROOT / "conf/node1.toml").read_text().replace('listen = "127.0.0.1:7401"', listen)
    [warning] = advertised_warnings(text)
    assert 'set advertised = "HOST:7401" in [kafka]' in warning
    assert advertised_warnings(text.replace(listen, f'{listen}\nadvertised = "n1.example:7401"')) == []

    (file := tmp_path / "node.toml").write_text(text.replace('"data/', f'"{tmp_path}/'))
    main(["check-config", str(file)])
    assert warning in capsys.readouterr().err


@pytest.mark.parametrize("node_id", [1, 2, 3])
@pytest.mark.parametrize("path", ["conf/node{}.toml", "tools/compose/node.toml"])
def test_the_shipped_files_get_no_warning_about_their_advertised_address(path, node_id, monkeypatch):
    monkeypatch.setenv("YAKT_NODE_ID", str(node_id))
    assert advertised_warnings((ROOT / path.format(node_id)).read_text()) == []


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is needed")
@pytest.mark.parametrize("hosts", ["n1,n2,n3", "127.0.0.1,127.0.0.2,127.0.0.3", "localhost"])
def test_the_files_of_init_get_no_warning_about_their_advertised_address(hosts, tmp_path):
    assert main(["init", str(tmp_path / "c"), f"--hosts={hosts}", f"--brokers={hosts}", "--release-version=4.4"]) == 0
    found = [advertised_warnings(file.read_text()) for file in tmp_path.glob("c/*/node.toml")]
    assert found == [[]] * len(hosts.split(","))


@pytest.mark.parametrize(
    ("rule", "user"),
    [("CN=.*/$1/", ""), ("CN=(.*)/$1$2$3/", ""), ("CN=(.*)/$1/", "a"), (r"CN=.*/\$1/", "$1")],
)
def test_a_rule_that_logs_in_nobody_is_warned_of(rule, user):
    config = parse_config(TLS, "f")
    rules = f"RULE:CN=other/x/,RULE:{rule}"
    config = attrs.evolve(config, tls=attrs.evolve(config.tls, principal=rules))
    assert mapped_name(rules, "CN=a") == user
    is_warned = any(one.startswith("rule 2 of `principal` in [tls] logs in nobody") for one in port_warnings(config))
    assert is_warned == (not user)
