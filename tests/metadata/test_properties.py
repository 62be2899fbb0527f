"""The one table of the commands' properties is complete, and agrees with the types and the lines."""

from typing import get_args

from yakt.controller.decide import DECIDE
from yakt.line.declarations import COMMANDS
from yakt.metadata.commands import Batch, Command
from yakt.metadata.properties import PROPERTIES, commands_that
from yakt.metadata.queries import AdminCommand, Query


def test_every_command_has_its_properties() -> None:
    ways = {"write": Command, "query": Query, "admin": AdminCommand}
    declared = {command.__name__: way for way, union in ways.items() for command in get_args(union)}
    assert {command.__name__: properties.way for command, properties in PROPERTIES.items()} == declared
    assert {spec.command for spec in COMMANDS if spec.kind != "connection"} <= PROPERTIES.keys()


def test_every_write_changes_something_and_is_decided() -> None:
    assert commands_that(lambda one: one.way == "write" and one.changes) == {*DECIDE, Batch}


def test_a_write_is_forwarded_if_it_has_a_line_and_nothing_without_one_is() -> None:
    for command, properties in PROPERTIES.items():
        if properties.way == "write" or properties.is_forwarded:
            assert properties.is_forwarded == bool(COMMANDS.of(command)), command


def test_what_a_line_says_of_rows_and_waiting_is_declared() -> None:
    for spec in COMMANDS:
        if spec.kind != "connection":
            properties = PROPERTIES[spec.command]
            assert properties.rows or "limit" not in spec.command.__struct_fields__, spec.name
            assert properties.waits or not any(option.waits for option in spec.options), spec.name
            assert spec.kind == "node" or properties.changes == (spec.kind == "write"), spec.name
