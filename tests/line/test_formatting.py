"""Commands to lines and back."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.line.drawn import arguments_of, line_of
from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID
from yakt.line.binding import check_command, read_options
from yakt.line.declarations import COMMANDS
from yakt.line.formatting import format_by_declaration, format_request
from yakt.line.grammar import parse
from yakt.line.registry import CommandSpec
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata.acls import ANY, Acl, AclFilter
from yakt.metadata.entities import Entity
from yakt.metadata.request import Options, Origin, Request

ORIGIN = Origin("me", "127.0.0.1:5")
FORWARDED = [spec for spec in COMMANDS if spec.kind != "connection"]


@pytest.mark.slow
@pytest.mark.parametrize("spec", FORWARDED, ids=lambda spec: spec.name)
@settings(max_examples=40)
@given(st.data())
def test_a_command_becomes_the_line_that_reads_as_it(spec: CommandSpec, data: st.DataObject) -> None:
    line = line_of(spec, *data.draw(arguments_of(spec)))
    found = parse(line, ORIGIN)
    assert found is not None
    if isinstance(found.request, RefusedError):
        assert spec.refuse is not None, found.request
        return
    assert isinstance(found.request, Request)
    formatted = format_request(found.request)
    assert formatted == format_by_declaration(found.request)
    assert formatted.startswith(spec.name.encode())
    assert len(formatted) <= len(line) + len(" timeout=3600000")
    again = parse(formatted, ORIGIN)
    assert again is not None
    assert again.request == found.request
    assert check_command(found.request.command) == found.request.command


@pytest.mark.parametrize(
    ("line", "formatted"),
    [
        ("topic  delete x", "TOPIC DELETE x"),
        ('@t TOPIC DELETE "x" by=ann  reason="no use"', 'TOPIC DELETE x by=ann reason="no use"'),
        ('TOPIC DELETE "a=b"', 'TOPIC DELETE "a=b"'),
        ("BROKER HEARTBEAT 3 shutdown=false epoch=5", "BROKER HEARTBEAT 3 epoch=5"),
        ("CONFIG SET topic/x b=2 a= timeout=7", "CONFIG SET topic/x b=2 a= timeout=7"),
        ("PARTITION LEADER orders:0 to=2", "PARTITION LEADER orders:0 to=2"),
        ("VIEW since=3 wait=7", "VIEW since=3 wait=7"),
        ("FETCH wait=3600000", "FETCH wait=3600000"),  # the default of timeout= is more than may be given
        ("VIEW since=3 wait=7 timeout=5000", "VIEW since=3 wait=7 timeout=5000"),
        ("QUOTA SET client-id=b user= request_percentage=50", "QUOTA SET user= client-id=b request_percentage=50"),
        ("ACL ADD topic/x principal=User:a operation=READ,WRITE host=*",
         "ACL ADD topic/x principal=User:a operation=READ,WRITE"),
    ],
)  # fmt: skip
def test_formatted_lines(line: str, formatted: str) -> None:
    found = parse(line.encode())
    assert found is not None
    assert isinstance(found.request, Request)
    assert format_request(found.request).decode() == formatted


UNDECLARED = (
    c.AlterPartitions(1, 1, ()),
    c.AssignDirectories(1, 1, ()),
    c.AlterConfigs(Entity("topic", "x"), ()),
    c.UpsertScramCredential("u", 1, 4096, b"", b""),
    c.CreateToken("User:a", "User:a", (), 1),
    c.RenewToken("t", "User:a", 1),
    c.ExpireToken("t", "User:a", 1),
    c.RegisterKafkaBroker(1, "c", ZERO_UUID, (), (), None, ()),
    c.RegisterController(1, ZERO_UUID),
    c.UnregisterController(1),
    c.Batch(()),
    c.DeleteTopicById("x", ZERO_UUID),
    q.FindUuids(),
    q.FindTopicsWith(0),
    q.FindChange(0),
    q.CheckPermissions(()),
    q.FindTimes(()),
    q.FindOffset(0),
)


def test_only_commands_that_have_a_line_are_forwarded() -> None:
    """What only Kafka's requests and programs ask has no line, so it must not be sent to the leader as one."""
    declared = {spec.command for spec in COMMANDS}
    every_command = {*c.Command.__args__, *q.Query.__args__, *q.AdminCommand.__args__}
    assert every_command - declared == {type(command) for command in UNDECLARED}
    assert not any(Request(command).may_be_forwarded for command in UNDECLARED)
    assert Request(c.DeleteTopic("x")).may_be_forwarded
    assert not Request(c.DeleteTopic("x"), options=Options(forward=False)).may_be_forwarded


ACL = Acl(2, "t", 3, "User:a", "*", 3, 3)


@pytest.mark.parametrize(
    "command",
    [
        q.FindOffset(5),
        c.Batch((c.DeleteTopic("x"),)),
        c.HeartbeatBroker(1, offline=(bytes(16),)),  # type: ignore[arg-type]
        c.AddPartitions("t", 2, ((1,),)),
        c.AddAcls((ACL, Acl(2, "u", 3, "User:a", "*", 3, 3))),
        c.DeleteAcls((AclFilter(), AclFilter(ANY, None, ANY, "User:a"))),
        c.AlterQuota((("user", "a"), ("user", "b")), ()),
    ],
)  # fmt: skip
def test_what_no_line_can_say_is_never_said_in_part(command: c.Command) -> None:
    with pytest.raises(ValueError, match="no line"):
        format_request(Request(command))


@pytest.mark.parametrize(
    ("command", "key"),
    [
        (c.RegisterBroker(1, "h", 70000), "port"),
        (c.RegisterBroker(1, "", 7), "host"),
        (c.RegisterBroker(1, "\ud800", 7), "host"),
        (c.RegisterBroker("x", "h", 7), "id"),  # type: ignore[arg-type]  # as a JSON body may have it
        (c.RegisterBroker(1, "h", 7, session_ms=0), "session"),
        (c.CreateTopic("x", assignment=((1,),), replication=1), "assignment"),
        (c.CreateTopic("x", configs=(("a b", "1"),)), "config.a b"),
        (c.SetConfigs(Entity("topic", "x"), (("timeout", "1"),)), "timeout"),
        (c.SetConfigs(Entity("topics", "x"), (("a", "1"),)), "entity"),
    ],
)  # fmt: skip
def test_a_command_is_held_to_its_declaration(command: c.Command, key: str) -> None:
    with pytest.raises(RefusedError) as refused:
        check_command(command)
    assert (refused.value.code, refused.value.details["key"]) == ("BAD_ARGUMENT", key)


def test_a_checked_command_has_the_types_of_its_declaration() -> None:
    loose = c.RegisterBroker("7", 8, "9092")  # type: ignore[arg-type]  # as a JSON body may have it
    assert check_command(loose) == c.RegisterBroker(7, "8", 9092)


def test_options_are_read_from_texts() -> None:
    create = COMMANDS.get("TOPIC CREATE")
    given = {"timeout": "7", "by": "ann", "check": "true", "partitions": "3", "config.retention.ms": "5"}
    assert read_options(create, given, ORIGIN) == (
        {"partitions": 3, "configs": (("retention.ms", "5"),)},
        Options(timeout_ms=7, check=True),
        Origin("me", "127.0.0.1:5", by="ann"),
    )
    with pytest.raises(RefusedError, match="partitons") as refused:
        read_options(create, {"partitons": "3"}, ORIGIN)
    assert refused.value.details == {"key": "partitons", "did-you-mean": "partitions"}
