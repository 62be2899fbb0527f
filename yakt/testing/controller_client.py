"""`KafkaCluster.client`: a controller client that returns only when the brokers have its new ACLs and credentials."""

from collections.abc import Callable

from yakt.client.blocking_client import BlockingClient
from yakt.client.replies import Reply
from yakt.line.requests import Argument


class ControllerClient(BlockingClient):
    """Brokers learn of a change a moment after the controller has answered, so a test's next request could overtake it.

    `catch_up` waits until the brokers have everything that is committed.
    """

    def __init__(self, servers: str, timeout: float, catch_up: Callable[[], object]) -> None:
        super().__init__(servers, name="yakt-testing", timeout=timeout, user="", tls=False)
        self._catch_up = catch_up

    def ask(self, command: str, *words: Argument, timeout: float | None = None, **keys: Argument) -> Reply:
        reply = super().ask(command, *words, timeout=timeout, **keys)
        self._wait_for_brokers(command)
        return reply

    def ask_line(self, line: str, *, timeout: float | None = None) -> Reply:
        reply = super().ask_line(line, timeout=timeout)
        self._wait_for_brokers(line)
        return reply

    def _wait_for_brokers(self, command: str) -> None:
        """A list changes nothing, and with `read=local` it must also work when no controller is active."""
        noun, verb, *_ = *command.upper().split(), "", ""
        if noun in ("ACL", "SCRAM") and verb != "LIST":
            self._catch_up()
