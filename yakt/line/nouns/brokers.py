"""BROKER …: register, change, fence, unregister, list and show brokers."""

from yakt.line.arguments import Boolean, Host, Integer, Text, UuidText
from yakt.line.common_options import FULL
from yakt.line.nouns.common_arguments import BROKER_ID
from yakt.line.registry import CommandSpec, Example, Option
from yakt.metadata.commands import ChangeBroker, FenceBroker, HeartbeatBroker, RegisterBroker, UnregisterBroker
from yakt.metadata.queries import ListBrokers, ShowBroker

_COUNTS = Option(
    key="counts",
    type=Boolean(),
    text="true: with the numbers of its partitions, as leads=, replicas= and out_of_sync=; "
    "being_added= counts those out of sync that a reassignment adds, if any",
)
_CORDONS = (
    "If log directories of a broker are cordoned (cordoned.log.dirs), its row has their number as cordoned_dirs=.",
    "It then has cordoned= too: true if all of them are, so that the broker gets no new replicas.",
)

BROKERS = (
    CommandSpec(
        name="BROKER REGISTER",
        kind="write",
        text="Register a broker. It is fenced until its first heartbeat.",
        command=RegisterBroker,
        arguments=(BROKER_ID,),
        options=(
            Option(key="host", type=Host(), text="the host that clients connect to", required=True),
            Option(key="port", type=Integer(0, 65535), text="its port", required=True),
            Option(key="rack", type=Text(), text="the rack, for the placement of replicas"),
            Option(
                key="protocol", type=Text(256, low=1), text="the security protocol of its listener (default: PLAINTEXT)"
            ),
            Option(
                key="incarnation", type=UuidText(), text="identifies this start of the broker (default: a new uuid)"
            ),
            Option(
                key="session",
                type=Integer(1, 86_400_000, form="ms"),
                text="fence it when it sends no heartbeat for this long, in ms",
                fields=("session_ms",),
            ),
            Option(
                key="alive", type=Boolean(), text="true: count this as its first heartbeat, so that it is not fenced"
            ),
            Option(
                key="previous-epoch",
                type=Integer(0),
                text="the epoch in which it shut down in an orderly way: it stays eligible to lead without loss",
            ),
        ),
        reply=("offset", "epoch", "uuid", "fenced"),
        notes=(
            "This starts no process, and is for trying YAKt without Kafka. Kafka's brokers register by themselves.",
            "If the id is that of a voter, the OK has a hint=: a Kafka broker cannot have such an id.",
        ),
        examples=(
            Example(line="BROKER REGISTER 11 host=b1.local port=9092 rack=r1", text="as a broker does"),
            Example(
                line="BROKER REGISTER 11 host=b1.local port=9092 session=600000",
                text="by hand: ten minutes between heartbeats",
            ),
        ),
    ),
    CommandSpec(
        name="BROKER HEARTBEAT",
        kind="write",
        text="Keep the session of a broker alive, and unfence it.",
        command=HeartbeatBroker,
        arguments=(BROKER_ID,),
        options=(
            Option(key="epoch", type=Integer(-1), text="its broker epoch (default: that of its registration)"),
            Option(
                key="at",
                type=Integer(-1, form="offset"),
                text="the last offset that it has applied (default: it has applied everything)",
            ),
            Option(key="fence", type=Boolean(), text="true: the broker asks to be fenced"),
            Option(key="shutdown", type=Boolean(), text="true: the broker asks to shut down"),
        ),
        reply=("fenced", "caught_up", "shutdown"),
        notes=("A record is written only if the state of the broker changes.",),
        examples=(Example(line="BROKER HEARTBEAT 1", text="unfence broker 1"),),
    ),
    CommandSpec(
        name="BROKER CHANGE",
        kind="write",
        text="Change the address or rack of a broker. Its epoch and uuid stay the same.",
        command=ChangeBroker,
        arguments=(BROKER_ID,),
        options=(
            Option(key="host", type=Host(), text="its new host"),
            Option(key="port", type=Integer(0, 65535), text="its new port"),
            Option(key="protocol", type=Text(256, low=1), text="the new security protocol of its listener"),
            Option(key="rack", type=Text(), text="its new rack; rack= alone: none"),
        ),
        reply=("offset", "epoch"),
    ),
    CommandSpec(
        name="BROKER UNREGISTER",
        kind="write",
        text="Remove the registration of a broker. BROKER SHOW then shows it as CLOSED.",
        command=UnregisterBroker,
        arguments=(BROKER_ID,),
        reply=("offset",),
        notes=("Its replicas are not moved: reassign them first. If it still has some, the OK has a warning=.",),
    ),
    CommandSpec(
        name="BROKER FENCE",
        kind="write",
        text="Fence a broker until its next heartbeat.",
        command=FenceBroker,
        arguments=(BROKER_ID,),
        reply=("offset",),
    ),
    CommandSpec(
        name="BROKER LIST",
        kind="read",
        text="List the registered brokers.",
        command=ListBrokers,
        options=(
            Option(key="fenced", type=Boolean(), text="true: only fenced brokers; false: only the others"),
            Option(key="match", type=Text(1024), text="only brokers whose id, host or rack matches this pattern"),
            _COUNTS,
            FULL,
        ),
        paged=True,
        rows=("broker",),
        reply=("count", "offset"),
        notes=_CORDONS,
    ),
    CommandSpec(
        name="BROKER SHOW",
        kind="read",
        text="Show one broker, which may be unregistered.",
        command=ShowBroker,
        arguments=(BROKER_ID,),
        options=(_COUNTS, FULL),
        rows=("broker",),
        reply=("offset",),
        notes=_CORDONS,
    ),
)
