"""The parts of a node that its client listeners need."""

from collections.abc import Callable, Mapping

import msgspec
import trio

from yakt.config.settings import Config
from yakt.ids import NodeId
from yakt.net.address import Address
from yakt.net.credentials import Credentials
from yakt.node.flusher import Flusher
from yakt.node.interface import Traffic
from yakt.node.reads import ReadService


class RunningNode(msgspec.Struct, frozen=True, kw_only=True):
    """`stop` is set when the node is about to end. `kafka_address` says where Kafka's clients reach another node."""

    config: Config
    service: ReadService
    flusher: Flusher | None
    credentials: Credentials | None
    traffic: Mapping[str, Traffic]
    stop: trio.Event
    kafka_address: Callable[[NodeId], Address | None] = lambda _node: None
