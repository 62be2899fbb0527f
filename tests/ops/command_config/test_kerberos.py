"""Kerberos logins without a KDC. `test_real_logins.py` has a real one."""

import threading

import pytest
import trio

from yakt.kafka.client import KafkaError
from yakt.net.address import Address
from yakt.ops.command_config.kerberos import KerberosLogin


async def test_the_kdc_is_awaited_only_while_the_library_hangs(monkeypatch):
    pytest.importorskip("gssapi")
    may_return = threading.Event()

    def hang(_store, _host):
        trio.from_thread.run_sync(scope.cancel)
        may_return.wait(30)
        raise KafkaError("no ticket")

    login = KerberosLogin("alice", "kafka", [{}])
    monkeypatch.setattr(login, "_begin_with", hang)
    with trio.CancelScope() as scope:
        await login.log_in(Address("broker", 1), None)
    assert login.awaited_server == "the Kerberos KDC"
    may_return.set()
    with pytest.raises(KafkaError, match="no ticket"):
        await login.log_in(Address("broker", 1), None)
    assert login.awaited_server is None
