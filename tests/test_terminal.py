"""The keyboard copes with every kind of standard input, with nohup, and with job control."""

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


HANG_UP = """
import signal, trio, yakt.terminal
async def main():
    with yakt.terminal.open_ending_signals() as signals:
        signal.raise_signal(signal.SIGHUP)
        signal.raise_signal(signal.SIGTERM)
        print(signal.Signals(await anext(signals)).name)
signal.signal(signal.SIGTERM, signal.SIG_IGN)
signal.signal(signal.SIGHUP, signal.{})
trio.run(main)
"""


@pytest.mark.parametrize(("inherited", "ending"), [("SIG_DFL", "SIGHUP"), ("SIG_IGN", "SIGTERM")])
def test_a_hangup_ends_a_program_unless_nohup_ignores_it(inherited, ending):
    assert printed(HANG_UP.format(inherited)) == ending


JOB_CONTROL = """
import fcntl, os, select, signal, termios, trio, yakt.terminal
keys, terminal = os.openpty()
os.dup2(terminal, 0)
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
signal.signal(signal.SIGTTOU, signal.SIG_IGN)
signal.signal(signal.SIGTTIN, signal.SIG_DFL)
shell = os.getpgrp()

async def job():
    os.setpgid(0, 0)
    os.tcsetpgrp(0, FIRST_OWNER)
    keyboard = yakt.terminal.Keyboard()
    os.tcsetpgrp(0, shell)  # Ctrl-Z and bg
    os.write(keys, b"typed\\n")
    select.select([0], [], [])
    with trio.move_on_after(0.3):
        await keyboard.read_line()
    os.tcsetpgrp(0, os.getpgrp())  # fg
    print(await keyboard.read_line())

if (child := os.fork()) == 0:
    trio.run(job)
elif os.WIFSTOPPED(os.waitpid(child, os.WUNTRACED)[1]):
    os.kill(child, signal.SIGKILL)
signal.signal(signal.SIGHUP, signal.SIG_IGN)
"""


@pytest.mark.slow
@pytest.mark.parametrize("owner", ["os.getpgrp()", "shell"], ids=["after Ctrl-Z and bg", "started with &"])
def test_a_job_in_the_background_is_not_suspended_and_reads_in_the_foreground(owner):
    assert printed(JOB_CONTROL.replace("FIRST_OWNER", owner), start_new_session=True) == "typed"
