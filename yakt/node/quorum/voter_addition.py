"""QUORUM ADD: adds a voter, and retries until the request's timeout if the obstacle is temporary.

A node that has just started needs time to connect and to catch up, and a new leader may first have to commit a change
of the voters of its own.

With TLS, a node whose certificate names only its host cannot connect before the leader knows that host. The command's
`address=` tells the leader the host.
"""

import msgspec
import trio

from yakt.errors import RefusedError
from yakt.ids import NodeId
from yakt.metadata import errors
from yakt.metadata.answers import Result
from yakt.metadata.commands import AddVoter
from yakt.metadata.request import Request
from yakt.node.local_node import LocalNode

PAUSE_S = 0.1
"""How long to wait before the leader is asked again."""
ANSWER_S = 0.2
"""Seconds before the request's timeout at which we give up and report why the node is not ready."""
_PASSING = ("VOTER_NOT_READY", "CHANGE_IN_PROGRESS")


async def add_voter(node: LocalNode, request: Request) -> Result:
    """Ask the leader repeatedly, until it has added the voter or refuses for a reason that is not temporary."""
    deadline = trio.current_time() + request.options.timeout_ms / 1000
    while True:
        left_ms = max(1, int((deadline - trio.current_time()) * 1000))
        options = msgspec.structs.replace(request.options, timeout_ms=left_ms)
        result = await node.leadership.write(msgspec.structs.replace(request, options=options))
        result = invite(node, request, result)
        is_early = isinstance(result, RefusedError) and result.code in _PASSING and not options.check
        # An attempt that runs into the timeout would replace the reason by an unknown outcome.
        if not is_early or trio.current_time() + PAUSE_S + ANSWER_S + node.majority_delay_s >= deadline:
            return result
        await trio.sleep(PAUSE_S)


def invite(node: LocalNode, request: Request, result: Result) -> Result:
    """If the leader refused a new voter as not ready, allow that node to connect from the address in the command.

    Such a refusal proves that the client is authorized to add voters. Returns `result`, or a more precise refusal if
    the node's certificate is what keeps it from connecting.
    """
    command = request.command
    if not isinstance(command, AddVoter) or not isinstance(result, RefusedError) or result.code != "VOTER_NOT_READY":
        return result
    newcomer = NodeId(command.id)
    if newcomer in node.driver.core.voter_ids:
        return result
    if command.address and not request.options.check:
        node.expect_peer(newcomer, command.address)
    trouble = node.explainer.certificate_trouble(newcomer)
    if trouble is None or not node.driver.core.is_leader or node.driver.core.find_newcomer(newcomer) is not None:
        return result
    return errors.unready_voter(
        f"the leader has no connection with node {newcomer}: {trouble}; repeat this with an address= whose host the "
        "certificate names, or give the node another certificate",
        newcomer,
        hint=f"QUORUM ADD id={newcomer} address=HOST:PORT",
    )
