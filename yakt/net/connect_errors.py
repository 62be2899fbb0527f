"""Finds the operating system's reason for a failed connection attempt."""

import os
import socket


def connect_error(failure: OSError) -> OSError:
    """The reason behind what `trio.open_tcp_stream` has raised, without the addresses that Trio puts into the text.

    Trio tries each address of a host, and attaches the kernel's errors as a group to its own exception.
    """
    group = failure.__cause__
    reason = group.exceptions[-1] if isinstance(group, BaseExceptionGroup) else group or failure
    if isinstance(reason, socket.gaierror) or not isinstance(reason, OSError) or not reason.errno:
        return failure  # resolver error codes are not errno values
    return OSError(reason.errno, os.strerror(reason.errno))
