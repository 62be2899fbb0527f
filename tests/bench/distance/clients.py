"""One connection to one server, with the same two questions for all systems: its status, and a write."""

import base64
import itertools
import json
import os
import re
from abc import ABC, abstractmethod

import attrs
import trio

from tests.bench.forwarded import create_topic, envelope_of
from tests.bench.quorums import CLUSTER_ID
from yakt.kafka import apis, codec
from yakt.kafka.messages import brokers, cluster

CLIENT_PORT = 7401
_VALUES = itertools.count(1)
"""Kafka writes no record for a config that keeps its value."""


class RequestError(Exception):
    """The server cannot be reached, or has refused a request."""


@attrs.frozen
class Status:
    leads: bool
    epoch: int
    """Reliable only at a leader, and after a write: etcd reports the term of the last entry that it has applied."""
    log_ends: dict[int, int]
    """By voter, as far as this server knows them."""


class Client(ABC):
    """Connects when it is first used, and again after a failed or cancelled request. Requests raise RequestError."""

    def __init__(self, voter: int, host: str) -> None:
        self._voter = voter
        self._host = host
        self._stream: trio.SocketStream | None = None

    @abstractmethod
    async def status(self) -> Status: ...

    @abstractmethod
    async def prepare(self) -> None:
        """Create what `write` needs in a new cluster."""

    @abstractmethod
    async def write(self) -> None:
        """Return once a small write is committed."""

    @abstractmethod
    def _body_of(self, received: bytes) -> bytes | None:
        """The body of a response, or None while it is incomplete."""

    def close(self) -> None:
        if self._stream:
            self._stream.socket.close()
            self._stream = None

    async def _exchange(self, request: bytes) -> bytes:
        body = None
        try:
            self._stream = self._stream or await trio.open_tcp_stream(self._host, CLIENT_PORT)
            await self._stream.send_all(request)
            received = b""
            async for chunk in self._stream:
                received += chunk
                if (body := self._body_of(received)) is not None:
                    return body
            raise RequestError(f"voter {self._voter} has closed the connection")
        except (OSError, trio.BrokenResourceError) as exc:
            raise RequestError(f"voter {self._voter}: {exc}") from exc
        finally:
            if body is None:
                self.close()  # The next request must not get this one's response.


class KafkaClient(Client):
    """Writes as a broker does that forwards a change of a topic's config, to YAKt or to Kafka."""

    async def status(self):
        topic = cluster.DescribeQuorumTopic("__cluster_metadata", (cluster.DescribeQuorumPartition(),))
        response = self._checked(await self._ask(apis.DESCRIBE_QUORUM, cluster.DescribeQuorumRequest((topic,))))
        [partition] = response.topics[0].partitions
        log_ends = {voter.replica_id: voter.log_end_offset for voter in partition.current_voters}
        return Status(leads=not partition.error_code, epoch=partition.leader_epoch, log_ends=log_ends)

    async def prepare(self):
        epochs = {}
        for broker in (11, 12, 13):
            registration = brokers.BrokerRegistrationRequest(
                broker,
                CLUSTER_ID,
                os.urandom(16),
                (brokers.BrokerRegistrationListener("PLAINTEXT", "127.0.0.1", 9000 + broker),),
                (
                    brokers.BrokerRegistrationFeature("metadata.version", 7, 21),
                    brokers.BrokerRegistrationFeature("kraft.version", 0, 1),
                ),
                log_dirs=(os.urandom(16),),
            )
            epoch = self._checked(await self._ask(apis.BROKER_REGISTRATION, registration)).broker_epoch
            self._checked(await self._ask(apis.BROKER_HEARTBEAT, brokers.BrokerHeartbeatRequest(broker, epoch, epoch)))
            epochs[broker] = epoch

        response = await self._ask(apis.CREATE_TOPICS, create_topic(0))
        self._checked(response.topics[0])

        # Only the creation needs brokers. If they just fell silent, YAKt's leader would suspect itself and step down.
        for broker, epoch in epochs.items():
            last_heartbeat = brokers.BrokerHeartbeatRequest(broker, epoch, epoch, want_fence=True)
            self._checked(await self._ask(apis.BROKER_HEARTBEAT, last_heartbeat))

    async def write(self):
        api = apis.INCREMENTAL_ALTER_CONFIGS
        envelope = self._checked(await self._send(apis.ENVELOPE, envelope_of(api, next(_VALUES))))
        _, response = codec.decode_response(api, api.max_version, envelope.response_data)
        self._checked(response.responses[0])

    async def _ask(self, api, request):
        return await self._send(api, codec.encode_request(api, api.max_version, 0, "distance", request))

    async def _send(self, api, frame):
        _, response = codec.decode_response(api, api.max_version, await self._exchange(len(frame).to_bytes(4) + frame))
        return response

    def _checked(self, result):
        if result.error_code:
            raise RequestError(f"voter {self._voter} has answered {result}")
        return result

    def _body_of(self, received):
        return received[4:] if len(received) >= 4 + int.from_bytes(received[:4]) else None


class EtcdClient(Client):
    """Uses etcd's JSON gateway."""

    async def status(self):
        status = await self._post("maintenance/status", {})
        leads = status.get("leader") == status["header"]["member_id"]
        return Status(leads, int(status.get("raftTerm", 0)), {self._voter: int(status.get("raftIndex", 0))})

    async def prepare(self):
        """A key is created by its first write."""

    async def write(self):
        pair = {"key": "retention.ms", "value": str(next(_VALUES))}
        await self._post("kv/put", {name: base64.b64encode(text.encode()).decode() for name, text in pair.items()})

    async def _post(self, path, request):
        body = json.dumps(request)
        # A response to HTTP/1.0 is never chunked.
        head = f"POST /v3/{path} HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: {len(body)}\r\n\r\n"
        response = json.loads(await self._exchange((head + body).encode()))
        if "header" not in response:
            raise RequestError(f"voter {self._voter} has answered {response}")
        return response

    def _body_of(self, received):
        head, separator, body = received.partition(b"\r\n\r\n")
        length = re.search(rb"Content-Length: (\d+)", head)
        return body if separator and length and len(body) >= int(length[1]) else None
