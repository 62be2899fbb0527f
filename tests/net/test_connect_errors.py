"""Why a connection could not be made."""

import errno
import socket

from yakt.net.connect_errors import connect_error


def test_the_error_of_the_kernel_is_found_behind_that_of_trio() -> None:
    failure = OSError("all attempts to connect to 127.0.0.1:1 failed")
    failure.__cause__ = ConnectionRefusedError(errno.ECONNREFUSED, "Connect call failed")
    assert connect_error(failure).strerror == "Connection refused"
    failure.__cause__ = ExceptionGroup("", [TimeoutError(errno.ETIMEDOUT, "a"), OSError(errno.EHOSTUNREACH, "b")])
    assert connect_error(failure).strerror == "No route to host"


def test_a_failed_name_lookup_keeps_its_error_message() -> None:
    unknown = socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    assert connect_error(unknown).strerror == "Name or service not known"
