"""Nodes in memory whose peers send well-formed frames with wrong contents, as a bug in another release might.

All messages pass through the peer protocol's codec and `PeerEventHandler`. They are the real messages of a working
cluster with a few fields changed, because arbitrary ones would rarely get past the first check.
"""

import contextlib
import struct
from enum import Enum
from random import Random
from types import SimpleNamespace

import attrs
import msgspec

from tests.node.cluster import CLUSTER_ID, Cluster, Node
from yakt.batch import RecordBatch
from yakt.errors import CodecError, RemoteProtocolError
from yakt.ids import OffsetAndEpoch
from yakt.peer import codec
from yakt.peer.hello import check_hello
from yakt.peer.messages import ForwardRequest, ForwardResponse, Identity, Refusal
from yakt.raft.messages import FetchRequest, FetchResponse
from yakt.server.forwarded import request_of
from yakt.server.peer_requests import PeerEventHandler
from yakt.server.registration import FEATURES

NUMBERS = (-(2**63), -(2**31), -2, -1, 0, 1, 2, 3, 4, 2**15 - 1, 2**31 - 2, 2**31 - 1, 2**32, 2**63 - 2, 2**63 - 1)
TEXTS = ("", " ", "\n", "\0", "é=", "h:0", "h:65536", "a b:1\nc", "[::1]:1", "x" * 3000, "x" * 40_000)
LINES = (b"", b"\xff", b"OK\n", b"OK offset=x\n", b"ERR NOT_LEADER leader=x\n", b"HEALTH", b"WATCH", b"TOPIC LIST")
FAVOURED_FIELDS = ("fetch_offset", "high_watermark", "diverging", "snapshot_id", "records", "offset", "voters", "disks")
NO_TASKS = SimpleNamespace(start_soon=lambda *_, **__: None)
"""Stands for the nursery of a service. Its tasks contain their own failures, and would outlive a killed node."""
REQUEST_TYPES = {response: request for request, response in codec.RESPONSE_TYPES.items()}


def distort(value, random):
    """The value with one of its parts changed. The result may not fit its field."""
    match value:
        case None:
            number = random.choice([random.choice(NUMBERS), random.randrange(40)])
            return random.choice([number, OffsetAndEpoch(random.randrange(4), number)])
        case _ if random.random() < 0.05:
            return None
        case bool():
            return not value
        case Enum():
            return random.choice(list(type(value)))
        case int():
            return random.choice(NUMBERS) if random.random() < 0.5 else value + random.choice((-2, -1, 1, 2))
        case str():
            return random.choice(TEXTS)
        case bytes() if len(value) == 16:
            return random.choice([bytes(16), b"\xff" * 16, random.randbytes(16)])
        case bytes():
            return random.choice([value[: len(value) // 2], value * 2, random.choice(LINES)])
        case RecordBatch():  # The CRC covers all other fields.
            return msgspec.structs.replace(value, **_distort_field(value, ("base_offset", "leader_epoch"), random))
        case msgspec.Struct():
            return msgspec.structs.replace(value, **_distort_field(value, value.__struct_fields__, random))
        case Identity():
            names = [*attrs.fields_dict(Identity), *["standing"] * 10]
            return attrs.evolve(value, **_distort_field(value, names, random))
        case tuple() if hasattr(value, "_fields"):
            return value._replace(**_distort_field(value, value._fields, random))
        case []:
            return (random.choice(NUMBERS),)
    at = random.randrange(len(value))
    changed = (*value[:at], distort(value[at], random), *value[at + 1 :])
    return random.choice([changed, changed, changed, (), value[1:], value * 2])


def _distort_field(value, names, random):
    # Fields that are in use, above all those about the log and its voters, lead further into the receiver.
    weights = [1 if not getattr(value, name) else 10 if name in FAVOURED_FIELDS else 2 for name in names]
    [name] = random.choices(names, weights)
    return {name: distort(getattr(value, name), random)}


def _is_routine(message):
    if isinstance(message, FetchResponse):
        return message.diverging is None and message.snapshot_id is None
    return isinstance(message, FetchRequest)


def through_frame(message):
    """The message as its receiver decodes it."""
    if isinstance(message, Identity):
        return codec.decode_hello(codec.encode_hello(message)[4:])
    api = codec._API_OF[REQUEST_TYPES.get(type(message), type(message))]
    return codec.decode(b"".join(codec.encode(api, message, 0, 1))[4:], 1).message


class FaultyNode(Node):
    """A node whose messages are distorted on their way."""

    @property
    def hello(self):
        core = self.driver.core
        return Identity(
            protocol_min=1,
            protocol_max=1,
            cluster_id=CLUSTER_ID,
            node_id=self.id,
            directory_id=core.me.directory_id,
            kafka=f"127.0.0.1:{self.kafka_port}",
            peer=self.peer_address(self.id),
            features=FEATURES,
            standing=core.standing,
        )

    @property
    def handler(self):
        if self.service is None:
            self.serve(NO_TASKS)
            # Trio's loop does not run meanwhile, so a time slice that is used up would never be renewed.
            self.driver.has_time_for_commands = self.driver.has_time_for_own_work = lambda: True
        return PeerEventHandler(self.hello, self.driver, self.service)

    def send(self, to, message, correlation):
        if to not in self.cluster.nodes:
            return
        arrived = self.cluster.transmit(message)
        self.cluster.mail.append((self.id, to, lambda _: self.cluster.nodes[to].receive(self.id, arrived, correlation)))

    def forward(self, to, correlation, writes):
        self.send(to, request_of(writes, to, self.now()), correlation)
        return True

    def disconnect(self, peer):
        if peer in self.cluster.nodes and self.cluster.nodes[peer].is_up:
            super().disconnect(peer)

    def receive(self, source, message, correlation):
        with contextlib.suppress(RemoteProtocolError):  # It ends only a connection.
            self._hand_over(source, message, correlation)

    def _hand_over(self, source, message, correlation):
        if isinstance(message, ForwardRequest):
            self.handler.forwarded(source, message, lambda response: self.send(source, response, correlation))
        elif not isinstance(message, ForwardResponse):
            self.handler.received(source, message, correlation)
        elif len(message.results) == 1:  # The links check the count, and these nodes forward one command at a time.
            self.handler.forward_answered(source, message, correlation)

    def meet(self, hello):
        refusal = check_hello(self.hello, hello, None, has_place=True).refusal
        if refusal is Refusal.NONE:
            self.handler.peer_met(hello)
        elif refusal is Refusal.HISTORY:
            self.handler.stranger_met(hello)
        self.handler.turn_ended()


@attrs.define(eq=False, kw_only=True)
class FaultyCluster(Cluster):
    """`fault_rate` is the share of the messages that are distorted or exchanged for an earlier one."""

    node_class = FaultyNode
    random: Random
    fault_rate: float = 0.0
    last_sent: dict = attrs.Factory(dict)
    """The last message of each type."""

    def transmit(self, message):
        """What arrives if this message is sent. Raises CodecError if the sender could not encode it."""
        message = self.last_sent[type(message)] = through_frame(message)
        if self.random.random() >= self.fault_rate * (1 if _is_routine(message) else 5):
            return message
        if self.random.random() < 0.2:
            message = self.random.choice(list(self.last_sent.values()))
        return self.distorted(message)

    def distorted(self, message):
        """The message with up to three changes that a frame can carry."""
        for _ in range(self.random.randint(1, 3)):
            changed = distort(message, self.random)
            with contextlib.suppress(CodecError, KeyError, TypeError, AttributeError, struct.error):
                message = through_frame(changed)
        return message
