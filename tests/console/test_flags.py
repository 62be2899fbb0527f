"""Flags become the options that their command declares, and a mistyped one never becomes a write."""

import re
import shlex
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.client.listening_node import HANGS_S, ListeningNode
from yakt import cli
from yakt.console.flags import flags_of, is_switch
from yakt.console.translation import translate_line, translate_words
from yakt.line.common_options import keys_of
from yakt.line.declarations import COMMANDS
from yakt.shell.secrets import holds_secret

DRY_RUNS = [
    "--dryrun",
    "--dry",
    "--Dry-Run",
    "-dry-run",
    "\u2014dry-run",
    "--dry-rnu",
    "--chek",
    "--validate",
    "--noop",
]
WRITES = ["config set broker/ log.retention.ms=1", "config delete broker/ log.retention.ms", "topic delete orders"]


@pytest.fixture
def node(monkeypatch):
    node = ListeningNode()
    monkeypatch.setenv("YAKT_SERVER", node.address)
    yield node
    node.stop()


@pytest.mark.parametrize(
    ("typed", "sent"),
    [
        (
            "topic create t --partitions 6 --replication-factor=3 --config a.b=1 --config=c.d=x=y",
            "topic create t partitions=6 replication=3 config.a.b=1 config.c.d=x=y",
        ),
        ("topic delete --dry-run true", "topic delete check=true true"),
        ("topic delete t --validate-only --forward=false", "topic delete t check=true forward=false"),
        ("config set topic/t --config a.b=1", "config set topic/t a.b=1"),
        ("topic describe describe", "topic show describe"),
        ("broker heartbeat 1 --epoch -1", "broker heartbeat 1 epoch=-1"),
        ("quota set user=a --producer_byte_rate 1", "quota set user=a producer_byte_rate=1"),
        ("topic delete --dry-run -- --odd", "topic delete check=true --odd"),
        ("later command x=1", "later command x=1"),
    ],
)
def test_flags_become_options_in_the_command_and_in_the_shell(typed, sent):
    assert translate_words(typed.split()) == sent.split()
    assert translate_line(f"@a {typed}") == f"@a {sent}"


def test_every_option_but_the_user_and_the_password_has_a_flag():
    for spec in COMMANDS:
        for key in set(keys_of(spec)) - {"user", "password"}:
            assert translate_words([*spec.words, f"--{key}=x"]) == [*spec.words, f"{key}=x"]


@pytest.mark.slow
def test_every_suggested_flag_is_accepted_as_a_declared_option():
    followed = 0
    for spec in COMMANDS:
        flags = flags_of(spec)
        mistakes = {wrong for flag in flags for wrong in (flag[:-1], flag[1:], flag + "s", flag.upper())}
        for wrong in mistakes.union(DRY_RUNS).difference(flags):
            with pytest.raises(ValueError, match="has no option") as refusal:
                translate_words([*spec.words, wrong])
            for meant in re.findall(r"did you mean (\S+)\?", str(refusal.value)):
                *_, item = translate_words([*spec.words, meant, *([] if is_switch(flags[meant]) else ["x"])])
                assert item.partition("=")[0] in keys_of(spec)
                assert wrong not in DRY_RUNS or item == "check=true"
                followed += 1
    assert followed > 1000


@pytest.mark.parametrize("write", WRITES)
def test_following_the_advice_for_a_mistyped_dry_run_writes_nothing(write, node, capsys):
    for wrong in DRY_RUNS:
        assert cli.main([*write.split(), wrong]) == 2
        assert node.service.seen == []
        [meant] = re.findall(r"did you mean (\S+)\?", capsys.readouterr().err)
        assert cli.main([*write.split(), meant]) == 0
        assert [request.options.check for request in node.service.seen.pop()] == [True]
        with pytest.raises(ValueError, match="did you mean --dry-run"):
            translate_line(f"{write} {wrong}")


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ("config set broker/ a.b=1 --bootstrap-controller b:9092", "--server HOST:PORT, where PORT is its line port"),
        ("config set broker/ a.b=1 --force", "config set has no option --force; the usage is config set ENTITY"),
        ("config set broker/ a.b=1 --config check=false", "check= is an option"),
        ("config set broker/ a.b=1 --config --dry-run", "--config needs KEY=VALUE"),
        ("config delete broker/ a.b -n", "has no option -n"),
        ("topic delete t --reason --dry-run", "--reason needs a value"),
        ("topic delete t --reason check=true", "--reason needs a value"),
        ("topic delete t --user --dry-run", "--user needs"),
        ("topic create t --partitions", "--partitions needs a value"),
        ("topic create t --retention.ms 5", "--config retention.ms=VALUE"),
        ("topic creat t --dry-run", "did you mean topic create?"),
        ("topic --list", "did you mean topic list?"),
        ("--dry-run topic delete t", "--dry-run must come after"),
        ("quorum transfer --dry-run", "it has no dry run"),
        ("scram set ann --password=hunter2", "there is no option --password"),
        ("status --jsn", "did you mean --json?"),
    ],
)
def test_any_other_flag_sends_nothing(typed, message, node, capsys):
    assert cli.main(shlex.split(typed)) == 2
    error = capsys.readouterr().err
    assert message in error
    assert "hunter2" not in error
    assert node.service.seen == []


@pytest.mark.parametrize(
    "line",
    [
        "TOKEN DELETE --x3Rax4sq2QYy16-8yN2z",
        'TOPIC  DELETE "--dry-run" reason="not --help"',
        "PARTITION REASSIGN t:0 replicas=[1, 2]",
        'TOPIC DELETE t reason="never closed',
        "CONFIG DELETE broker/ dry-run",
    ],
)
def test_the_shell_sends_protocol_lines_unchanged(line):
    assert translate_line(line) == line


def test_the_shell_keeps_quotes_and_answers_a_request_for_help():
    assert (
        translate_line('topic create t --by "a  b" --config "a.b=c d"') == 'topic create t by="a  b" config.a.b="c d"'
    )
    assert translate_line("topic create --help") == "HELP topic create"


def test_secrets_in_flags_stay_out_of_the_history():
    assert holds_secret("scram set ann --password hunter2")
    assert holds_secret("config set broker/1 --config=ssl.key.password=hunter2")


@pytest.mark.parametrize("form", [[], ["--json"]])
def test_a_command_is_not_sent_after_a_refused_login(form, monkeypatch, capsys):
    """A node that requires no login would carry it out. `--user` is what kafka-configs calls the user of a quota."""

    def refuse_login():
        with listening.accept()[0] as connection, connection.makefile("rb") as lines:
            for word in (line.split()[0] for line in lines if line.strip()):
                received.append(word)
                if word in replies:
                    connection.sendall(replies[word])

    received, replies = [], {b"HELLO": b"OK\n", b"PING": b"OK\n", b"AUTH": b"ERR UNAUTHENTICATED applied=no\n"}
    monkeypatch.setenv("YAKT_PASSWORD", "wrong")
    with socket.create_server(("127.0.0.1", 0)) as listening, ThreadPoolExecutor() as pool:
        listening.settimeout(HANGS_S)
        monkeypatch.setenv("YAKT_SERVER", f"127.0.0.1:{listening.getsockname()[1]}")
        server = pool.submit(refuse_login)
        assert cli.main(["quota", "set", "--user", "ann", "--client-id", "app", "producer_byte_rate=1", *form]) == 1
        server.result()
    assert received[-1] == b"AUTH"
    assert "UNAUTHENTICATED" in "".join(capsys.readouterr())


@pytest.mark.parametrize(
    ("write", "wrong"),
    [
        *((WRITES[0], wrong) for wrong in ("dry.run=true", "Validate.Only=true", "--config dry.run=true")),
        *((WRITES[1], wrong) for wrong in ("dry-run", "-- dry-run", "dryrnu", "check true", "dry.run", '" --dry-run"')),
    ],
)
def test_a_dry_run_is_not_taken_for_one_of_several_configs(write, wrong, node, capsys):
    assert cli.main(shlex.split(f"{write} {wrong}")) == 2
    assert "did you mean --dry-run?" in capsys.readouterr().err
    assert node.service.seen == []
    with pytest.raises(ValueError, match="did you mean --dry-run"):
        translate_line(f"{write} {wrong}")


@pytest.mark.parametrize(
    "line",
    [
        "config delete broker/ dry-run by=ann",
        "config delete broker/1 listeners user a.b",
        "config set broker/ dry.run=true by=ann",
        "config set broker/ a.b=dry-run check.s=1 plugin.dry.run=true",
    ],
)
def test_configs_with_similar_names_can_be_set_and_deleted(line, node):
    assert translate_line(line) == line
    assert cli.main(line.split()) == 0


def test_the_shell_takes_no_unknown_flag_for_the_first_of_several_keys():
    with pytest.raises(ValueError, match="has no option -n"):
        translate_line("config delete broker/ -n log.retention.ms")
