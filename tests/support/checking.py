"""Runs `yakt check` in this process, and keeps writes going while a test follows its advice."""

import io
import json
import os
import re
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, redirect_stdout
from unittest import mock

from tests.support.polling import HANGS_S, eventually
from yakt import cli


def check(*options):
    """The findings by code. The exit status must agree with them."""
    with redirect_stdout(io.StringIO()) as out:
        status = cli.main(["check", "--json", *options])
    assert status in (0, 5), out.getvalue()
    findings = {row["code"]: row for row in map(json.loads, out.getvalue().splitlines()[:-1])}
    assert status == (5 if problems(findings) else 0)
    return findings


def problems(findings):
    """The codes of all findings but the notes."""
    return [code for code, finding in findings.items() if finding["severity"] != "note"]


class _Terminal(io.StringIO):
    def isatty(self):
        return True


def screen(*options):
    """The lines that a terminal with 80 columns shows."""
    with mock.patch.dict(os.environ, TERM="xterm", COLUMNS="80"), redirect_stdout(_Terminal()) as out:
        cli.main(["check", *options])
    return re.sub(r"\x1b\[[0-9;]*m", "", out.getvalue()).splitlines()


def printed_commands(*options):
    """The words of each command on the screen."""
    return [shlex.split(line) for line in screen(*options) if line.startswith("    ")]


@contextmanager
def repeating(write):
    """Call `write` again and again during the block, and once more after it. No call may fail."""
    done = threading.Event()

    def repeat():
        while not done.wait(0.05):
            write()

    write()
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        writer.result()
    write()


def producing(servers, topics):
    """Write to these topics with acks=all. Only a change of leaders may refuse a record, and min ISR may not.

    Each round lasts until every topic has acknowledged a record.
    """
    from confluent_kafka import KafkaError, Producer

    producer = Producer({"bootstrap.servers": servers, "acks": "all", "retries": 0, "log_level": 0})
    waiting = set()

    def delivered(error, message):
        assert error is None or error.code() == KafkaError.NOT_LEADER_FOR_PARTITION, (message.topic(), error)
        if error is None:
            waiting.remove(message.topic())

    def send_waiting():
        for topic in sorted(waiting):
            producer.produce(topic, b"record", on_delivery=delivered)
        assert producer.flush(HANGS_S) == 0
        return waiting

    def write():
        waiting.update(topics)
        eventually(send_waiting, lambda refused: not refused)

    return repeating(write)
