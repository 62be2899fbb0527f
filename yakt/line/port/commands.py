"""Carries out the commands that are about a client's own connection: HELLO, AUTH, WATCH, QUIT and ZooKeeper's words."""

from collections.abc import Collection, Sequence

import attrs
import msgspec

from yakt.errors import RefusedError
from yakt.image.access import unauthenticated
from yakt.line.connection_commands import Auth, ConnectionCommand, Hello, Quit, Unwatch, Watch, ZooKeeperWord
from yakt.line.port.connection import LineConnection
from yakt.line.port.logins import LineLogins
from yakt.line.port.submission import LineSubmission, Reply
from yakt.line.port.watches import Watches
from yakt.line.port.zookeeper import ClientStatistics, format_word, requests_for
from yakt.line.replies import ReplyFormat
from yakt.line.words import LINE_SIZE_MAX
from yakt.metadata.answers import Answer, Result
from yakt.metadata.queries import ShowStatus
from yakt.metadata.request import THIS_NODE, Request
from yakt.node.interface import MetadataService


class ServerInfo(msgspec.Struct, frozen=True):
    """What HELLO tells a client, besides what STATUS does. `server` is the name and version, `yakt/0.1.0`."""

    node: int
    cluster: str
    server: str


@attrs.frozen
class ConnectionCommands:
    """Handles the connection commands of one listener. `connections` is a live view of its open connections."""

    service: MetadataService
    info: ServerInfo
    watches: Watches
    logins: LineLogins
    statistics: ClientStatistics
    connections: Collection[LineConnection]

    def start(self, submission: LineSubmission[LineConnection], command: ConnectionCommand) -> None:
        """Handle a connection command: either answer its submission, now or later, or add requests for the caller to
        submit.
        """
        connection = submission.owner

        def reply(result: Result) -> None:
            connection.awaits_task = False
            submission.answer_here(0, result, command)
            submission.answer(())

        match command:
            case Hello(format=wanted):
                if wanted is not None:
                    submission.reply_format = "json" if wanted == "json" else "kv"
                reply_format = submission.reply_format or connection.reply_format
                submission.combine = lambda results: self._greeting(results[0], reply_format)
                submission.requests.append(Request(ShowStatus(), THIS_NODE))  # HELLO needs no permission
            case ZooKeeperWord(word=word):
                submission.closes = True
                submission.combine = lambda results: self._zookeeper_reply(word, results)
                submission.requests += requests_for(word, connection.reader.origin)
            case Quit():
                submission.closes = True
                reply(Answer({}))
            case Watch():
                connection.awaits_task = True
                self.watches.start(connection, submission.tags[0], command, reply)
            case Unwatch():
                is_known = connection.reader.origin.principal or not self.service.requires_login
                reply(self.watches.stop(connection, command) if is_known else unauthenticated())
            case Auth():
                connection.awaits_task = True
                self.logins.start(connection, command, reply)
            case _:
                raise AssertionError(command)

    def _zookeeper_reply(self, word: str, results: Sequence[Result]) -> Reply:
        statistics, connections = self.statistics, self.connections
        statistics.connections = len(connections)
        statistics.outstanding = sum(len(one.submission.tags) for one in connections if one.submission is not None)
        statistics.watches = sum(len(one.watches) for one in connections)
        return format_word(word, results, self.info.server, statistics)

    def _greeting(self, status: Result, reply_format: ReplyFormat) -> Reply:
        if isinstance(status, RefusedError):
            return status
        lineage = {"lineage": status.pairs["lineage"]} if "lineage" in status.pairs else {}
        return Answer(
            {
                "version": 1,
                "node": self.info.node,
                "cluster": self.info.cluster,
                "server": self.info.server,
                **lineage,
                "leader": status.pairs.get("leader"),
                "epoch": status.pairs.get("epoch"),
                "format": reply_format,
                "max_line": LINE_SIZE_MAX,
            }
        )
