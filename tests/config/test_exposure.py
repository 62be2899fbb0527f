"""What is said about the ports of a node."""

import attrs
import pytest

from tests.config.samples import SMALL, TLS
from yakt.config.exposure import port_warnings
from yakt.config.file import parse_config
from yakt.net.principal_rules import mapped_name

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
