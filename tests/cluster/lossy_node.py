"""`yakt serve` with a network that loses messages: `python lossy_node.py CONFIG`.

While a file with the suffix `.loss` lies beside the configuration, its text says what is lost. After an offset, the
followers get no batch that starts there or later, but still hear from this node. After `all`, they get nothing.
"""

import sys
from pathlib import Path

from msgspec.structs import replace

from yakt.cli import main
from yakt.node.replica.driver import Driver
from yakt.raft.messages import FetchResponse


def lose_messages(environment_class: type, orders: Path) -> None:
    send = environment_class.send

    def send_or_lose(self, to, message, correlation):
        loss = orders.read_text() if orders.exists() else ""
        if loss == "all":
            return
        if loss and isinstance(message, FetchResponse) and message.records:
            kept = tuple(batch for batch in message.records if batch.base_offset < int(loss))
            message = replace(message, records=kept)
        send(self, to, message, correlation)

    environment_class.send = send_or_lose


def serve(config: Path) -> int:
    start = Driver.start

    def start_with_losses(driver: Driver) -> None:
        lose_messages(type(driver.environment), config.with_suffix(".loss"))
        start(driver)

    Driver.start = start_with_losses
    return main(["serve", str(config)])


if __name__ == "__main__":
    sys.exit(serve(Path(sys.argv[1])))
