"""Lines that Kafka ignores because of an invisible character. tests/kafka/real/test_from_kafka.py runs Kafka."""

import codecs
from pathlib import Path

import pytest

from tests.ops.migration.conftest import SERVER
from yakt.config.file import load_config
from yakt.storage.format import parse_properties_text

NODE = Path("node3001.toml")
BROKER = Path("broker1.properties")
AUTHORIZER = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"
AUTHORIZER += "super.users=User:ANONYMOUS\n"
NEXT_LINE = SERVER.count("\n") + 1
DANGEROUS = {
    "log.retention.hours=1": lambda config: config.controller.broker_properties == ("log.retention.hours=1",),
    "allow.everyone.if.no.acl.found=true": lambda config: config.access.allow_without_acl,
    "unclean.leader.election.enable=true": lambda config: config.controller.unclean_leader_election,
}
"""For each line, whether a node's configuration has it in effect."""


def translate(machine, data, status=0):
    for file in (NODE, BROKER):
        file.unlink(missing_ok=True)
    Path("server.properties").write_bytes(data.encode() if isinstance(data, str) else data)
    return machine.run("example-config --from-kafka server.properties", status)


def read_by_broker():
    return parse_properties_text(BROKER.read_text("latin-1"))


@pytest.mark.parametrize("line", DANGEROUS)
def test_an_ignored_line_stays_without_effect_and_its_advice_is_true(machine, line):
    name = line.partition("=")[0]
    told = translate(machine, f"{SERVER}\xa0\xa0{line}\n{AUTHORIZER}")
    assert not DANGEROUS[line](load_config(NODE))
    assert name not in read_by_broker()
    warning = f"Kafka ignores line {NEXT_LINE} ({name}) of the properties because of the character U+00A0 (no-break"
    assert warning in told
    assert warning in machine.check(0)
    with_ignored_line = NODE.read_text()

    assert "Kafka ignores" not in translate(machine, SERVER + AUTHORIZER), "delete that line"
    assert NODE.read_text() == with_ignored_line

    assert "Kafka ignores" not in translate(machine, f"{SERVER}{line}\n{AUTHORIZER}"), "delete only the character"
    assert DANGEROUS[line](load_config(NODE))
    assert name in read_by_broker()


@pytest.mark.parametrize(
    ("line", "character"),
    [
        ("\u200blog.retention.hours=1".encode(), "U+200B (zero width space)"),
        ("\ufefflog.retention.hours=1".encode(), "U+FEFF (byte order mark)"),
        (" \xa0 log.retention.hours=1".encode(), "U+00A0"),
        ("\u3000log.retention.hours 1".encode(), "U+3000"),
        ("log.retention.hours\xa0=\xa01".encode(), "U+00A0"),
        ("log.reten\xadtion.hours=\\\n  1".encode(), "U+00AD (soft hyphen)"),
        (b"\xa0log.retention.hours=1", "U+00A0"),
        (b"\x0blog.retention.hours=1", "U+000B (control character)"),
    ],
)
def test_the_character_is_named_wherever_it_is_in_the_name(machine, line, character):
    told = translate(machine, SERVER.encode() + line + b"\r\n")
    assert f"line {NEXT_LINE} (log.retention.hours) of the properties because of the character {character}" in told
    assert not load_config(NODE).controller.broker_properties
    assert "log.retention.hours" not in read_by_broker()


def test_a_byte_order_mark_hides_the_first_line_and_does_not_change_the_encoding(machine):
    told = translate(machine, f"\ufefflog.retention.hours=1\n{SERVER}{AUTHORIZER}super.users=User:Zoë\n")
    assert "line 1 (log.retention.hours) of the properties because of the character U+FEFF" in told
    assert "log.retention.hours" not in read_by_broker()
    assert load_config(NODE).super_users == {"User:ZoÃ«"}


@pytest.mark.parametrize(
    "first_line", ["", "# see C:\\users\n"], ids=["a needed property", "a comment with a backslash"]
)
def test_a_byte_order_mark_with_which_no_server_starts_is_named_and_its_advice_is_true(machine, first_line):
    told = translate(machine, f"\ufeff{first_line}{SERVER}", status=1)
    assert "server.properties: starts with a byte order mark" in told
    assert "save the file without the mark" in told
    assert "Kafka ignores" not in translate(machine, f"{first_line}{SERVER}")


@pytest.mark.parametrize("first_line", [b"\r\n", b"# Licensed to\r\n", b"# caf\xe9\n", "# café\n".encode()])
def test_a_byte_order_mark_with_which_a_server_starts_changes_nothing(machine, first_line):
    translate(machine, first_line + SERVER.encode())
    without_mark = NODE.read_text()
    assert "Kafka ignores" not in translate(machine, codecs.BOM_UTF8 + first_line + SERVER.encode())
    assert NODE.read_text() == without_mark


def test_a_byte_order_mark_before_a_security_setting_is_an_obstacle_with_two_ways_out(machine):
    obstacle = "authorizer.class.name: a byte order mark hides this line"
    assert obstacle in translate(machine, f"\ufeff{AUTHORIZER}{SERVER}")
    assert obstacle in machine.check(5)

    translate(machine, f"{AUTHORIZER}{SERVER}")
    machine.check(0)
    assert load_config(NODE).super_users == {"User:ANONYMOUS"}
    translate(machine, f"\ufeff\n{SERVER}")
    machine.check(0)


def test_the_error_about_a_missing_property_names_its_ignored_line(machine):
    told = translate(machine, f"\xa0{SERVER}", status=1)
    assert "process.roles is missing" in told
    assert "Kafka ignores line 1 (process.roles)" in told


def test_an_ignored_line_does_not_override_an_earlier_one_even_in_a_copy_in_utf_16(machine):
    told = translate(machine, f"{SERVER}log.retention.hours=900\n\xa0log.retention.hours=1\n".encode("utf-16"))
    assert f"Kafka ignores line {NEXT_LINE + 1} " in told
    assert read_by_broker()["log.retention.hours"] == "900"


def test_a_separate_broker_gets_the_warning_too(machine):
    machine.log(node_id=7)
    told = translate(machine, f"{SERVER}\xa0log.retention.hours=1\nnode.id=7\nprocess.roles=broker\n")
    assert "This server is only a broker" in told
    assert f"Kafka ignores line {NEXT_LINE} (log.retention.hours)" in told


def test_comments_empty_lines_and_values_with_such_characters_are_no_ignored_settings(machine):
    told = translate(machine, f"\ufeff# Licensed to\n{SERVER}\xa0\n\xa0# a comment\nbroker.rack=a\\\n\xa0b\n")
    assert "Kafka ignores" not in told
    assert "the property in line" not in told
    assert read_by_broker()["broker.rack"] == "aÂ\xa0b"


def test_a_warning_repeats_no_secret_and_later_lines_keep_their_numbers(machine):
    told = translate(machine, f"{SERVER}\xa0ssl.key.password=\\\n  S3CRET\n\xa0MIIS3CRET\nMIIS3CRET\n")
    assert f"Kafka ignores line {NEXT_LINE} (ssl.key.password) " in told
    assert f"Kafka ignores line {NEXT_LINE + 2} of" in told
    assert f"the property in line {NEXT_LINE + 3}:" in told
    assert "S3CRET" not in told
