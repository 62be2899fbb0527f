"""Emergency steps of the manual under a pseudo-terminal, where each step has only what the screen has shown."""

import os
import re
import shlex
import sys

import pexpect
import pytest

from tests.client.listening_node import HANGS_S
from tests.http.nodes import open_nodes
from tests.support import manual

pytestmark = [pytest.mark.processes, pytest.mark.slow]

LONG_HOST = "kafka-broker-0.kafka-headless.prod.svc.cluster.local"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with open_nodes(tmp_path_factory.mktemp("node"), 1) as nodes:
        said = nodes.leader().lines(
            f"BROKER REGISTER 11 host={LONG_HOST} port=1 rack=eu-central-1a session=3600000 alive=true",
            "TOPIC CREATE orders assignment=[[11],[11]]",
            "CONFIG SET topic/orders retention.ms=2592000000",
            "TOPIC DELETE orders",
            "SCRAM SET broker password=known",
        )
        assert [line["_"] for line in said] == ["ok"] * 5
        yield nodes[0]


def start(node, command):
    """Type a `yakt` command at a terminal of 80 columns."""
    environment = {key: value for key, value in os.environ.items() if not key.startswith(("YAKT_", "COLUMNS"))}
    environment |= {"TERM": "xterm", "YAKT_SERVER": str(node.config.line.listen)}
    arguments = ["-m", *shlex.split(command)]
    return pexpect.spawn(
        sys.executable, arguments, env=environment, dimensions=(24, 80), timeout=HANGS_S, encoding="utf-8"
    )


def screen_of(child):
    """The rest of the output of a command, which must succeed."""
    with child:
        screen = child.read()
        assert child.wait() == 0, screen
    return re.sub(r"\x1b\[[0-9;]*m", "", screen)


def test_the_offset_that_a_terminal_shows_for_a_deletion_finds_the_topic_as_it_was(node):
    _, script = manual.scripts("backups.md", "A topic was deleted by mistake")
    find, show, get_configs = script.strip().splitlines()

    [offset] = re.findall(r"offset (\d+): topic orders was deleted", screen_of(start(node, find)))

    partitions = screen_of(start(node, show.replace("1234", offset)))
    assert re.findall(r"^orders +(\d+) ", partitions, re.MULTILINE) == ["0", "1"]
    configs = screen_of(start(node, get_configs.replace("1234", offset)))
    assert re.search(r"retention\.ms +2592000000 ", configs)


def test_the_questions_for_a_new_password_and_for_that_of_the_login_cannot_be_confused(node):
    child = start(node, "yakt scram set admin password= --user broker")
    for question, answer in (("new password: ", "secret"), ("password of broker: ", "known")):
        child.expect_exact(question)
        child.sendline(answer)
    assert "OK offset=" in screen_of(child)

    child = start(node, "yakt health --user admin")
    child.expect_exact("password of admin: ")
    child.sendline("secret")
    assert "OK ready=true" in screen_of(child)


def test_the_list_of_brokers_shows_fenced_even_beside_a_long_host_name(node):
    heading, *rows = screen_of(start(node, "yakt broker list")).splitlines()
    assert max(map(len, (heading, *rows))) <= 80
    assert any(row[heading.index("fenced") :].startswith("false") for row in rows)
