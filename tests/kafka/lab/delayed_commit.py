"""Delivers a producer's commit late, during its next transaction, as in KAFKA-17754."""

import socket
import threading
from contextlib import suppress

from confluent_kafka import KafkaException

from tests.support.polling import HANGS_S

END_TXN = (26).to_bytes(2, "big")


def _read_frame(connection):
    size = connection.recv(4, socket.MSG_WAITALL)
    if len(size) < 4:
        raise ConnectionError
    return size + connection.recv(int.from_bytes(size, "big"), socket.MSG_WAITALL)


class CommitDelay:
    """Proxies for listeners without TLS, which can hold back one EndTxn request."""

    def __init__(self):
        self._listeners = []
        self._is_armed = False
        self._release, self._answered = threading.Event(), threading.Event()

    def proxy(self, port):
        """Forward a new port to this one, and return the new one."""
        self._listeners.append(listener := socket.create_server(("127.0.0.1", 0)))
        threading.Thread(target=self._accept, args=(listener, port), daemon=True).start()
        return listener.getsockname()[1]

    def close(self):
        self._release.set()
        for listener in self._listeners:
            with listener, suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)

    def _accept(self, listener, port):
        with suppress(OSError):
            while True:
                threading.Thread(target=self._forward, args=(listener.accept()[0], port), daemon=True).start()

    def _forward(self, client, port):
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", port)) as broker:
            while True:
                request = _read_frame(client)
                if is_held := self._is_armed and request[4:6] == END_TXN:
                    self._is_armed = False
                    self._release.wait()
                broker.sendall(request)
                response = _read_frame(broker)
                if is_held:
                    print(f"the late EndTxn v{request[7]} was answered with {response[8:].hex()}")
                    self._answered.set()
                client.sendall(response)

    def commit_and_abort(self, producer, topic):
        """Commit the record "committed", which succeeds with a retry, and then abort the record "aborted"."""
        self._release.clear()
        self._answered.clear()
        self._is_armed = True
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce(topic, "committed")
        producer.commit_transaction()
        producer.begin_transaction()
        producer.produce(topic, "aborted")
        producer.flush()
        self._release.set()
        assert self._answered.wait(HANGS_S)
        with suppress(ChildProcessError, KafkaException):  # This fails if the late request has committed the record.
            producer.abort_transaction()
