"""Output whose reader is slow, has stopped, or has gone."""

import fcntl
import itertools
import json
import os
import resource
import select
import sys
import termios
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import pytest
import trio.testing

from tests.support.polling import HANGS_S, eventually
from tests.support.readers import fill, open_channel, read_until
from yakt import output_queue, terminal
from yakt.lab.dev import command as dev
from yakt.lab.swarm.run import SwarmOutput
from yakt.logger import logger
from yakt.output_queue import finish_output, never_dropped, queue_output
from yakt.server.log_lines import start_logging

KINDS = ("pipe", "terminal", "socket")
LINES = [f"line {number:04} {'x' * 89}" for number in range(2000)]
"""Each has 100 bytes with its newline."""


@contextmanager
def redirected(kind="pipe", *, is_full=True, lowest_descriptor=3):
    """Send standard output and error to one channel, and yield its reader. After a fixture, pytest resets them."""
    reading, writing = open_channel(kind)
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        stack.callback(os.close, writing)
        if is_full:
            fill(writing)
        for name in ("stdout", "stderr"):
            descriptor = fcntl.fcntl(writing, fcntl.F_DUPFD_CLOEXEC, lowest_descriptor)
            patch.setattr(sys, name, stack.enter_context(open(descriptor, "w")))
        patch.setattr(logger, "write", logger.write)
        threads = set(threading.enumerate())
        try:
            with open(reading, "rb", buffering=0) as reader:
                yield reader
        finally:  # The reader is closed, so the remaining writes fail at once.
            finish_output()
            for thread in set(threading.enumerate()) - threads:
                eventually(lambda thread=thread: not thread.is_alive(), pause_s=0.01)


def lines_until(reader, awaited):
    return read_until(reader.fileno(), f"{awaited}\n".encode())


def count_of(note):
    assert note.startswith("yakt: output was not read in time")
    return int(note.split()[-1])


@pytest.fixture
def small_queue(monkeypatch):
    monkeypatch.setattr(output_queue, "QUEUE_SIZE_MAX", 10_000)


@pytest.mark.parametrize("kind", KINDS)
def test_a_reader_that_pauses_gets_every_line_of_both_streams_in_order(kind):
    with redirected(kind) as reader:
        queue_output()
        for line, stream in zip(LINES, itertools.cycle([sys.stdout, sys.stdout, sys.stderr])):
            print(line, file=stream)
        assert os.get_blocking(sys.stdout.fileno()), "other processes share the descriptor"
        assert lines_until(reader, LINES[-1]) == LINES


@pytest.mark.parametrize("kind", KINDS)
def test_a_full_queue_keeps_the_newest_lines_and_counts_the_others_without_a_further_line(kind, small_queue):
    with redirected(kind) as reader:
        queue_output()
        for line in LINES:
            print(line)
        lines = lines_until(reader, LINES[-1])

    notes = [line for line in lines if line not in LINES]
    assert notes
    assert len(lines) < 500
    assert lines[-100:] == LINES[-100:]
    expected = iter(LINES)
    for line in lines:
        if line in notes:
            list(itertools.islice(expected, count_of(line)))
        else:
            assert line == next(expected)


def test_a_terminal_after_ctrl_s_and_with_a_high_descriptor_loses_no_line():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 2048), hard))
    try:
        with redirected("terminal", is_full=False, lowest_descriptor=1024) as reader:
            termios.tcflow(sys.stdout.fileno(), termios.TCOOFF)
            queue_output()
            print("one\ntwo")
            assert sys.stdout.isatty()
            termios.tcflow(sys.stdout.fileno(), termios.TCOON)
            assert lines_until(reader, "two") == ["one", "two"]
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_a_descriptor_that_another_process_has_made_non_blocking_loses_no_line():
    with redirected() as reader:
        os.set_blocking(sys.stdout.fileno(), False)
        queue_output()
        print("\n".join(LINES))
        assert sys.stdout.failure is None
        assert lines_until(reader, LINES[-1]) == LINES


def test_each_write_has_whole_lines_and_is_atomic_so_that_nodes_can_share_a_pipe(monkeypatch):
    writes = []
    monkeypatch.setattr(output_queue, "_write_all", lambda _descriptor, data: writes.append(data))
    with redirected():
        queue_output()
        print("\n".join(LINES))
    assert b"".join(writes).decode().splitlines() == LINES
    assert all(len(data) <= select.PIPE_BUF and data.endswith(b"\n") for data in writes)


def test_a_reader_that_keeps_up_has_a_line_before_the_process_goes_on(monkeypatch):
    monkeypatch.setattr(output_queue, "WAIT_S", HANGS_S)
    writes = []
    monkeypatch.setattr(output_queue, "_write_all", lambda _descriptor, data: writes.append(data))
    with redirected():
        queue_output()
        for count in range(1, 20):
            print("a line")
            assert len(writes) == count


def test_a_reader_that_is_slow_for_each_line_takes_a_small_share_of_the_time(monkeypatch):
    clock = SimpleNamespace(now=0.0, waited=0.0)
    monkeypatch.setattr(output_queue, "time", SimpleNamespace(monotonic=lambda: clock.now))
    queue = output_queue.LineQueue(str)

    def wait_for_slow_reader(_is_written, timeout_s):
        assert timeout_s <= output_queue.WAIT_S
        clock.now += timeout_s
        clock.waited += timeout_s
        queue._is_idle = True

    monkeypatch.setattr(queue._changed, "wait_for", wait_for_slow_reader)
    clock.now += 3600  # A quiet hour earns no long wait.
    for _ in range(1000):
        clock.now += 0.001
        queue.put(None, b"a line\n")
    assert 0 < clock.waited < 0.1


def test_a_process_that_ends_waits_for_a_reader_that_takes_a_few_bytes_at_a_time(monkeypatch):
    """Each look at the kernel's buffer takes a virtual second, in which the reader takes 100 bytes at first."""
    clock = SimpleNamespace(now=0.0)
    kernel_backlog = output_queue._kernel_backlog

    def read_a_little(descriptor):
        if clock.now < 2 * output_queue.EXIT_PATIENCE_S:
            clock.now += 1
            reader.read(100)
        elif select.select([reader], [], [], 0)[0]:
            reader.read(1 << 16)
        return kernel_backlog(descriptor)

    monkeypatch.setattr(output_queue, "time", SimpleNamespace(monotonic=lambda: clock.now))
    with redirected() as reader, monkeypatch.context() as patch:
        original = sys.stderr
        queue_output()
        print("last", file=sys.stderr)
        patch.setattr(output_queue, "_kernel_backlog", read_a_little)
        finish_output()
        assert sys.stderr is original, "the queue was given up"


@pytest.mark.parametrize("kind", KINDS)
def test_a_process_that_ends_gives_up_a_reader_that_has_stopped(kind, monkeypatch):
    monkeypatch.setattr(output_queue, "EXIT_PATIENCE_S", 0.05)
    with redirected(kind) as reader, ThreadPoolExecutor(1) as pool:
        queue_output()
        stream = sys.stderr
        print("\n".join(LINES), file=stream)
        try:
            pool.submit(finish_output).result(HANGS_S)
        finally:
            lines_until(reader, LINES[-1])
        assert sys.stderr is stream, "a later write must not block"
        eventually(lambda: stream.queue.close(stream.fileno(), 0), pause_s=0.01)


def test_a_closed_pipe_is_an_error_of_standard_output_and_none_of_the_log():
    with redirected() as reader:
        start_logging()
        reader.close()
        logger.info("an event")
        print("a warning", file=sys.stderr, flush=True)
        eventually(lambda: sys.stderr.queue._is_idle, pause_s=0.01)
        sys.stderr.flush()
        sys.stdout.flush()

        print("a line")
        eventually(lambda: sys.stdout.failure, pause_s=0.01)
        with pytest.raises(BrokenPipeError):
            sys.stdout.flush()


def test_a_file_is_written_directly(tmp_path, monkeypatch):
    with open(tmp_path / "log", "w") as file, monkeypatch.context() as patch:
        patch.setattr(sys, "stdout", file)
        patch.setattr(sys, "stderr", None)
        queue_output()
        assert sys.stdout is file


def test_the_count_in_the_journal_is_a_warning_in_the_format_of_the_log(small_queue, monkeypatch):
    with redirected("socket") as reader:
        status = os.fstat(sys.stderr.fileno())
        monkeypatch.setenv("JOURNAL_STREAM", f"{status.st_dev}:{status.st_ino}")
        start_logging("json", "error")
        for _ in range(500):
            logger.error("an event")
        logger.error("the end", exc_info=ValueError("why"))
        lines = lines_until(reader, 'why"}')

    events = [(line[:3], json.loads(line[3:])) for line in lines]
    assert {(priority, event["level"]) for priority, event in events} == {("<3>", "error"), ("<4>", "warning")}
    assert sum(event.get("dropped_lines", 1) for _, event in events) == 501


def test_the_count_of_a_swarm_is_an_event_like_the_others():
    event = json.loads(SwarmOutput(as_json=True).describe_loss(7))
    assert (event["event"], event["lines"]) == ("dropped", 7)


def test_yakt_dev_drops_lines_of_its_feed_but_no_replies(small_queue):
    with redirected() as reader:
        queue_output()
        for line in LINES:
            dev._report("a change")
            dev._say(line)
        lines = lines_until(reader, LINES[-1])
    assert [line for line in lines if line.startswith("line ")] == LINES
    assert any(line.startswith("yakt: output was not read") for line in lines)


async def test_the_next_command_waits_while_too_many_results_are_unread(small_queue):
    keyboard = terminal.Keyboard()
    keyboard._rest = b"status\n"
    typed = []

    async def read():
        typed.append(await keyboard.read_line())

    with redirected() as reader:
        queue_output()
        with never_dropped():
            print("\n".join(LINES))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(read)
            await trio.testing.wait_all_tasks_blocked()
            assert typed == []
            assert lines_until(reader, LINES[-1]) == LINES
    assert typed == ["status"]
