"""The commands and metrics that docs/coming-from-kafka.md offers in place of Kafka's exist and work."""

import re
from pathlib import Path

import pytest

from tests.http.nodes import open_nodes
from tests.support.cluster import ok, real_cluster
from yakt import cli
from yakt.console.translation import translate_line
from yakt.line.grammar import usage_fault

PAGE = (Path(__file__).parents[2] / "docs" / "coming-from-kafka.md").read_text(encoding="utf-8")


def commands_in(text):
    """The arguments of each `yakt …`, with the password that the program would prompt for."""
    return [command.replace("password=", "password=typed") for command in re.findall(r"`yakt ([^`]+)`", text)]


def is_line(command):
    words = command.split()
    return words[0] not in cli.SUBCOMMANDS or cli.is_for_server(words)


def test_every_command_parses():
    commands = commands_in(PAGE)
    assert len(commands) > 30
    for command in commands:
        name, *arguments = command.split()
        if is_line(command):
            assert usage_fault(translate_line(command)) is None, command
        elif arguments:  # otherwise the text only names the command
            cli.load_subcommand(name, cli.SUBCOMMANDS[name])[1].parse_args(arguments)


async def test_the_lines_of_the_command_table_succeed_in_their_order(tmp_path):
    table = PAGE.partition("## Commands")[2].partition("\n## ")[0]
    lines = [translate_line(command) for command in commands_in(table) if is_line(command)]
    lines = [line for line in lines if "id=4" not in line]  # no node 4 runs
    assert len(lines) > 20
    async with real_cluster(tmp_path, 1) as cluster:
        node = cluster.node(1)
        for broker in (11, 12, 13):
            await ok(node, f"BROKER REGISTER {broker} host=h port=9092 session=3600000 alive=true timeout=60000")
        for line in lines:
            if "unclean=true" in line:  # Broker 12 must have fallen out of sync for this election.
                await ok(node, "BROKER FENCE 12")
                await ok(node, "BROKER HEARTBEAT 12")
            await ok(node, line)


@pytest.mark.processes
def test_every_metric_is_exported_with_the_label_that_the_page_gives(tmp_path):
    named = set(re.findall(r"`(yakt_[^`]+)`", PAGE))
    assert len(named) > 15
    with open_nodes(tmp_path, count=1) as nodes:
        page = nodes.leader().get("/metrics").body
    series = set(re.findall(r"^(yakt_\S+) ", page, re.MULTILINE))
    families = set(re.findall(r"^# TYPE (\w+)", page, re.MULTILINE))
    assert named - series - families == set()
