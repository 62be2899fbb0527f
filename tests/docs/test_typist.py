"""The typist notices a page that is wrong."""

import shlex
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.docs.typist import Typist, differences, steps_of

PAGE = """
# A page

```console
$ printf 'a\\noffset=12\\n'
a
offset=7
$ true
```

```sh
$ false
```
"""

FAILS_AT_CTRL_C = (
    f"{shlex.quote(sys.executable)} -c 'import signal; signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT]); "
    """print("a"); signal.sigwait([signal.SIGINT]); exit(1)'"""
)
"""Blocks the signal before it prints, so that none is missed. A shell's trap is not run if the signal arrives just
before `read` starts to wait."""


def test_commands_of_console_blocks_only() -> None:
    assert [(step.text, step.shown) for step in steps_of(PAGE)] == [
        ("printf 'a\\noffset=12\\n'", ("a", "offset=7")),
        ("true", ()),
    ]


def test_ids_and_offsets_may_differ() -> None:
    shown = ["OK offset=3 id=3Rax4sq2QYy16-8yN2ztIw partitions=…", "…", "OK count=2"]
    printed = "OK offset=41 id=gjxI8DEGTPmj6nHM3FuS7g partitions=6 replication=1\n- x\n- y\nOK count=2\n"
    assert differences(shown, printed) is None
    assert differences(shown, printed.replace("partitions", "parts")) is not None
    assert differences(shown, printed.replace("OK count", "ERR count")) is not None


@pytest.mark.parametrize(
    ("shown", "printed", "is_same"),
    [
        ("OK ready=true tolerates=1", "OK ready=true tolerates=0", False),
        ("OK voters=[1,2,3]", "OK voters=[1,2,4]", False),
        ("leader_epoch=0", "leader_epoch=1", False),
        ("HTTP/1.1 200", "HTTP/1.1 500", False),
        ("OK offset=3", "OK offset=null", False),
        ("ERR A_CODE_OF_22_LETTERS_A", "ERR A_CODE_OF_22_LETTERS_B", False),
        ('{"offset":3,"epoch":1} below offset 4', '{"offset":31,"epoch":2} below offset 32', True),
        ("12:00:01.250 elected after 48 ms, wait_ms=2", "09:10:11.001 elected after 310.5 ms, wait_ms=70", True),
    ],
)
def test_other_numbers_may_not_differ(shown: str, printed: str, is_same: bool) -> None:
    assert (differences([shown], printed) is None) == is_same


def type_all(page: str, directory: Path) -> None:
    typist = Typist(directory, {})
    for step in steps_of(page):
        typist.type(step)
    typist.leave()


def test_a_page_that_shows_something_else(tmp_path: Path) -> None:
    type_all(PAGE, tmp_path)
    for right, wrong in (("offset=7", "count=7"), ("$ true", "$ false"), ("$ true", "$ echo ERR x")):
        with pytest.raises(AssertionError):
            type_all(PAGE.replace(right, wrong), tmp_path)


def test_what_stays_is_typed_at_and_ended(tmp_path: Path) -> None:
    page = "```console\n$ cat      # Ctrl-C ends it\n> offset=1\noffset=2\n$ echo more\nmore\n```\n"
    typist = Typist(tmp_path, {})
    for step in steps_of(page):
        typist.type(step)
    typist.leave()


@pytest.mark.parametrize(
    ("block", "is_right"),
    [
        ("$ echo a; exit 5\n…", False),
        ("$ echo a; exit 5\na", False),
        ("$ echo a; exit 5   # ends with exit status 5\na", True),
        ("$ echo a   # ends with exit status 5\na", False),
        ("$ echo ERR x\n…", False),
        ("$ echo ERR x\nERR x", True),
        (f"$ {FAILS_AT_CTRL_C}   # Ctrl-C ends it\na", False),
    ],
    ids=["any output", "right output", "status named", "wrong status", "hidden ERR", "shown ERR", "after Ctrl-C"],
)
def test_a_command_that_fails_is_noticed_whatever_it_prints(tmp_path: Path, block: str, is_right: bool) -> None:
    with nullcontext() if is_right else pytest.raises(AssertionError):
        type_all(f"```console\n{block}\n```\n", tmp_path)
