"""The prompt's input on a pseudo-terminal. test_shell.py sends real signals to a real shell."""

import os
import termios
import tty

import pytest

from yakt.shell.terminal import TerminalInput


@pytest.fixture
def terminal():
    master, slave = os.openpty()
    with open(master, "rb"), open(slave) as stdin:
        yield TerminalInput(stdin)


def echoes(terminal):
    return bool(termios.tcgetattr(terminal.stdin)[tty.LFLAG] & termios.ECHO)


def test_the_prompt_turns_echo_off_while_it_reads_and_on_while_it_prints(terminal):
    with terminal.raw_mode():
        assert not echoes(terminal)
        with terminal.cooked_mode():
            assert echoes(terminal)
        assert not echoes(terminal)
    assert echoes(terminal)


def test_a_prompt_that_starts_after_the_signal_leaves_echo_on(terminal):
    terminal.restore()
    with terminal.raw_mode():
        assert echoes(terminal)


def test_a_prompt_that_was_printing_during_the_signal_leaves_echo_on(terminal):
    with terminal.raw_mode():
        with terminal.cooked_mode():
            terminal.restore()
        assert echoes(terminal)


def test_a_prompt_that_is_reading_during_the_signal_gets_echo_back(terminal):
    with terminal.raw_mode():
        terminal.restore()
        assert echoes(terminal)
