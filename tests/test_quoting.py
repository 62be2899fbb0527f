"""A command that YAKt prints can be pasted into a shell, whatever the names in it are."""

import random
import shutil
import subprocess
from pathlib import Path

import pytest

from yakt.metadata.printable import printable
from yakt.quoting import shell_path, shell_word, shell_words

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
