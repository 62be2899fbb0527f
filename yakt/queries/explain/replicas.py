"""Why the replica on a broker is not available, what brings that broker back, and which broker could replace it."""

from collections.abc import Iterator, Sequence

from yakt.controller.replaced_disks import emptied_replicas
from yakt.image.image import MetadataImage
from yakt.metadata.by_hand import is_by_hand
from yakt.metadata.printable import as_word
from yakt.metadata.rows import BrokerRow, PartitionRow
from yakt.queries.explain.advice import Advice, Finding, Lookup, Suggestion
from yakt.queries.explain.context import ExplainContext, is_simulated

DIRECTORY_OFFLINE = "its log directory is offline"


def troubles(state: MetadataImage, row: PartitionRow, member: int) -> list[str]:
    """All reasons why a broker could not lead this partition even if its replica were in sync, as clauses."""
    broker = state.brokers.get(member)
    if broker is None:
        return ["it is not registered"]
    found = [] if broker.active else ["it is fenced" if broker.fenced else "it is shutting down"]
    if member not in row.replicas:
        found.append("it is without a replica")
    elif not broker.is_online(row.directory_on(member)) and member not in emptied_replicas(row):
        found.append(DIRECTORY_OFFLINE)
    return found


def is_available(state: MetadataImage, row: PartitionRow, member: int) -> bool:
    """Whether the broker is alive, and so is the log directory of its replica."""
    return not troubles(state, row, member)


def was_registered_by_hand(state: MetadataImage, broker_id: int) -> bool:
    """Whether the last registration of a broker was made by hand, so that it has no process."""
    known = state.brokers.get(broker_id) or state.closed.get(broker_id)
    return known is not None and is_by_hand(known.incarnation)


def may_be_revived_by_hand(state: MetadataImage, broker_id: int) -> bool:
    """Whether REGISTER and HEARTBEAT may be suggested for a broker.

    These commands make a broker look alive although nothing listens at its address. That is what is wanted for a
    broker that was registered by hand, unless it shares a partition with a real one: it could then lead that
    partition, and no client would be served. Somebody who has typed BROKER REGISTER with the id of a lost broker is
    in just that position.
    """
    if not was_registered_by_hand(state, broker_id):
        return False
    processes = {one for one in state.broker_ids() if not was_registered_by_hand(state, one)}
    return not processes or all(processes.isdisjoint(row.replicas) for row in state.partitions.of_broker(broker_id))


def registering(state: MetadataImage, context: ExplainContext, broker_id: int, then: str = "") -> Iterator[Advice]:
    """Advise how to register a broker again. `then` ends the sentence with what follows, and starts with a
    semicolon.
    """
    closed = state.closed.get(broker_id)
    if closed is not None and closed.host and context.sees_brokers and may_be_revived_by_hand(state, broker_id):
        yield Suggestion(
            command=f"BROKER REGISTER {broker_id} host={as_word(closed.host)} port={closed.port}",
            purpose=f"Broker {broker_id} was registered by hand. It must register again and send a heartbeat{then}.",
        )
    else:
        yield Finding(f"If broker {broker_id} still has its data, start it: it registers again by itself{then}.")


def unfencing(state: MetadataImage, context: ExplainContext, row: BrokerRow, then: str = "") -> Iterator[Advice]:
    """Advise how to unfence a broker. `then` is as in `registering`."""
    session = None if context.sessions is None else context.sessions.get(row.id, row.epoch)
    if not context.sees_brokers:
        yield Finding(f"Broker {row.id} is fenced. Its own heartbeat unfences it{then}.")
        yield Lookup(f"EXPLAIN broker/{row.id}")
    elif session is not None and -1 < session.applied_offset < row.registered_offset:
        yield Finding(
            f"Broker {row.id} sends heartbeats, but stays fenced until it has applied its own registration, at offset "
            f"{row.registered_offset}{then}. So far it has applied the log up to offset {session.applied_offset}."
        )
        yield Lookup("STATUS", has_past=False)
    elif may_be_revived_by_hand(state, row.id) and row.shutting_down:
        # A heartbeat would unfence it, but a broker that was shutting down leads nothing until it has registered again.
        point = row.end_points[0]
        yield Suggestion(
            command=f"BROKER REGISTER {row.id} host={as_word(point.host)} port={point.port}"
            + (f" rack={as_word(row.rack)}" if row.rack else ""),
            purpose=f"Broker {row.id} has shut down. It must register again and send a heartbeat{then}.",
        )
    elif may_be_revived_by_hand(state, row.id):
        yield Suggestion(
            command=f"BROKER HEARTBEAT {row.id}",
            purpose=f"Broker {row.id} is fenced, and was registered with a command. A heartbeat unfences it{then}.",
        )
    elif was_registered_by_hand(state, row.id):
        yield Finding(
            f"Broker {row.id} is fenced. It was registered by hand, but shares partitions with real brokers, so send "
            "no heartbeat for it: it could become their leader, and no client would be served. Start a real broker "
            "with this id, or reassign its replicas."
        )
        yield Lookup(f"PARTITION LIST broker={row.id}")
    elif (lost := lost_epoch(context, row)) is not None:
        yield Finding(
            f"Broker {row.id} sends heartbeats with epoch {lost}, but is registered with epoch {row.epoch}: its last "
            f"registration was lost in a restore or a recovery. Restart the broker, so that it registers again{then}."
        )
        yield Lookup(f"BROKER SHOW {row.id}")
    else:
        yield Finding(
            f"Broker {row.id} is fenced. Start the broker: it unfences itself with a heartbeat once it runs and "
            f"reaches the controller{then}. If it does not, its own log says why. If that is STALE_BROKER_EPOCH, as "
            "after a restore, restart it."
        )
        yield Lookup(f"BROKER SHOW {row.id}")


def lost_epoch(context: ExplainContext, row: BrokerRow) -> int | None:
    """The epoch with which a Kafka process sends heartbeats, if it is later than that of its registration."""
    if is_simulated(row, context.settings):
        return None
    epoch = None if context.sessions is None else context.sessions.lost_epochs.get(row.id)
    return epoch if epoch is not None and epoch > row.epoch else None


def spare_brokers(state: MetadataImage, staying: Sequence[int], count: int) -> list[int]:
    """Up to `count` brokers for new replicas of a partition that keeps the replicas `staying`.

    Each is alive and not cordoned. It is in the rack that has the fewest of the partition's replicas, and among those
    it has the fewest replicas of all topics. Where there are real brokers, none that was registered by hand is chosen.
    """
    registered = list(state.brokers.rows())
    real = [row for row in registered if not is_by_hand(row.incarnation)]
    usable = [row for row in real or registered if row.active and not row.is_cordoned and row.id not in staying]
    racks = [row.rack for row in registered if row.id in staying]
    chosen: list[int] = []
    while usable and len(chosen) < count:
        best = min(usable, key=lambda row: (racks.count(row.rack), state.partition_table.count_of(row.id), row.id))
        usable.remove(best)
        racks.append(best.rack)
        chosen.append(best.id)
    return chosen
