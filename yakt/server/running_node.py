"""What the listeners for clients need of their node."""

from collections.abc import Mapping

import msgspec
import trio

from yakt.config.settings import Config
from yakt.net.credentials import Credentials
from yakt.node.interface import Traffic
from yakt.node.service import NodeService
from yakt.server.environment import ServerEnvironment


class RunningNode(msgspec.Struct, frozen=True, kw_only=True):
    """`stop` is set when the node is about to end."""

    config: Config
    service: NodeService
    environment: ServerEnvironment
    credentials: Credentials | None
    traffic: Mapping[str, Traffic]
    stop: trio.Event
