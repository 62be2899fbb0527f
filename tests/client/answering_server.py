"""A line port that answers each line with what a function returns, on any number of connections."""

import socketserver
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import attrs

CLOSE = "\0"
"""At the end of an answer: close the connection after it."""


@attrs.define
class AnsweringServer:
    """`heard` has all lines except HELLO, which gets `hello`."""

    answer: Callable[[str], str]
    hello: str
    address: str = ""
    heard: list[str] = attrs.Factory(list)


@contextmanager
def answering(answer: Callable[[str], str], hello: str = "OK cluster=a lineage=one") -> Iterator[AnsweringServer]:
    served = AnsweringServer(answer, hello)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for data in self.rfile:
                line = data.decode().rstrip("\n")
                if line.startswith("HELLO 1 format"):
                    text = f"{served.hello}\n"
                elif line:
                    served.heard.append(line)
                    text = served.answer(line)
                else:
                    continue
                self.wfile.write(text.removesuffix(CLOSE).encode())
                if text.endswith(CLOSE):
                    return

    class Server(socketserver.ThreadingTCPServer):
        def handle_error(self, *_: object) -> None:
            """A client may close its connection at any time."""

    with Server(("127.0.0.1", 0), Handler) as server:
        served.address = f"127.0.0.1:{server.server_address[1]}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield served
        finally:
            server.shutdown()
            thread.join()
