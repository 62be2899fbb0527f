"""Lines to commands, and the two ways of reading them held to the same answers."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from yakt.errors import RefusedError
from yakt.line import connection_commands
from yakt.line.declarations import COMMANDS
from yakt.line.formatting import format_request
from yakt.line.grammar import are_plain, is_safe_to_repeat, parse, parse_forwarded, usage_fault
from yakt.line.registry import CommandSpec
from yakt.line.replies import format_reply
from yakt.line.requests import line_of_arguments
from yakt.line.words import LINE_SIZE_MAX
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.request import DEFAULT_OPTIONS, Options, Origin, Request

ORIGIN = Origin("me", "127.0.0.1:5")


def asked(line: str) -> Request:
    parsed = parse(line.encode(), ORIGIN)
    assert parsed is not None
    assert isinstance(parsed.request, Request), (
        format_reply(parsed.request) if isinstance(parsed.request, RefusedError) else ""
    )
    return parsed.request


def refused(line: str) -> str:
    parsed = parse(line.encode(), ORIGIN)
    assert parsed is not None
    assert isinstance(parsed.request, RefusedError)
    return format_reply(parsed.request, parsed.tag)


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("status", q.ShowStatus()),
        ("HEALTH", q.ShowHealth()),
        ("QUORUM SHOW", q.ShowQuorum()),
        ("EXPLAIN write", q.Explain(None)),
        ("HISTORY topic/007 say=true limit=5 after=7", q.ReadHistory(Entity("topic", "007"), True, 5, "7")),
        ("HISTORY orders:3", q.ReadHistory(TopicPartition("orders", 3))),
        ("BLAME broker/", q.Blame(Entity("broker", ""))),
        ("DIFF 5 12 limit=3", q.Compare(5, 12, 3)),
        ("EXPLAIN broker/07", q.Explain(Entity("broker", "7"))),
        ("EXPLAIN orders:3", q.Explain(TopicPartition("orders", 3))),
        ("PARTITION LEADER orders:3 to=2 unclean=true", c.ElectLeader("orders", 3, True, 2)),
        (
            "PARTITION ISR orders:3 broker=1 epoch=5 leader-epoch=0 isr=[1,2]",
            c.AlterIsr("orders", 3, 1, 5, 0, (1, 2)),
        ),
        ("QUORUM TRANSFER to=2", q.TransferLeadership(2)),
        ("QUORUM TRANSFER", q.TransferLeadership()),
        ("BROKER REGISTER 1 host=b1.local port=9092 rack=r1", c.RegisterBroker(1, "b1.local", 9092, "r1")),
        (
            "BROKER REGISTER 1 host=h port=1 protocol=SSL incarnation=AAAAAAAAAAAAAAAAAAAAAQ session=60000",
            c.RegisterBroker(1, "h", 1, None, "SSL", bytes(15) + b"\x01", 60000),
        ),
        ("BROKER HEARTBEAT 3 epoch=99", c.HeartbeatBroker(3, 99)),
        ("BROKER HEARTBEAT 3 at=7 fence=true shutdown=false", c.HeartbeatBroker(3, None, 7, True, False)),
        ('BROKER CHANGE 1 host=h rack=""', c.ChangeBroker(1, "h", None, None, "")),
        ("BROKER UNREGISTER 1", c.UnregisterBroker(1)),
        ("BROKER FENCE 1", c.FenceBroker(1)),
        ("BROKER LIST fenced=true limit=5 after=1", q.ListBrokers(True, 5, "1")),
        ("BROKER SHOW 1", q.ShowBroker(1)),
        (
            "TOPIC CREATE 007 partitions=3 replication=2 config.retention.ms=5 config.a=",
            c.CreateTopic("007", 3, 2, None, (("retention.ms", "5"), ("a", ""))),
        ),
        ("TOPIC CREATE true assignment=[[1,2],[2,1]]", c.CreateTopic("true", assignment=((1, 2), (2, 1)))),
        ('TOPIC DELETE "a b"', c.DeleteTopic("a b")),
        ("TOPIC LIST match=a*", q.ListTopics("a*")),
        ("TOPIC SHOW x limit=1 after=3", q.ShowTopic("x", 1, "3")),
        ("PARTITION ADD x count=12", c.AddPartitions("x", 12)),
        (
            "PARTITION LIST topic=x broker=1 leaderless=true under-replicated=true",
            q.ListPartitions("x", 1, True, True),
        ),
        ("CONFIG SET broker/ a.b=c,d e=", c.SetConfigs(Entity("broker", ""), (("a.b", "c,d"), ("e", "")))),
        ("CONFIG SET broker/007 a=1", c.SetConfigs(Entity("broker", "7"), (("a", "1"),))),
        ("CONFIG SET group/x match=a m=b", c.SetConfigs(Entity("group", "x"), (("match", "a"), ("m", "b")))),
        ("CONFIG GET group/g/h", q.GetConfigs(Entity("group", "g/h"))),
        ("CONFIG DELETE topic/x a b", c.DeleteConfigs(Entity("topic", "x"), ("a", "b"))),
        ("FEATURE LIST", q.ListFeatures()),
        ("PID ALLOC broker=1 epoch=5", c.AllocateProducerIds(1, 5)),
        ("PRODUCER REGISTER broker=1 epoch=5 producer=9", c.RegisterProducer(1, 5, 9)),
        ("PRODUCER LIST", q.ListProducers()),
        ("PRODUCER SHOW 9", q.ShowProducer(9)),
        ("PRODUCER DELETE 9", c.DeleteProducer(9)),
        ("FETCH since=7 limit=2 wait=0 broker=1 epoch=3", q.FetchChanges(7, 2, 0, 1, 3)),
        ("FETCH", q.FetchChanges(None)),
        ("VIEW since=7", q.FetchChanges(7, view=True)),
        ("LOG from=3 limit=10", q.ReadLog(3, 10)),
        ("SNAPSHOT CREATE wait=true", q.CreateSnapshot(True)),
        ("SNAPSHOT LIST", q.ListSnapshots()),
        ("SNAPSHOT VERIFY 00-1", q.VerifySnapshot("00-1")),
        ("SNAPSHOT READ 00-1 from=7", q.ReadSnapshot("00-1", 7)),
    ],
)  # fmt: skip
def test_commands(line: str, command: object) -> None:
    found = asked(line)
    assert found.command == command
    assert found.origin == ORIGIN
    assert found.options == DEFAULT_OPTIONS
    assert asked(line.replace(line.split()[0], line.split()[0].lower(), 1)).command == command


@pytest.mark.parametrize(
    ("line", "ask"),
    [
        ("HELLO", connection_commands.Hello()),
        ("HELLO 1 client=x format=json", connection_commands.Hello("x", "json")),
        ("PING", connection_commands.Ping()),
        ("?", connection_commands.Help()),
        ("HELP topic create", connection_commands.Help(("topic", "create"))),
        ("quit", connection_commands.Quit()),
        ("WATCH", connection_commands.Watch()),
        ("WATCH since=7 kind=topic match=a* say=true", connection_commands.Watch(7, "topic", "a*", True)),
        ("UNWATCH", connection_commands.Unwatch()),
        ("UNWATCH w", connection_commands.Unwatch("w")),
        ("ruok", connection_commands.ZooKeeperWord("ruok")),
    ],
)
def test_asks_of_the_connection(line: str, ask: object) -> None:
    parsed = parse(line.encode())
    assert parsed is not None
    assert parsed.request == ask


def test_shared_options() -> None:
    found = asked('@t TOPIC DELETE x timeout=5 forward=false check=true if-offset=3 request=r1 by=ann reason="no use"')
    assert found.options == Options(timeout_ms=5, forward=False, check=True, if_offset=3)
    assert found.origin == Origin("me", "127.0.0.1:5", "r1", "ann", "no use")
    assert asked("TOPIC LIST read=local min=4 at=5 timeout=0").options == Options(
        timeout_ms=0, read="local", min_offset=4, at_offset=5
    )


def test_what_waits_by_intent_has_that_time_on_top() -> None:
    assert asked("FETCH since=7 wait=60000").options == Options(timeout_ms=65000)
    assert asked("FETCH since=7 wait=60000 timeout=9").options == Options(timeout_ms=9)


@pytest.mark.parametrize(
    ("line", "reply"),
    [
        ("TOPIC CREAT x", 'ERR UNKNOWN_COMMAND command="TOPIC CREAT" did-you-mean="TOPIC CREATE" '),
        ("topics list", "ERR UNKNOWN_COMMAND command=TOPICS did-you-mean=\"TOPIC LIST\" "),
        ("CREATE TOPIC x", 'ERR UNKNOWN_COMMAND command=CREATE did-you-mean="TOPIC CREATE" '),
        ("LIST TOPICS", 'ERR UNKNOWN_COMMAND command=LIST did-you-mean="TOPIC LIST" '),
        ("topics", 'ERR UNKNOWN_COMMAND command=TOPICS did-you-mean="TOPIC LIST" '),
        ("describe topic x", 'ERR UNKNOWN_COMMAND command=DESCRIBE did-you-mean="TOPIC SHOW" '),
        ("GET CONFIG topic/x", 'ERR UNKNOWN_COMMAND command=GET did-you-mean="CONFIG GET" '),
        ("BROKER DELETE 3", 'ERR UNKNOWN_COMMAND command="BROKER DELETE" did-you-mean="BROKER UNREGISTER" '),
        ("EXIT", "ERR UNKNOWN_COMMAND command=EXIT did-you-mean=QUIT "),
        ("PIGN", "ERR UNKNOWN_COMMAND command=PIGN did-you-mean=PING "),
        ("@t TOPIC", "@t ERR UNKNOWN_COMMAND command=TOPIC msg=\"TOPIC needs a second word: TOPIC CREATE, "),
        ("GOSSIP write", "ERR UNKNOWN_COMMAND command=GOSSIP "),
        ("QUORUM VOTE id=1", 'ERR UNKNOWN_COMMAND command="QUORUM VOTE" '),
        ('"" x', 'ERR UNKNOWN_COMMAND command="" '),
        ("a=b", 'ERR UNKNOWN_COMMAND command="" '),
        ("@t", '@t ERR UNKNOWN_COMMAND command="" '),
        ("TOPIC CREATE", "ERR BAD_ARGUMENT key=name "),
        ("TOPIC CREATE x y", "ERR BAD_ARGUMENT key=y "),
        ("TOPIC CREATE x partitons=3", "ERR BAD_ARGUMENT key=partitons did-you-mean=partitions "),
        ("TOPIC CREATE x retention.ms=3", "ERR BAD_ARGUMENT key=retention.ms did-you-mean=config.retention.ms "),
        ("TOPIC CREATE x partitions=three", "ERR BAD_ARGUMENT key=partitions "),
        ("TOPIC CREATE x partitions=12345678901234567890",
         'ERR BAD_ARGUMENT key=partitions msg="partitions must be at most 2147483647, not 12345678901234567890" '),
        ("TOPIC CREATE x partitions=[1]", "ERR BAD_ARGUMENT key=partitions "),
        ("TOPIC CREATE x assignment=[[1,true]]", "ERR BAD_ARGUMENT key=assignment "),
        ("TOPIC CREATE x assignment=[[1]] replication=1", "ERR BAD_ARGUMENT key=assignment "),
        ("TOPIC LIST limit=10001", "ERR BAD_ARGUMENT key=limit "),
        ("TOPIC LIST limit=0", "ERR BAD_ARGUMENT key=limit "),
        ("TOPIC LIST at=-1", "ERR BAD_ARGUMENT key=at "),
        ("TOPIC LIST by=x", "ERR BAD_ARGUMENT key=by "),
        ("TOPIC DELETE x check=yes", "ERR BAD_ARGUMENT key=check "),
        ("TOPIC DELETE x request=" + "r" * 129, "ERR BAD_ARGUMENT key=request "),
        ("TOPIC DELETE x reason=" + "é" * 513, "ERR BAD_ARGUMENT key=reason "),
        ("TOPIC DELETE {}", "ERR BAD_ARGUMENT key=name "),
        ("BROKER REGISTER 1 port=1", "ERR BAD_ARGUMENT key=host "),
        ("BROKER SHOW 2147483648", "ERR BAD_ARGUMENT key=id "),
        ("BROKER REGISTER 1 host=h port=1 incarnation=x", "ERR BAD_ARGUMENT key=incarnation "),
        ("CONFIG SET topic/x", "ERR BAD_ARGUMENT key=KEY "),
        ("CONFIG SET topics/x a=1", "ERR BAD_ARGUMENT key=entity "),
        ("CONFIG SET topic/ a=1", "ERR BAD_ARGUMENT key=entity "),
        ("CONFIG SET broker/x a=1", "ERR BAD_ARGUMENT key=entity "),
        ("CONFIG DELETE topic/x", "ERR BAD_ARGUMENT key=KEY "),
        ("HELLO 2", "ERR BAD_ARGUMENT key=version "),
        ("PING x", "ERR BAD_ARGUMENT key=x "),
        ("@u " + "x" * LINE_SIZE_MAX, "ERR LINE_TOO_LONG "),
    ],
)  # fmt: skip
def test_refusals(line: str, reply: str) -> None:
    found = refused(line)
    assert found.startswith(reply)
    assert found.endswith(" retry=false applied=no\n")


@pytest.mark.parametrize("line", ["", " \t ", "\r", "# TOPIC DELETE x", "  #"])
def test_blank_lines_and_comments(line: str) -> None:
    assert parse(line.encode()) is None


@pytest.mark.parametrize(
    ("line", "plain"),
    [
        ("TOPIC\u00a0DELETE x\u00a0reason=“no use”", 'TOPIC DELETE x reason="no use"'),
        ("TOPIC DELETE x reason=„kein Bedarf“", 'TOPIC DELETE x reason="kein Bedarf"'),
        ("BROKER SHOW 7\u00a0", "BROKER SHOW 7"),
        ("TOPIC LIST limit=7\u00a0", "TOPIC LIST limit=7"),
        ("TOPIC DELETE x reason=l’été", 'TOPIC DELETE x reason="l’été"'),
        ("TOPIC DELETE x by=“ann”", 'TOPIC DELETE x by="“ann”"'),  # right as it stands, so a program may mean it
    ],
)
def test_quotes_and_blanks_of_word_processors(line: str, plain: str) -> None:
    assert parse(line.encode()).request == parse(plain.encode()).request  # type: ignore[union-attr]


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ('TOPIC DELETE x reason=“no use"'.encode(), 'column 23 has a typographic quote: write a straight one, "'),
        ("TOPIC DELETE x reason=größer".encode("cp1252"), "save or send the text as UTF-8"),
    ],
)
def test_the_cause_of_a_refusal_is_named(line: bytes, hint: str) -> None:
    found = parse(line)
    assert found is not None
    assert isinstance(found.request, RefusedError)
    assert found.request.hint == hint


@pytest.mark.parametrize(("line", "is_about_quotes"), [("reason=disk is small", True), ("3", False)])
def test_text_without_quotes_is_named_as_the_cause(line: str, is_about_quotes: bool) -> None:
    found = parse(b"TOPIC CREATE x " + line.encode())
    assert found is not None
    assert isinstance(found.request, RefusedError)
    assert ("text with spaces needs quotes" in found.request.message) == is_about_quotes


def test_a_carriage_return_is_ignored() -> None:
    parsed = parse(b"TOPIC DELETE x\r")
    assert parsed is not None
    assert isinstance(parsed.request, Request)
    assert parsed.request.command == c.DeleteTopic("x")


@given(st.text(alphabet=st.characters(codec="utf-8", exclude_characters="\n"), max_size=40))
def test_any_line_is_read_without_an_exception(text: str) -> None:
    for line in (text.encode(), b"CONFIG SET topic/x a=" + text.encode(), b"@t TOPIC CREATE " + text.encode()):
        parsed = parse(line, ORIGIN)
        if parsed is not None and isinstance(parsed.request, Request):
            again = parse(format_request(parsed.request), ORIGIN)
            assert again is not None
            assert again.request == parsed.request


@pytest.mark.parametrize("spec", list(COMMANDS), ids=lambda spec: spec.name)
def test_each_line_cut_short_is_refused_or_a_command(spec: CommandSpec) -> None:
    for line in [spec.usage, *(example.line for example in spec.examples)]:
        for end in range(len(line)):
            parse(line[:end].encode())


@pytest.mark.parametrize("spec", list(COMMANDS), ids=lambda spec: spec.name)
def test_examples_are_commands(spec: CommandSpec) -> None:
    for example in spec.examples:
        parsed = parse(example.line.encode())
        assert parsed is not None
        assert not isinstance(parsed.request, RefusedError), format_reply(parsed.request)
    assert spec.text.endswith(".") or spec.text.endswith("?")


def test_a_forwarded_line_is_a_command() -> None:
    found = parse_forwarded(b"TOPIC DELETE x by=ann", client="me", address="127.0.0.1:5")
    assert isinstance(found, Request)
    assert (found.command, found.origin) == (c.DeleteTopic("x"), Origin("me", "127.0.0.1:5", "", "ann"))
    for line in (b"PING", b"", b"TOPIC DELETE", b"\xff"):
        assert isinstance(parse_forwarded(line, client="", address=""), RefusedError)


@given(st.lists(st.text(alphabet=st.characters(codec="utf-8")) | st.from_regex(r"[a-z.]{1,5}=.{0,9}", fullmatch=True)))
def test_arguments_of_a_shell_become_one_line(arguments: list[str]) -> None:
    parsed = parse(line_of_arguments(["TOPIC", "LIST", *arguments]).encode())
    assert parsed is not None
    assert not (isinstance(parsed.request, RefusedError) and parsed.request.code in ("UNKNOWN_COMMAND",))


def test_arguments_are_quoted_where_they_must_be() -> None:
    line = line_of_arguments(
        ["topic", "create", "x", "reason=two words", "assignment=[[1,2]]", "by=", 'config.a="', "b c"]
    )
    assert line == 'topic create x reason="two words" assignment=[[1,2]] by= config.a="\\"" "b c"'


@pytest.mark.parametrize(
    ("line", "safe"),
    [
        ("TOPIC LIST", True),
        ("STATUS", True),
        ("QUORUM SHOW", True),
        ("PING", True),
        ("TOPIC DELETE x", False),
        ("TOPIC DELETE x request=1", True),
        ("QUORUM TRANSFER", False),
        ("QUORUM REPLACE id=3", False),
        ("QUORUM REPLACE id=3 request=1", True),
        ("SNAPSHOT CREATE", False),
        ("TOPIC DELETE x check=true", True),
    ],
)
def test_what_may_be_repeated(line: str, safe: bool) -> None:
    assert is_safe_to_repeat(line) is safe


def test_usage_faults_are_found_without_a_server() -> None:
    assert usage_fault("TOPIC LIST") is None
    for line in ("TOPIC", "topic create", "nope", ""):
        assert (usage_fault(line) or "").startswith("ERR ")


def test_a_quota_that_cannot_be_stored_exactly_is_refused() -> None:
    assert "the nearest number that can be stored is 9007199254740992" in refused(
        "QUOTA SET user=a producer_byte_rate=9007199254740993"
    )
    assert asked("QUOTA SET user=a producer_byte_rate=9007199254740994").command == c.AlterQuota(
        (("user", "a"),), (c.QuotaChange("producer_byte_rate", 9007199254740994.0),)
    )


def test_the_ipv6_host_of_an_acl_is_written_as_java_writes_it() -> None:
    """Kafka compares hosts as Java writes them, without leaving zeros out."""
    for host in ("2001:db8::7", "[2001:DB8::7]", "2001:db8:0:0:0:0:0:7"):
        command = asked(f"ACL ADD topic/t principal=User:a operation=READ permission=DENY host={host}").command
        assert isinstance(command, c.AddAcls)
        assert command.acls[0].host == "2001:db8:0:0:0:0:0:7"


@pytest.mark.parametrize("rest", [b"", b" assignment=[[1]]"])
def test_a_control_character_is_refused_also_after_the_first_line_of_a_command(rest: bytes) -> None:
    asked(f"TOPIC CREATE a config.retention.ms=1{rest.decode()}")
    for byte in sorted({*range(0x20)} - {*b"\t\n"}):
        line = b"TOPIC CREATE a config.retention.ms=1%c2%s" % (byte, rest)
        refusal = parse(line).request
        assert isinstance(refusal, RefusedError), line
        assert refusal.code == "BAD_SYNTAX"
        assert not are_plain(line)


def test_an_escaped_nul_is_accepted_and_forwarded() -> None:
    request = asked(r'CONFIG SET topic/a x="a\u0000b"')
    assert parse_forwarded(format_request(request), client="", address="").command == request.command
