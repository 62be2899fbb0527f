"""A node starts with ports that are open to other machines only if its file says so."""

import re
import subprocess
from pathlib import Path

import attrs
import pytest

from tests.config.samples import OPEN, SMALL, TLS
from tests.support import manual
from yakt.cli import main
from yakt.config.exposure import port_warnings, unchosen_exposure
from yakt.config.file import load_config, parse_config
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.lab.dev.own_command import yakt_command
from yakt.net.address import Address
from yakt.ops.follow.node_settings import load_node_settings
from yakt.server.reading import reading_config, refuse_unchosen_exposure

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


@pytest.mark.parametrize("text", [TLS + '[kafka]\nlisten = "0.0.0.0:7401"\n', TLS + SASL, SMALL])
def test_a_cluster_in_use_is_sent_to_the_steps_of_the_manual(text):
    """tests/kafka/real/test_secure_cluster.py takes those steps beside real brokers."""
    for_new_cluster, for_cluster_in_use = refusal_of(text).split("If it is in use")
    assert "If the cluster is new" in for_new_cluster
    heading, page = re.search(r'"(.+)" in docs/(\S+\.md)', for_cluster_in_use).groups()
    assert "For a cluster that is already in use" in manual.section(page, heading)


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


def open_file(directory):
    """The file of a single node that would listen on all addresses, and has not chosen."""
    [config] = dev_configs(directory, nodes=1, base_port=0)
    line = attrs.evolve(config.line, listen=config.line.listen._replace(host="0.0.0.0"))
    (file := directory / "node.toml").write_text(format_config(attrs.evolve(config, line=line, http=None)))
    return file, config


def error_of(*words):
    done = subprocess.run(yakt_command(*map(str, words)), capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0
    return done.stderr


@pytest.mark.processes
def test_a_node_refuses_before_it_touches_its_directory(tmp_path):
    file, config = open_file(tmp_path)
    assert NO_LOGINS in error_of("serve", file)
    assert not config.node.data.exists()


def test_commands_that_only_read_the_file_are_not_refused(tmp_path, capsys):
    """A restore, its trial and a recovery load the file in this way."""
    file, _ = open_file(tmp_path)
    assert load_config(file).access.required is None
    assert main(["probe", str(file)]) != 0
    said = "".join(capsys.readouterr())
    assert "refused" in said
    assert NO_LOGINS not in said


@pytest.mark.processes
@pytest.mark.slow
def test_opened_files_are_served_to_other_machines_only_if_that_is_allowed(tmp_path):
    words = ("open", tmp_path, "--line", "0.0.0.0:0")
    assert "add --allow-anonymous" in error_of(*words)
    assert str(tmp_path) in error_of(*words, "--allow-anonymous")  # The next error is that the directory is empty.


@pytest.mark.processes
@pytest.mark.slow
def test_a_follower_serves_other_machines_only_if_its_file_has_chosen(tmp_path):
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    assert "write required = true in [access]" in error_of("follow", config.kafka.listen, "--line", "0.0.0.0:0")

    for choice in (OPEN, KNOWN):
        (file := tmp_path / "follower.toml").write_text(choice)
        _, access, _ = load_node_settings(file)
        refuse_unchosen_exposure(reading_config("", tmp_path, Address("0.0.0.0", 0), None, access=access), "")
