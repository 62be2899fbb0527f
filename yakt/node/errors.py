"""The refusals that only a node gives: no leader, no answer in time, an unknown outcome, or a fault in answering."""

from yakt.errors import RefusedError
from yakt.logger import logger


def failed_to_answer(fault: Exception, request: object) -> RefusedError:
    """The answer to a request whose answer could not be made. Logs the traceback.

    Such a fault concerns one client. A fault in deciding, replaying or storing ends the node: see `Driver.fail`.
    """
    logger.error("a request could not be answered", request=type(request).__name__, exc_info=fault)
    message = f"this node failed to answer ({type(fault).__name__}: {fault}); its log has the details"
    return RefusedError("UNKNOWN_SERVER_ERROR", message, kafka=-1)


def timed_out(maybe: bool, message: str) -> RefusedError:
    """The answer when `timeout=` is over; `maybe`: it may have been applied all the same."""
    hint = "if it had a request=, repeat it with the same id; otherwise check first whether it was applied"
    return RefusedError("TIMEOUT", message, retry=True, maybe=maybe, hint=hint if maybe else "STATUS")


def read_only(source: str) -> RefusedError:
    """The answer of a node that only reads to a command that would change something."""
    message = f"this node only reads from {source}, and changes nothing"
    return RefusedError("READ_ONLY", message, hint="send changes to the cluster itself")


def no_leader() -> RefusedError:
    """The answer when `timeout=` is over and nobody leads."""
    return RefusedError("NO_LEADER", "no leader is known to this node", retry=True, hint="EXPLAIN write")


def changed_before_confirmed() -> RefusedError:
    """The answer to a command with a request id for which the old leader wrote nothing. It may have been applied by an
    earlier attempt with the same id: only the next leader can tell."""
    return timed_out(maybe=True, message="the leader changed before this was confirmed")


def not_leader_any_more(leader: int | None) -> RefusedError:
    """The answer to a command whose records the old leader wrote, but could not commit."""
    return RefusedError(
        "NOT_LEADER",
        "the leader changed before this was committed; it was not applied",
        retry=True,
        details={"leader": leader},
    )
