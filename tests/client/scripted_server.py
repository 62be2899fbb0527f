"""A line port with fixed replies."""

import socket
import threading
from collections.abc import Sequence


class Script:
    """A server that answers each connection with the next text of a script, and closes it."""

    def __init__(self, replies: Sequence[str]) -> None:
        self._listening = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listening.getsockname()[1]}"
        self.heard: list[str] = []
        self.answers_ping = False
        """Whether a PING at the start of a connection gets OK, and the script answers the line after it."""
        self._replies = list(replies)
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def _serve(self) -> None:
        for reply in self._replies:
            try:
                sock, _ = self._listening.accept()
            except OSError:
                return
            with sock, sock.makefile("rb") as stream:
                self.heard.append(stream.readline().decode().rstrip("\n"))
                if self.answers_ping and self.heard[-1] == "PING":
                    stream.readline()  # the blank line after it
                    sock.sendall(b"OK\n")
                    self.heard.append(stream.readline().decode().rstrip("\n"))
                if self.heard[-1].startswith("HELLO"):
                    self.heard.append(stream.readline().decode().rstrip("\n"))
                sock.sendall(reply.encode())

    def close(self) -> None:
        self._listening.shutdown(socket.SHUT_RDWR)
        self._listening.close()
        self._thread.join()
