"""What `yakt` adds to replies and messages at a terminal, and leaves out elsewhere."""

import shlex
import sys

import pytest

from yakt import cli
from yakt.console.command_words import read_command
from yakt.console.invocation import find_dialect
from yakt.console.output import complain
from yakt.console.printing import Printer
from yakt.errors import YaktError
from yakt.metadata.answers import Row
from yakt.ops.brokers.terminal import Terminal

WARNED = 'OK offset=1 warning="it has replicas: see PARTITION LIST broker=1"'


@pytest.fixture
def attach(monkeypatch, capsys):
    """Makes the given streams a terminal."""
    monkeypatch.setenv("TERM", "xterm")

    def attach(*streams):
        for stream in streams:
            monkeypatch.setattr(stream, "isatty", lambda: True)

    return attach


@pytest.fixture(params=["with rich", "without rich"])
def shown(request, monkeypatch, capsys):
    if request.param == "without rich":
        monkeypatch.setitem(sys.modules, "rich.cells", None)
        for module in ("render", "tables"):
            monkeypatch.delitem(sys.modules, f"yakt.console.{module}", raising=False)

    def shown(*lines):
        printer = Printer(read_command(["ping", "--server", "n"]))
        printer.print_rows([line.encode() for line in lines[:-1]])
        printer.finish(lines[-1].encode())
        return "".join(capsys.readouterr())

    return shown


def test_a_terminal_shows_a_warning_once_and_a_redirected_standard_error_still_gets_it(attach, shown):
    attach(sys.stdout)
    assert "yakt: warning: it has replicas" in shown(WARNED)
    attach(sys.stderr)
    first, _, advice = shown(WARNED).splitlines()
    assert (first, advice) == (WARNED, "  yakt partition list --broker 1 --server n")


def test_advice_has_flags_with_and_without_the_extra(attach, shown):
    attach(sys.stdout, sys.stderr)
    assert " yakt history t:0 --say --server n\n" in shown("  Type: HISTORY t:0 say=true", "OK")
    assert " yakt topic list --server n\n" in shown('ERR UNKNOWN_TOPIC hint="TOPIC LIST"')


def test_only_the_refusal_of_a_topic_policy_names_the_override(attach, shown):
    assert shown("ERR POLICY_VIOLATION policy=1") == "ERR POLICY_VIOLATION policy=1\n"
    attach(sys.stdout, sys.stderr)
    assert "--override-policy" in shown("ERR POLICY_VIOLATION policy=1")
    assert "--override-policy" not in shown('ERR POLICY_VIOLATION msg="too large"')


def test_an_advised_write_never_goes_to_a_cluster_that_the_command_has_not_asked(monkeypatch):
    monkeypatch.setenv("YAKT_SERVER", "n")
    assert find_dialect({"--bootstrap-server": "b"}).command("BROKER DEMOTE 1").endswith("--server HOST:PORT")
    assert find_dialect({}, ["open", "f"]).command("BROKER DEMOTE 1").endswith("--server HOST:PORT")


ODD_FILE = shlex.quote("it's $a. `b` TOPIC LIST")


@pytest.mark.parametrize(
    ("typed", "text", "advice"),
    [
        ("roll f --server n --command-config c", "see QUORUM SHOW", "`./y quorum show --server n`"),
        ("roll f --bootstrap-server b:1", "see EXPLAIN t:0", "`./y explain t:0 --bootstrap-server b:1`"),
        ("roll f --server n", "none: `yakt broker list` shows them", "`./y broker list --server n` shows"),
        ("roll f --json", "see QUORUM SHOW", "see QUORUM SHOW"),
        ("roll f --raw", "see QUORUM SHOW", "see QUORUM SHOW"),
        (
            "reassign plan f --bootstrap-server b:1",
            f"or cancel it: yakt reassign cancel {ODD_FILE}",
            f": ./y reassign cancel {ODD_FILE} --bootstrap-server b:1\n",
        ),
        (
            "reassign cancel f --server n",
            "To resume: yakt reassign apply f --server n --throttle none\nmore",
            ": ./y reassign apply f --server n --throttle none\n",
        ),
        ("recover d --only-voter", "run: yakt quorum add id=2. Or", "`./y quorum add --id 2 --server HOST:PORT` (HOST"),
        ("example-config d", "Then:\n  yakt quorum add id=4", "  ./y quorum add --id 4 --server HOST:PORT\n"),
        ("snapshot restore f --config c", f"Start it: yakt serve {ODD_FILE}", f": ./y serve {ODD_FILE}\n"),
    ],
)
def test_the_advice_of_a_subcommand_is_rewritten_only_for_a_person(typed, text, advice, attach, monkeypatch, capsys):
    def run(_arguments):
        Terminal().print_row(Row("stopped", {}), text)
        raise YaktError(text)

    words = typed.split()
    monkeypatch.setattr(f"{cli.SUBCOMMANDS[words[0]].module}.run", run)
    monkeypatch.setattr("yakt.console.invocation.find_program", lambda: ["./y"])
    attach(sys.stdout)
    cli.main(words)
    assert capsys.readouterr().err == f"yakt: {text}\n"
    attach(sys.stderr)
    cli.main(words)
    out, err = capsys.readouterr()
    assert advice.rstrip() in out
    assert advice in err
    complain(text)
    assert capsys.readouterr().err == f"{text}\n", "the dialect ends with the run"


def test_a_terminal_shows_once_where_the_history_starts(attach, shown):
    attach(sys.stdout, sys.stderr)
    text = shown('OK count=0 offset=9 since=5 note="this node knows little"')
    assert text.count("this node knows little") == 1
    assert "OK count=0 offset=9 since=5" in text
    assert ("Note: " in text) == ("yakt.console.render" in sys.modules)
