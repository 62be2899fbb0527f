"""The mocks of a test may be active while its cluster opens or closes."""

import builtins
import gc
import inspect
import io
import os
import select
import signal
import socket
import sys
import threading
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from unittest.mock import mock_open, patch

import pytest

from tests.lab.broker.wire import WAIT_S
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]

OWNERS = (io, os, os.path, Path, select, signal, socket, socket.socket, time)
OPENING = """
    builtins.open io.open io.text_encoding Path.absolute Path.cwd Path.is_absolute Path.open Path.with_segments
    Path.write_text os.close os.fsdecode os.fsencode os.fspath os.getcwd os.getpid os.mkdir os.open os.pipe os.read
    posixpath.abspath posixpath.dirname posixpath.isabs posixpath.join posixpath.normpath posixpath.splitroot
    socket.close socket.connect socket.create_connection socket.getaddrinfo socket.makefile socket.recv_into
    socket.sendall socket.settimeout
"""
"""What release 0.11.0 calls too, mostly through the standard library. A further name would break users' tests."""
REMOVING = """
    os.close os.fspath os.fstat os.lstat os.open os.rmdir os.scandir os.unlink posixpath.join posixpath.samestat
    posixpath.splitroot
"""
"""What `shutil.rmtree` calls."""


@contextmanager
def all_mocked_except(spared):
    """Yields the names of the mocks that this thread calls. Each mock passes the call on to the real function."""
    called = []
    thread = threading.get_ident()

    def mock_of(name, real):
        def mock(*arguments, **keywords):
            if threading.get_ident() == thread:
                called.append(name)
            return real(*arguments, **keywords)

        return mock

    places = [(builtins, "open")]
    for owner in OWNERS:
        places += [(owner, name) for name, _ in inspect.getmembers(owner, inspect.isroutine) if name[0] != "_"]
    with ExitStack() as patches:
        for owner, name in places:
            full_name = f"{owner.__name__}.{name}"
            if full_name not in spared.split():
                patches.enter_context(patch.object(owner, name, mock_of(full_name, getattr(owner, name))))
        yield called


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks")
def test_forking_a_cluster_calls_nothing_more_that_tests_can_mock(monkeypatch):
    KafkaCluster(1).open().close()
    monkeypatch.setenv("TZ", "Europe/Oslo")  # The first round replaces the fork server, and the second reuses it.
    for _ in range(2):
        cluster = KafkaCluster(1)
        gc.collect()  # The finalizers of earlier tests must not run in the blocks.
        with all_mocked_except(OPENING) as by_opening:
            cluster.open()
        with all_mocked_except(REMOVING) as by_closing:
            cluster.close()
        assert (by_opening, by_closing) == ([], [])


def test_a_cluster_opens_and_ends_under_common_mocks():
    with ExitStack() as mocks:
        mocks.enter_context(patch("os.getpid", return_value=2**30))
        mocks.enter_context(patch("time.monotonic"))
        mocks.enter_context(patch("time.sleep"))
        with KafkaCluster(1) as cluster:
            host, port = cluster.address(11).split(":")
            mocks.enter_context(patch("builtins.open", mock_open(read_data="text")))
            mocks.enter_context(patch("os.getpid", return_value=2**30 + 1))
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port)), WAIT_S).close()


@pytest.mark.before_release
def test_a_test_that_pretends_to_run_on_windows_gets_its_cluster():
    with patch("sys.platform", "win32"), KafkaCluster(1) as cluster:
        assert cluster.broker_ids == (11,)
