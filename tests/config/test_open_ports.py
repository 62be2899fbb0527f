"""A node starts with ports that are open to other machines only if its file says so."""

import re
from pathlib import Path

import pytest

from tests.config.samples import OPEN, SMALL, TLS
from yakt.cli import main
from yakt.config.exposure import port_warnings, unchosen_exposure
from yakt.config.file import load_config, parse_config
from yakt.lab.dev.configs import format_config

ROOT = Path(__file__).parents[2]
LOCAL = SMALL.replace("10.0.0.", "127.0.0.")
KNOWN = "[access]\nrequired = true\n"
SASL = '[kafka]\nlisten = "0.0.0.0:7401"\nprotocol = "SASL_SSL"\n'
NO_LOGINS = "required = false in [access]"
NO_TLS = "tls = false in [peer]"


def refusal_of(text):
    return unchosen_exposure(parse_config(text, "f"))


def with_line(text, advice):
    """Carry out an advice such as `KEY = VALUE in [TABLE]`."""
    line, table = advice.split(" in ")
    return text.replace(f"{table}\n", f"{table}\n{line}\n") if table in text else f"{text}{table}\n{line}\n"


@pytest.mark.parametrize(
    ("text", "who", "line"),
    [
        (LOCAL + '[line]\nlisten = "0.0.0.0:7201"\n', "anyone who can reach line 0.0.0.0:7201", NO_LOGINS),
        (LOCAL + '[http]\nlisten = "[::]:7301"\n', "anyone who can reach http [::]:7301", NO_LOGINS),
        (LOCAL + '[kafka]\nlisten = "n1.example:7401"\n', "anyone who can reach kafka n1.example:7401", NO_LOGINS),
        (TLS + '[line]\nlisten = "0.0.0.0:7201"\n', "anyone who can reach line 0.0.0.0:7201", NO_LOGINS),
        (TLS + '[kafka]\nlisten = "0.0.0.0:7401"\n', "anyone who can reach kafka 0.0.0.0:7401", NO_LOGINS),
        (SMALL + '[line]\nlisten = "0.0.0.0:7201"\n', "reach peer 10.0.0.1:7101, line 0.0.0.0:7201", NO_LOGINS),
        (TLS + SASL, "every user who can log in at kafka 0.0.0.0:7401", NO_LOGINS),
        (TLS + SASL + '[access]\nsuper_users = ["User:a"]\n', "every user who can log in", NO_LOGINS),
        (SMALL, "anyone who can reach peer 10.0.0.1:7101", NO_TLS),
        (SMALL + KNOWN, "anyone who can reach peer 10.0.0.1:7101", NO_TLS),
        (SMALL + KNOWN + '[line]\nlisten = "0.0.0.0:7201"\n', "anyone who can reach peer 10.0.0.1:7101 ", NO_TLS),
    ],
)
def test_an_open_port_is_refused_until_the_named_line_is_written(text, who, line):
    refusal = refusal_of(text)
    assert who in refusal
    assert re.search("write ([^,]*) instead$", refusal)[1] == line

    chosen = parse_config(with_line(text, line), "f")
    assert unchosen_exposure(chosen) is None
    assert parse_config(format_config(chosen), "f") == chosen


def test_the_advice_that_secures_a_node_ends_the_refusal():
    ports = '[line]\nlisten = "0.0.0.0:7201"\n'
    assert "write required = true in [access], and add a table [tls]" in refusal_of(SMALL + ports)
    assert refusal_of(TLS + ports + KNOWN) is None


@pytest.mark.parametrize(
    "text",
    [
        LOCAL + "[http]\n[kafka]\n",
        LOCAL + '[line]\nlisten = "localhost:7201"\n[http]\nlisten = "[::1]:7301"\n',
        SMALL + OPEN,
        TLS,
        TLS + '[peer]\ntls = "optional"\n',
        TLS + SASL + KNOWN,
        TLS + SASL + "[access]\nignore_acls = true\n",
    ],
)
def test_closed_ports_and_written_choices_are_not_refused(text):
    assert refusal_of(text) is None


@pytest.mark.parametrize("more", ["[peer]\ntls = false\n", "[access]\nignore_acls = true\n"])
def test_another_choice_does_not_open_a_port_to_anonymous_clients(more):
    assert NO_LOGINS in refusal_of(SMALL + '[line]\nlisten = "0.0.0.0:7201"\n' + more)


def test_a_file_with_the_line_still_gets_the_warning():
    """Files from earlier examples have the line, although nobody has chosen it."""
    [warning] = port_warnings(parse_config(SMALL + OPEN, "f"))
    assert warning.startswith("ports are open to all")


@pytest.mark.parametrize("node", [1, 2, 3])
def test_a_file_of_conf_that_is_opened_to_other_machines_is_refused(node):
    text = (ROOT / f"conf/node{node}.toml").read_text()
    assert refusal_of(text) is None
    assert NO_LOGINS in refusal_of(text.replace('listen = "127.0.0.1', 'listen = "0.0.0.0'))


def test_the_file_of_compose_has_chosen():
    assert unchosen_exposure(load_config(ROOT / "tools/compose/node.toml", 1)) is None


def test_files_that_have_not_chosen_can_get_another_node_but_do_not_pass_the_check(tmp_path, capsys):
    assert main(["example-config", str(tmp_path), "--hosts", "n1.example,n2.example,n3.example"]) == 0
    assert NO_LOGINS in capsys.readouterr().out

    first = str(tmp_path / "node1.toml")
    assert main(["example-config", str(tmp_path), "--join", first, "--id", "4", "--host", "n4.example"]) == 0
    assert main(["example-config", "--update", first, "--voters", "5@n5.example:7101"]) == 0
    assert main(["check-config", str(tmp_path / "node4.toml")]) == 5
    assert NO_LOGINS in capsys.readouterr().err
