"""What is typed at `yakt dev`."""

import pytest

from yakt.lab.dev.commands import ClusterLine, Command, CommandError, DevCommand, ProcessCommand, parse_command


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("", None),
        ("  kill  2 ", ProcessCommand("kill", 2)),
        ("LEADER 3", ProcessCommand("leader", 3)),
        ("status", DevCommand("status")),
        ("exit", DevCommand("quit")),
        ("topic create orders", ClusterLine("topic create orders")),
        ('@a TOPIC CREATE x reason="kill 2"', ClusterLine('@a TOPIC CREATE x reason="kill 2"')),
        ("?", ClusterLine("?")),
    ],
)
def test_commands(text: str, meaning: Command) -> None:
    assert parse_command(text) == meaning


@pytest.mark.parametrize("text", ["kill", "kill 1 2", "start node2", "pause -1", "pause ²"])
def test_commands_without_an_id(text: str) -> None:
    with pytest.raises(CommandError, match="needs the id"):
        parse_command(text)


@pytest.mark.parametrize(("text", "meant"), [("kil 2", "kill 2"), ("Strat 1", "start 1")])
def test_a_misspelled_command_for_a_node_is_refused_with_a_suggestion(text: str, meant: str) -> None:
    with pytest.raises(CommandError, match=f"did you mean {meant}"):
        parse_command(text)
