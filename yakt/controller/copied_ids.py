"""Decides whether a process with an empty metadata log has the `node.id` of a broker that runs. Pure.

Refusing the registration of such a process is not enough. A Kafka broker acts on the metadata before it has registered,
so the process would fetch from the partitions' leaders, which count its fetches as those of the registered broker. They
would then acknowledge records that this broker lacks, and keep it in the ISR. So the process gets no metadata.

The registered process never asks for offset 0 once it has replayed a record: Kafka refuses to truncate a log below its
high watermark. A broker that restarts with an empty disk does ask, but it cannot register during its predecessor's
session anyway, and it has no logs to recover meanwhile. It gets metadata as soon as it may register. It must not wait
until its predecessor is fenced, which `handovers` can postpone for longer than the broker tries to start: in a dynamic
quorum, a broker without metadata does not know where to register, so no leader would hear from it.

A process that already has a metadata log cannot be told from the registered one. Nor can one that gets its first
metadata while the id is free, or before the registered process has replayed anything.
"""

from yakt.controller.decision import DecisionContext
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.by_hand import is_kafka_broker


def refusal_of_empty_log(state: State, broker_id: int, context: DecisionContext, now: Instant) -> RefusedError | None:
    """Why a process that fetches from offset 0 with this id gets no metadata now; None if it may have it."""
    broker = state.brokers.get(broker_id)
    if broker is None or (session := context.sessions.get(broker.id, broker.epoch)) is None:
        return None

    # A broker from BROKER REGISTER copies no records from Kafka's leaders, so none can be lost. With metadata, the
    # process gets as far as its registration, and its own log then names the duplicate id.
    if not is_kafka_broker(broker, context.settings.cluster_id):
        return None

    # A broker that recovers its logs is still fenced, but its heartbeats show that it has replayed the metadata.
    has_replayed = not broker.fenced or session.applied_offset > 0
    reserved_s = context.sessions.reserved_s(broker.id, broker.epoch, now)
    if not has_replayed or reserved_s <= 0:
        return None
    return errors.duplicate_broker(broker.id, broker.epoch, max(1, round(reserved_s * 1000)))
