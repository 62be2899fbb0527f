"""A server whose replies a test decides, for clients that block."""

import socket
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Self

Answer = Callable[[str], str | None]
"""The reply to a line, without its last line feed; "" sends nothing, and None closes the connection."""
HELLO = '{"_":"ok","version":1,"node":%d,"cluster":"demo","server":"yakt/%s","leader":1,"epoch":1}'


class ScriptedNode:
    """Serves one connection after the other until the end of the `with` block. `asked` has the lines that came."""

    def __init__(self, answer: Answer, node: int = 1, release: str = "1.0", tls: ssl.SSLContext | None = None) -> None:
        self._answer = answer
        self._hello = HELLO % (node, release)
        self._socket = socket.create_server(("127.0.0.1", 0))
        if tls is not None:
            self._socket = tls.wrap_socket(self._socket, server_side=True)
        self.address = f"127.0.0.1:{self._socket.getsockname()[1]}"
        self.asked: list[str] = []
        self._thread = threading.Thread(target=self._serve)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *exc: object) -> None:
        self._socket.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._socket.close()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._socket.accept()
            except OSError:
                return
            # A client that gives up leaves the replies to its further requests unread.
            with suppress(ConnectionError), connection, connection.makefile("r") as lines:
                for line in lines:
                    self.asked.append(line.rstrip("\n"))
                    reply = self._hello if line.startswith("HELLO") else self._answer(line)
                    if reply is None:
                        connection.shutdown(socket.SHUT_RDWR)
                        break
                    connection.sendall(f"{reply}\n".encode() if reply else b"")
