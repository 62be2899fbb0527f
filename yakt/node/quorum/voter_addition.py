"""QUORUM ADD waits, within its timeout, for a node that has just started to connect and to catch up."""

import msgspec
import trio

from yakt.errors import RefusedError
from yakt.metadata.answers import Result
from yakt.metadata.request import Request
from yakt.node.local_node import LocalNode

PAUSE_S = 0.1
"""How long to wait before the leader is asked again."""
ANSWER_S = 0.2
"""So long before `timeout=` is over, the answer is why the node is not ready."""


async def add_voter(node: LocalNode, request: Request) -> Result:
    """Ask the leader until it has added the voter, or refuses for another reason than that it is not ready."""
    deadline = trio.current_time() + request.options.timeout_ms / 1000
    while True:
        left_ms = max(1, int((deadline - trio.current_time()) * 1000))
        options = msgspec.structs.replace(request.options, timeout_ms=left_ms)
        result = await node.leadership.write(msgspec.structs.replace(request, options=options))
        is_early = isinstance(result, RefusedError) and result.code == "VOTER_NOT_READY" and not options.check
        if not is_early or trio.current_time() + PAUSE_S + ANSWER_S >= deadline:
            return result
        await trio.sleep(PAUSE_S)
