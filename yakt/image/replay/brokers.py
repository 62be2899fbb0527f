"""Replays the registrations of brokers and controllers (KIP-631)."""

from msgspec.structs import replace

from yakt.errors import ReplayError
from yakt.ids import Uuid, next_int32
from yakt.image.replay.function import put_record, remove, untagged
from yakt.image.state import State
from yakt.metadata import records as r
from yakt.metadata.rows import BrokerRow, ClosedBroker
from yakt.metadata.tags import RegistrationTag, registration_tag_of


def _find(state: State, broker_id: int, epoch: int) -> BrokerRow:
    row = state.brokers.get(broker_id)
    if row is None:
        raise ReplayError(f"broker {broker_id} is changed, but is not registered")
    if row.epoch != epoch:
        raise ReplayError(f"broker {broker_id} is changed in epoch {epoch}, but is registered in epoch {row.epoch}")
    return row


def register(state: State, record: r.RegisterBrokerRecord, offset: int) -> None:
    before = state.brokers.get(record.broker_id)
    extra = registration_tag_of(record) if record.tags else None
    if extra is None:  # written by a Kafka controller: count the change as YAKt would have
        closed = state.closed.get(record.broker_id)
        known = before.changes if before is not None else closed.changes if closed is not None else -1
        extra = RegistrationTag(next_int32(known))
    for directory in record.log_dirs:
        owner = state.directories.get(directory)
        if owner is not None and owner != record.broker_id:
            raise ReplayError(f"broker {record.broker_id} registers a log directory of broker {owner}")
    state.brokers.put(
        record.broker_id,
        BrokerRow(
            record.broker_id,
            record.broker_epoch,
            record.incarnation_id,
            tuple(untagged(point) for point in record.end_points),
            tuple(sorted(map(untagged, record.features), key=lambda feature: feature.name)),
            record.rack,
            record.fenced,
            record.in_controlled_shutdown,
            record.log_dirs,
            offset,
            offset,
            extra.changes,
            extra.session_ms,
            extra.protocol,
            record.cordoned_log_dirs or (),
        ),
        offset,
    )
    _move_directories(state, record.broker_id, before.directories if before else (), record.log_dirs, offset)
    if state.closed.get(record.broker_id) is not None:
        state.closed.put(record.broker_id, None, offset)


def _move_directories(
    state: State, broker_id: int, before: tuple[Uuid, ...], after: tuple[Uuid, ...], offset: int
) -> None:
    for directory in before:
        if directory not in after:
            state.directories.put(directory, None, offset)
    for directory in after:
        if directory not in before:
            state.directories.put(directory, broker_id, offset)


def unregister(state: State, record: r.UnregisterBrokerRecord, offset: int) -> None:
    row = _find(state, record.broker_id, record.broker_epoch)
    state.brokers.put(record.broker_id, None, offset)
    _move_directories(state, row.id, row.directories, (), offset)
    state.closed.put(row.id, _closed_broker(row, offset), offset)
    if state.evidence.get(row.id) is not None:
        state.evidence.put(row.id, None, offset)
    if state.certificates.get(row.id) is not None:
        state.certificates.put(row.id, None, offset)


def _closed_broker(row: BrokerRow, offset: int) -> ClosedBroker:
    point = row.end_points[0] if row.end_points else None
    return ClosedBroker(
        row.id,
        row.epoch,
        row.incarnation,
        point.host if point else "",
        point.port if point else 0,
        row.protocol_name,
        row.rack,
        row.changes,
        offset,
    )


def change(state: State, record: r.BrokerRegistrationChangeRecord, offset: int) -> None:
    row = _find(state, record.broker_id, record.broker_epoch)
    _put_changed(
        state,
        row,
        offset,
        fenced=row.fenced if record.fenced == 0 else record.fenced > 0,
        shutting_down=row.shutting_down or record.in_controlled_shutdown > 0,
        directories=record.log_dirs or row.directories,
        cordoned=record.cordoned_log_dirs,
    )


def fence(state: State, record: r.FenceBrokerRecord, offset: int) -> None:
    row = _find(state, record.id, record.epoch)
    _put_changed(state, row, offset, fenced=True, shutting_down=row.shutting_down, directories=row.directories)


def unfence(state: State, record: r.UnfenceBrokerRecord, offset: int) -> None:
    row = _find(state, record.id, record.epoch)
    _put_changed(state, row, offset, fenced=False, shutting_down=row.shutting_down, directories=row.directories)


def _put_changed(
    state: State,
    row: BrokerRow,
    offset: int,
    *,
    fenced: bool,
    shutting_down: bool,
    directories: tuple[Uuid, ...],
    cordoned: tuple[Uuid, ...] | None = None,
) -> None:
    cordoned = row.cordoned if cordoned is None else cordoned
    changed = replace(
        row, fenced=fenced, shutting_down=shutting_down, directories=directories, cordoned=cordoned, offset=offset
    )
    state.brokers.put(row.id, changed, offset)
    if directories is not row.directories:
        _move_directories(state, row.id, row.directories, directories, offset)


def register_controller(state: State, record: r.RegisterControllerRecord, offset: int) -> None:
    """Replay a controller's registration. Kafka orders its features differently in snapshots and in the log, as for
    brokers.
    """
    features = tuple(sorted(record.features, key=lambda feature: feature.name))
    put_record(state.controllers, record.controller_id, replace(record, features=features), offset)


def unregister_controller(state: State, record: r.UnregisterControllerRecord, offset: int) -> None:
    remove(state.controllers, record.controller_id, f"controller {record.controller_id}", offset)
