"""A broker that has caught up is answered without decoding its requests, and gets what it would get otherwise."""

import pytest
import trio
import trio.testing

from tests.kafka.following import fetching, follow, write
from tests.kafka.probes import is_alive, is_closed
from yakt.image.access import AccessRules
from yakt.kafka import apis, codec
from yakt.kafka.authorization import Authorizer
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.fetch import read_fetch
from yakt.kafka.messages import connections
from yakt.kafka.repeated_fetch import RepeatedFetch
from yakt.wire.frame import encode_frame

VERSIONS = range(apis.FETCH.min_version, apis.FETCH.max_version + 1)


def decoded(frame):
    header = codec.decode_header(frame)
    return header, read_fetch(codec.decode_body(header, frame), None)


@pytest.mark.parametrize("version", VERSIONS)
def test_whatever_is_recognized_is_what_the_decoder_reads(version) -> None:
    first = codec.encode_request(apis.FETCH, version, 7, "raft-client-11", fetching(version, 5))
    expected = RepeatedFetch(first, *decoded(first))
    frame = codec.encode_request(apis.FETCH, version, 8, "raft-client-11", fetching(version, 1 << 40))
    data = b"".join(encode_frame((frame,)))
    assert expected.read(data, None)[1].fetch_offset == 1 << 40
    assert expected.read(data[:-1], None) is expected.read(data + data, None) is None
    free = 0
    for place in range(len(data)):
        changed = data[:place] + bytes([data[place] ^ 0x81]) + data[place + 1 :]
        if found := expected.read(changed, None):
            header, request = decoded(changed[4:])
            assert found[0] == codec.response_pieces(header, b"")[0]
            assert found[1] == request
            free += 1
    assert free == (20 if version >= 18 else 12)


@pytest.mark.parametrize("version", VERSIONS)
async def test_only_the_first_fetch_of_a_busy_log_is_decoded(server, monkeypatch, version) -> None:
    decode_body, bodies = codec.decode_body, []
    monkeypatch.setattr(codec, "decode_body", lambda *given: bodies.append(given) or decode_body(*given))
    end = await follow(server, await server.connect(is_direct=True), version, writes=10)
    assert len(bodies) == 1
    assert [(one.id, one.end_offset) for one in server.service.statistics().observers] == [(11, end - 1)]


async def test_the_last_fetch_is_read_though_nothing_more_is_written(server) -> None:
    client = await server.connect(is_direct=True)
    end = await follow(server, client)
    await client.send(codec.encode_request(apis.FETCH, 17, 1, "11", fetching(17, end)))
    await trio.sleep(0.1)
    assert [one.end_offset for one in server.service.statistics().observers] == [end]


async def test_other_requests_and_other_epochs_are_answered_as_always(server) -> None:
    client = await server.connect(is_direct=True)
    end = await follow(server, client)
    await write(server)
    answer = await client.ask(apis.FETCH, 17, fetching(17, end, epoch=2))
    assert answer.responses[0].partitions[0].error_code == ErrorCode.BROKER_NOT_AVAILABLE
    await follow(server, client)
    assert (await client.ask(apis.API_VERSIONS, 3, connections.ApiVersionsRequest("a", "1"))).error_code == 0
    await follow(server, client)
    await client.stream.aclose()
    await trio.sleep(0.1)
    assert server.service.observers.count == 0


async def test_a_broker_gets_no_records_once_its_permission_is_gone(server) -> None:
    server.authorizer = Authorizer(AccessRules(frozenset()), is_required=True)
    acl = "principal=User:b operation=CLUSTER_ACTION"
    await write(server, f"ACL ADD cluster/kafka-cluster {acl}")
    client = await server.connect(is_direct=True, principal="User:b")
    end = await follow(server, client)
    await write(server, f"ACL DELETE cluster/kafka-cluster {acl}")
    answer = await client.ask(apis.FETCH, 17, fetching(17, end))
    assert (answer.error_code, answer.responses) == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ())


async def test_a_broker_gets_no_records_once_its_login_has_ended(server) -> None:
    server.has_sasl = True
    await write(server, "SCRAM SET b password=secret")
    client = await server.connect(is_direct=True)
    await client.ask(apis.SASL_HANDSHAKE, 1, connections.SaslHandshakeRequest("PLAIN"))
    await client.ask(apis.SASL_AUTHENTICATE, 2, connections.SaslAuthenticateRequest(b"\0b\0secret"))
    end = await follow(server, client)
    await client.send(codec.encode_request(apis.FETCH, 17, 1, "11", fetching(17, end)))
    await write(server, "SCRAM DELETE b")
    assert await is_closed(client)


@pytest.mark.parametrize("is_pipelined", [False, True])
async def test_an_unknown_version_after_a_fetch_is_refused_and_fetching_continues(server, is_pipelined) -> None:
    client = await server.connect(is_direct=True)
    end = await follow(server, client)
    await write(server)
    frames = [codec.encode_request(apis.FETCH, 17, 1, "11", fetching(17, end)), b"\0\x12\0\x63\0\0\0\2\0\0\0"]
    sent = [b"".join(encode_frame((frame,))) for frame in frames[not is_pipelined :]]
    await client.stream.send_all(b"".join(sent))
    answers = [await client.receive() for _ in sent]
    assert int.from_bytes(answers[-1][4:6]) == ErrorCode.UNSUPPORTED_VERSION
    await follow(server, client)


async def test_a_fault_with_one_broker_ends_only_its_connection(server, monkeypatch) -> None:
    client = await server.connect(is_direct=True)
    end = await follow(server, client)
    monkeypatch.setattr(RepeatedFetch, "read", None)
    await client.send(codec.encode_request(apis.FETCH, 17, 1, "11", fetching(17, end)))
    assert await is_closed(client)
    assert await is_alive(server)
