"""The keyboard copes with every kind of standard input."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.processes

READ = """
import trio, yakt.terminal
keyboard = yakt.terminal.Keyboard()
print(trio.run(keyboard.read_line), keyboard.is_terminal)
"""
LIKE_KQUEUE = """
import errno, trio
async def refuse(_descriptor):
    raise OSError(errno.EINVAL, "Invalid argument")
trio.lowlevel.wait_readable = refuse
"""


def printed(code, **options):
    return subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120, **options).strip()


def test_dev_null_is_read_although_kqueue_refuses_it():
    assert printed(LIKE_KQUEUE + READ, stdin=subprocess.DEVNULL) == "None False"


def test_the_terminal_of_another_session_is_left_alone():
    master, slave = os.openpty()
    with open(master, "wb", buffering=0) as keys, open(slave, "rb") as terminal:
        keys.write(b"meant for the shell\n")
        assert printed(READ, stdin=terminal, start_new_session=True) == "None False"
