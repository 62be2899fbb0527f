"""A connection option is declared once, and a new one reaches every command without exposing a password."""

import pytest

from yakt import cli
from yakt.cli import SUBCOMMANDS, load_subcommand, main
from yakt.cli.completion import complete_arguments
from yakt.client.login import Login
from yakt.console.connection_options import ConnectionOptions, forget_credentials
from yakt.console.invocation import dialect_of_subcommand
from yakt.line.program_options import CONNECTION_OPTIONS, CREDENTIAL_FLAGS, ConnectionOption

COMMANDS = ["shell", "snapshot save backup", "reassign cancel plan", "roll progress"]


@pytest.fixture
def new_option(monkeypatch):
    option = ConnectionOption("YAKT_PASSWORD_FILE", "FILE", "a file", "the file with the password")
    monkeypatch.setitem(CONNECTION_OPTIONS, "--password-file", option)


def parse(line):
    name, *words = line.split()
    _, parser = load_subcommand(name, SUBCOMMANDS[name])
    return vars(parser.parse_args(words))


@pytest.mark.usefixtures("new_option")
@pytest.mark.parametrize("command", COMMANDS)
def test_advice_repeats_a_new_option(command):
    dialect = dialect_of_subcommand(parse(f"{command} --password-file file --server node"))
    assert "broker list --server node --password-file file" in dialect.message("run `yakt broker list`")


@pytest.mark.usefixtures("new_option")
def test_completion_offers_a_new_option_and_continues_after_it():
    assert [found.text for found in complete_arguments("topic list --passw")] == ["--password-file "]
    assert [found.text for found in complete_arguments("--password-file file topic cre")] == ["create "]


@pytest.mark.usefixtures("new_option")
@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("flag", ["--password ", "--password=", "--pass ", "--pas "])
def test_a_password_is_not_taken_as_the_value_of_a_longer_flag(command, flag, capsys):
    with pytest.raises(SystemExit, match="2"):
        parse(f"{command} {flag}hunter2")
    error = capsys.readouterr().err
    assert "hunter2" not in error
    assert ("set YAKT_PASSWORD" in error) == flag.startswith("--pass")


@pytest.mark.parametrize("command", ["bench", "snapshot"])
def test_an_unknown_verb_is_named_unless_it_may_be_a_password(command, capsys):
    for words in ("-p hunter2", "--pw hunter2", "--user bob hunter2", "mistyped"):
        with pytest.raises(SystemExit, match="2"):
            parse(f"{command} {words}")
    errors = capsys.readouterr().err
    assert "hunter2" not in errors
    assert "mistyped" in errors


def test_other_flags_can_still_be_abbreviated():
    assert parse("shell --serv node")["server"] == "node"


def test_saving_a_snapshot_of_files_repeats_no_password(tmp_path, capsys):
    with pytest.raises(SystemExit, match="2"):
        main(["open", str(tmp_path), "snapshot", "save", "backup", "-p", "hunter2"])
    assert "hunter2" not in capsys.readouterr().err


@pytest.mark.parametrize("options", ["--server", "--server 1", "--ca missing", "--key alone", "--json=1", "\udcff"])
def test_nothing_is_completed_after_an_unusable_option(options):
    assert complete_arguments(f"topic {options} ") == []


def test_completion_does_not_hide_a_bug(monkeypatch):
    monkeypatch.setattr(ConnectionOptions, "find_login", lambda _self: ("user", "password", "more"))
    with pytest.raises(ValueError, match="unpack"):
        complete_arguments("topic cre")


def test_an_option_takes_precedence_over_its_variable(monkeypatch):
    monkeypatch.setenv("YAKT_USER", "alice")
    monkeypatch.setenv("YAKT_PASSWORD", "hunter2")
    assert ConnectionOptions({"--user": "bob"}).ask_login() == Login("bob", "hunter2")
    assert ConnectionOptions({"--user": ""}).ask_login() == Login("alice", "hunter2")


def test_forgotten_credentials_leave_no_login_and_no_tls(monkeypatch):
    for variable in ("YAKT_USER", "YAKT_PASSWORD", "YAKT_CA", "YAKT_CERT", "YAKT_KEY"):
        monkeypatch.setenv(variable, "other")
    forget_credentials()
    assert ConnectionOptions({}).ask_login() is None
    assert ConnectionOptions({}).find_tls() is None


@pytest.mark.parametrize("flag", CREDENTIAL_FLAGS)
def test_a_benchmark_takes_credentials_only_with_a_server(flag, capsys):
    assert main(["bench", flag, "value"]) == 1
    assert f"{flag} is for an existing cluster; add --server" in capsys.readouterr().err


def test_a_mistyped_verb_before_a_login_is_still_shown(capsys):
    with pytest.raises(SystemExit):
        cli.main(["snapshot", "sav", "x", "--user", "bob"])
    assert "invalid choice: 'sav'" in capsys.readouterr().err
