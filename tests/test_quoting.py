"""A command that YAKt prints can be pasted into a shell, whatever the names in it are."""

import random
import re
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from unittest.mock import Mock

import pytest

import yakt
from yakt.cli import main
from yakt.console.dialect import Dialect
from yakt.metadata.printable import printable
from yakt.net.node_certificate import _check_file
from yakt.net.pem_files import CredentialsError
from yakt.ops.follow.requests import _not_permitted
from yakt.quoting import shell_name, shell_option, shell_path, shell_word, shell_words

PIECES = [
    *" \t\n\r\x01\x1b\x7f\x85'\"`\\$!#%&()*;<=>?[]{}|~^-,:/07an",
    *"é日\u00a0\u200b\u202e\u2019\ufeff\U000e0041\udc81\udc88\udcff",
    *["$HOME", "$(echo x)", "%s", "\\n", "\\c", "{a,b}", "!!", "=sh", "~/", "--"],
]


def awkward_names() -> list[str]:
    chance = random.Random(1)
    return ["", *PIECES, *("".join(chance.choices(PIECES, k=chance.randint(2, 6))) for _ in range(400))]


def read_back(words: str, directory: Path, shell: str = "sh") -> list[bytes]:
    """The arguments that a program gets from these words."""
    script = f"env printf '%s\\0' {words}".encode()
    done = subprocess.run([shell], input=script, cwd=directory, capture_output=True, check=True)
    return done.stdout.split(b"\0")[:-1]


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("shell", ["sh", "bash", "zsh"])
def test_a_shell_reads_awkward_names_back(shell: str, tmp_path: Path) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"install {shell}")
    (tmp_path / "a").touch()  # for a pattern to match
    # zsh has a NUL after the newline in IFS, which ends the word at the first of several newlines.
    names = [name for name in awkward_names() if shell != "zsh" or not name.endswith("\n\n")]

    printed = shell_words(names)

    assert printable(printed) == printed
    assert read_back(printed, tmp_path, shell) == [name.encode(errors="surrogateescape") for name in names]


def test_ordinary_names_get_quotes_only_if_they_need_them() -> None:
    words = ["User:alice", "--topics=a,b", Path("/etc/yakt/1.toml"), 7, "my certs", "CORP\\pat", "zoë"]
    assert shell_words(words) == "User:alice --topics=a,b /etc/yakt/1.toml 7 'my certs' 'CORP\\pat' 'zoë'"


def test_characters_that_no_argument_can_hold_are_shown() -> None:
    assert shell_word("a\0\ud800") == "\"$(printf 'a\\000\\355\\240\\200')\""


def test_a_file_is_not_taken_for_an_option(tmp_path: Path) -> None:
    (tmp_path / "-n x").write_text("content")
    done = subprocess.run(["sh", "-c", f"cat {shell_path('-n x')}"], cwd=tmp_path, capture_output=True, check=True)
    assert done.stdout == b"content"


def test_a_topic_is_not_taken_for_an_option(tmp_path: Path) -> None:
    printed = " ".join([*map(shell_name, ["-x:0", "x:0"]), *(shell_option("--except", one) for one in ["-x", "x"])])
    assert read_back(printed, tmp_path) == [b'"-x:0"', b"x:0", b"--except=-x", b"--except", b"x"]


PACKAGE = Path(yakt.__file__).parent
NOT_PRINTED = {
    "ops/apply/hosts.py",  # These four write scripts of several lines for hosts.
    "ops/apply/script_input.py",
    "ops/apply/ssh.py",
    "ops/apply/wheels.py",
    "ops/directory/formats.py",  # These two write a file of variables, which `shlex.split` reads back.
    "ops/directory/merging.py",
}
OWN_QUOTING = re.compile(r"""shlex\.(quote|join)|from shlex |import shlex as|list2cmdline|f"'\{\w+\}'" for """)
UNQUOTED_FILE = re.compile(
    r"(?:\bchmod \S+|\b(?:mv|cp|rm|cat)(?: -\w+)?|yakt (?:serve|log|open|apply|init|recover|certs \w+)| -(?:in|out)) "
    r"\{(?!shell_)(?:\w+\.)*(?:\w+_)?(?:path|directory|location)\b"
)
"""A command that is followed by a variable which, by its name, holds a path and not a quoted word."""


def test_no_other_module_quotes_a_printed_command_or_leaves_a_path_unquoted() -> None:
    """Use `shell_word`, `shell_words` or `shell_path` of `yakt.quoting`."""
    found = [
        f"{name}: {match[0]}"
        for path in sorted(PACKAGE.rglob("*.py"))
        if (name := path.relative_to(PACKAGE).as_posix()) not in {"quoting.py", *NOT_PRINTED}
        for line in path.read_text().splitlines()
        if (match := ("{" in line and UNQUOTED_FILE.search(line)) or OWN_QUOTING.search(line))
    ]
    assert found == []


@pytest.mark.parametrize("name", ["my certs", "it's\x1b[2J"])
def test_the_advised_chmod_protects_the_key(name: str, tmp_path: Path) -> None:
    key = tmp_path / name
    key.write_text("key")
    key.chmod(0o644)
    with pytest.raises(CredentialsError) as refused:
        _check_file("key", key)

    command = str(refused.value).partition("others: ")[2].partition(" if it is")[0]
    subprocess.run(["sh", "-c", command], check=True)
    _check_file("key", key)


def test_the_advised_acl_names_a_user_with_a_backslash(tmp_path: Path) -> None:
    connection = Mock()
    connection.settings.user.name = "CORP\\pat"
    command = str(_not_permitted(connection, "Describe")).partition("to grant it: ")[2]
    assert b"User:CORP\\pat" in read_back(command, tmp_path)


@pytest.mark.parametrize("advice", ["see: yakt log {}", "Then run yakt history {} again."])
def test_advice_with_an_escaped_name_stays_whole_at_a_terminal(advice: str) -> None:
    word = shell_word("a b\r")
    shown = Dialect(program=["bin/yakt"]).message(advice.format(word))
    assert re.search(rf"bin/yakt \w+ {re.escape(word)}", shown)


@pytest.mark.parametrize(
    "command",
    ["serve X", "serve file X", "log X", "apply X", "certs new ca X", "reassign apply X --throttle 1MiB", "swarm X"],
)
def test_an_error_escapes_the_control_characters_of_an_argument(
    command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    words = [word.replace("X", "a\x1b[2J\r\nb") for word in command.split()]
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "argv", ["yakt", *words])
    monkeypatch.setattr(signal, "signal", lambda *_: None)  # `serve` would change the handlers of this process.
    with suppress(SystemExit):
        main(words)

    error = capsys.readouterr().err
    assert r"a\u001b[2J\r\nb" in error
    assert error.replace("\n", "").isprintable()
