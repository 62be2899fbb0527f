"""Says in words how far back a history reaches, so that nobody takes a deleted change for one that never happened."""

from yakt.metadata.moments import Time

KEEP_MORE = "To keep more from now on, raise retention_ms in [log], and retention_bytes if that is set"


def describe_node(start_offset: int, time_ms: int | None, *, was_log_replaced: bool) -> str:
    """Sentences about a running node, without the final full stop."""
    known = f"this node knows only the changes since {_moment(start_offset, time_ms)}"
    if was_log_replaced:
        cause = "Its log begins at a snapshot, as it does after a download or a repair, so other nodes may know more"
        return f"{known}. {cause}. {KEEP_MORE}"
    return f"{known}. {KEEP_MORE}"


def describe_files(start_offset: int, time_ms: int | None) -> str:
    """Sentences about files that were opened offline, without the final full stop."""
    return (
        f"these files have only the changes since {_moment(start_offset, time_ms)}. "
        "An older copy, or the directory of another controller or broker, may have more"
    )


def _moment(offset: int, time_ms: int | None) -> str:
    return f"{Time(time_ms)} (offset {offset})" if time_ms else f"offset {offset}"
