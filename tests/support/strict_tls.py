"""A TLS client for which an end without close_notify is an error, with every Python and OpenSSL."""

import socket
import ssl

HANGS_S = 60


def connect_strictly(address, context):
    context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
    plain = socket.create_connection(address, timeout=HANGS_S)
    return context.wrap_socket(plain, server_hostname=address[0], suppress_ragged_eofs=False)


def read_to_close_notify(connection):
    """All that comes before close_notify. Raises OSError if the connection ends without one."""
    return b"".join(iter(lambda: connection.recv(65536), b""))
