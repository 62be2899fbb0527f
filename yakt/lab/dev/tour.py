"""The tour: plays a failover, explains it, and checks each statement. Raises TourError at the first that is wrong."""

from collections.abc import Sequence

import attrs
import trio

from yakt.client.replies import parse_line
from yakt.client.tls import find_tls
from yakt.client.trio_connection import TrioConnection
from yakt.console.output import printable_line
from yakt.errors import RemoteProtocolError, YaktError
from yakt.lab.dev.cluster import Cluster, NodeProcess
from yakt.lab.dev.processes import Report
from yakt.line.replies import ReplyLine

ANSWER_S = 12.0
JITTER_MS = "60000"
TIMEOUT = "timeout=10000"
"""How long a node may wait for a leader before it answers, in milliseconds."""
RETRY_S = 0.1
"""The pause before retrying a command whose answer says `retry=true`."""
CREATE = "TOPIC CREATE orders partitions=3 request=tour-1"


class TourError(YaktError):
    """A statement of the tour is wrong."""


@attrs.frozen
class _Reply:
    """A reply: `lines` is its text, for display, and `rows` and `end` are its parsed lines."""

    lines: Sequence[str]
    rows: Sequence[ReplyLine]
    end: ReplyLine


async def play(cluster: Cluster, say: Report) -> None:
    """Play the tour on a cluster that is running and still empty."""
    guide = _Guide(cluster, say)
    first = next(iter(cluster.nodes.values()))

    guide.explain(
        f"{len(cluster.nodes)} nodes are running. Their leader is the active controller. Any node accepts any command:",
        "followers forward writes to the leader. First a Kafka broker registers, and its first heartbeat unfences it.",
    )
    await guide.ask(first, f"BROKER REGISTER 11 host=localhost port=9092 session=3600000 request=tour-0 {TIMEOUT}")
    await guide.ask(first, "BROKER HEARTBEAT 11")

    guide.explain(
        "Create a topic. The request id makes it safe to send the command twice; OK means that a majority of the nodes",
        "has it on disk.",
    )
    created = await guide.ask(first, CREATE)

    leader = await guide.leader(first)
    survivors = [node for node in cluster.nodes.values() if node is not leader]
    guide.explain(
        f"Node {leader.id} leads. Kill it (SIGKILL), and send a write to another node at once. The other nodes notice",
        "that the leader is gone and elect one of themselves. The write waits for that, and is then committed.",
    )
    killed_at = trio.current_time()
    await cluster.kill(leader.id)
    written = await guide.ask(
        survivors[0], f"CONFIG SET topic/orders segment.jitter.ms={JITTER_MS} request=tour-2 {TIMEOUT}"
    )
    guide.explain(f"{trio.current_time() - killed_at:.2f} s from the kill to the next commit.")

    guide.explain("Nothing that was answered with OK is lost, whichever of the other nodes is asked:")
    for node in survivors:
        shown = await guide.ask(node, "TOPIC SHOW orders")
        guide.check(len(shown.rows) == 3, f"node {node.id} has {len(shown.rows)} partitions of orders instead of 3")
        guide.check(
            all(row.pairs.get("leader") == 11 for row in shown.rows), f"node {node.id} lost the partitions' leader"
        )

    guide.explain(
        "Suppose that the client never got the answer to its TOPIC CREATE, and sends it again with the same request",
        "id. The new leader remembers the request: it gives the same answer and creates no second topic.",
    )
    again = await guide.ask(survivors[-1], CREATE)
    guide.check(again.end.pairs == created.end.pairs, "the answer differs from the first one")

    guide.explain(
        f"Start node {leader.id} again. It catches up with what it missed, and answers from its copy of the metadata:"
    )
    cluster.start(leader.id)
    await cluster.wait_serving(leader.id)
    offset = written.end.pairs["offset"]
    kept = await guide.ask(leader, f"CONFIG GET topic/orders read=local min={offset} {TIMEOUT}")
    guide.check(
        [(row.pairs.get("key"), str(row.pairs.get("value"))) for row in kept.rows]
        == [("segment.jitter.ms", JITTER_MS)],
        f"node {leader.id} does not have what was written while it was down",
    )
    guide.explain("This is the end of the tour. Run `yakt dev` without --tour to try the cluster yourself.")


@attrs.frozen(eq=False)
class _Guide:
    """Explains what happens, does it, and checks the outcome."""

    cluster: Cluster
    say: Report

    def explain(self, *lines: str) -> None:
        """Print a few lines after a blank one."""
        self.say("\n" + "\n".join(lines))

    def check(self, holds: bool, otherwise: str) -> None:
        """Raise TourError with this message unless the condition holds."""
        if not holds:
            raise TourError(otherwise)

    async def ask(self, node: NodeProcess, line: str) -> _Reply:
        """Send a line to a node; show it and the reply. Repeat it while the answer is `retry=true`.

        On a busy machine the leader may be replaced at any time. Raises TourError for any other refusal.
        """
        while True:
            self.say(f"  to node {node.id}> {line}")
            reply = await _ask(node, line)
            for answer in reply.lines:
                self.say(f"  {answer}")
            if reply.end.pairs.get("retry") is not True:
                break
            await trio.sleep(RETRY_S)
        self.check(reply.end.kind == "ok", f"node {node.id} refused the command")
        return reply

    async def leader(self, node: NodeProcess) -> NodeProcess:
        """The leader, as soon as this node knows one."""
        while True:
            leader = (await _ask(node, "STATUS")).end.pairs.get("leader")
            if isinstance(leader, int):
                return self.cluster.node(leader)
            await trio.sleep(RETRY_S)


async def _ask(node: NodeProcess, line: str) -> _Reply:
    lines: list[str] = []
    rows: list[ReplyLine] = []
    try:
        with trio.fail_after(ANSWER_S):
            async with await TrioConnection.open(node.line_address, tls=find_tls()) as connection:
                await connection.send(line)
                while received := await connection.receive_lines():
                    for text in received:
                        lines.append(printable_line(text))
                        rows.append(parse_line(text))
                        if rows[-1].is_end:
                            return _Reply(lines, rows[:-1], rows[-1])
        raise TourError(f"node {node.id} closed the connection")
    except (OSError, RemoteProtocolError) as exc:
        raise TourError(f"node {node.id} cannot be reached: {exc}") from None
    except trio.TooSlowError:
        raise TourError(f"node {node.id} did not answer within {ANSWER_S:g} s") from None
