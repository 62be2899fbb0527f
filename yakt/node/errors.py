"""The errors that only a node returns: no leader, a timeout, an unknown outcome, or an internal error."""

from yakt.errors import ReadError, RefusedError
from yakt.logger import logger


def failed_to_answer(fault: Exception, request: object) -> RefusedError:
    """The error for a request whose handling raised an unexpected exception. Logs the traceback.

    Such an exception affects only one client. A failure that makes the log or the image unreliable stops the node
    instead: see `Driver.fail`. A failed read is no bug, and gets a retryable error without a traceback.
    """
    if isinstance(fault, ReadError):
        hint = "try again in a few seconds, or ask another node; HEALTH shows damage that is not repaired yet"
        return RefusedError("STORAGE_ERROR", fault.fault, kafka=56, retry=True, hint=hint)
    logger.error("a request could not be answered", request=type(request).__name__, exc_info=fault)
    message = f"this node failed to answer ({type(fault).__name__}: {fault}); its log has the details"
    return RefusedError("UNKNOWN_SERVER_ERROR", message, kafka=-1)


def timed_out(maybe: bool, message: str) -> RefusedError:
    """The error for a request whose `timeout=` has expired. `maybe` means that it may still have been applied."""
    hint = "if it had a request=, repeat it with the same id; otherwise check first whether it was applied"
    return RefusedError("TIMEOUT", message, retry=True, maybe=maybe, hint=hint if maybe else "STATUS")


def read_only(source: str) -> RefusedError:
    """The error with which a read-only node answers a command that would change something."""
    message = f"this node only reads from {source}, and changes nothing"
    return RefusedError("READ_ONLY", message, hint="send changes to the cluster itself")


def no_leader() -> RefusedError:
    """The error for a request whose `timeout=` has expired while no leader is known."""
    return RefusedError("NO_LEADER", "no leader is known to this node", retry=True, hint="EXPLAIN write")


def changed_before_confirmed() -> RefusedError:
    """The error for a command with a request id for which the old leader wrote nothing. An earlier attempt with the
    same id may have applied the command, and only the next leader can tell."""
    return timed_out(maybe=True, message="the leader changed before this was confirmed")


def partly_committed(leader: int | None) -> RefusedError:
    """The answer to a command that may have been written as several operations, of which the last one was lost."""
    message = "the leader changed before all of this was committed; a part of it may have been applied"
    return RefusedError("NOT_LEADER", message, hint="repeat it", retry=True, maybe=True, details={"leader": leader})


def not_leader_any_more(leader: int | None) -> RefusedError:
    """The answer to a command whose records the old leader wrote, but could not commit."""
    return RefusedError(
        "NOT_LEADER",
        "the leader changed before this was committed; it was not applied",
        retry=True,
        details={"leader": leader},
    )
