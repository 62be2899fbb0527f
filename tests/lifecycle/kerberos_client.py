"""A program that logs in at n1's Kafka listener with the user's Kerberos ticket, and prints the outcome.

`login` keeps its first token in a file. `replay` sends that token again.
"""

import socket
import ssl
import sys
from pathlib import Path

import gssapi

from yakt.kafka import apis, codec
from yakt.kafka.messages.connections import SaslAuthenticateRequest, SaslHandshakeRequest
from yakt.kafka.messages.security import DescribeAclsRequest

_TOKEN = Path("first-token")
_NO_SECURITY_LAYER = b"\x01\0\0\0"


def ask(stream, api, version, body):
    request = codec.encode_request(api, version, 1, "test", body)
    stream.write(len(request).to_bytes(4) + request)
    stream.flush()
    size = stream.read(4)
    if not size:
        sys.exit("closed without an answer")
    _, response = codec.decode_response(api, version, stream.read(int.from_bytes(size)))
    if response.error_code:
        sys.exit(f"{api.name} has failed with error {response.error_code}")
    return response


def give(stream, token):
    return ask(stream, apis.SASL_AUTHENTICATE, 2, SaslAuthenticateRequest(token)).auth_bytes


def log_in(stream):
    service = gssapi.Name("kafka/n1", gssapi.NameType.kerberos_principal)
    context = gssapi.SecurityContext(name=service, flags=[gssapi.RequirementFlag.mutual_authentication])
    _TOKEN.write_bytes(context.step())
    context.step(give(stream, _TOKEN.read_bytes()))
    context.unwrap(give(stream, b""))
    give(stream, context.wrap(_NO_SECURITY_LAYER, False).message)
    ask(stream, apis.DESCRIBE_ACLS, 3, DescribeAclsRequest(1, None, 1, None, None, 1, 1))
    print("served")


def main(mode):
    tls = ssl.create_default_context(cafile="cluster/admin/ca.pem")
    with (
        tls.wrap_socket(socket.create_connection(("n1", 7401), 60), server_hostname="n1") as connection,
        connection.makefile("rwb") as stream,
    ):
        ask(stream, apis.SASL_HANDSHAKE, 1, SaslHandshakeRequest("GSSAPI"))
        if mode == "replay":
            give(stream, _TOKEN.read_bytes())
        else:
            log_in(stream)


if __name__ == "__main__":
    main(sys.argv[1])
