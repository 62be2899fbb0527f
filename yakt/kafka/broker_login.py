"""Decides whether the login of a connection outlasts a change of its user's password.

A running broker cannot log in with a new password, and is fenced if it loses its connections. So the connections of a
registered broker stay open, as in Kafka. They end when the credential is deleted, and at their next request once that
broker has restarted or is unregistered.

A connection counts as a broker's once it has sent one of the requests that only brokers send, and was permitted to.
Most of these requests identify a registration by its epoch or its incarnation id, which must be the current one. A
Fetch has only the broker's id, and an Envelope not even that. They count if the same user has identified the
registration on another connection, which for an Envelope can be that of any broker.
"""

from collections.abc import Mapping
from typing import Any, TypeAlias

from yakt.ids import Uuid
from yakt.image.image import MetadataImage
from yakt.kafka import apis
from yakt.kafka.apis import Api

BrokersByUser: TypeAlias = dict[str, dict[int, Uuid]]
"""The registrations that each user has identified at this node, as incarnation ids by broker id."""

_WITH_EPOCH = (apis.BROKER_HEARTBEAT, apis.ALTER_PARTITION, apis.ALLOCATE_PRODUCER_IDS, apis.ASSIGN_REPLICAS_TO_DIRS)


class BrokerLogin:
    """What the requests since one login say about the broker behind the connection.

    The client has proved the user's credential for one of the `mechanisms`. With PLAIN, it is not known for which.
    """

    def __init__(self, known: BrokersByUser, user: str, mechanisms: tuple[int, ...]) -> None:
        self._known = known
        self._user = user
        self._keys = [(user, mechanism) for mechanism in mechanisms]
        self._broker_id: int | None = None
        """None on the connection on which a broker forwards its clients' requests, because an Envelope has no id."""
        self._identities: dict[tuple[str, int], object] = {}
        """The credentials that the login depends on; empty until a broker's request has arrived."""
        self._kept_for: Mapping[int, Uuid] | None = None
        """The registrations for whose sake the login has outlasted a change; None before the first change."""

    def note_request(self, api: Api, body: Any, image: MetadataImage) -> None:
        """Look at a permitted request. After a change of the password, no request can extend the login."""
        if self._kept_for is not None:
            return
        is_registration = api is apis.BROKER_REGISTRATION
        if api is apis.FETCH:
            self._broker_id = max(body.replica_state.replica_id, body.replica_id)
        elif is_registration or any(api is one for one in _WITH_EPOCH):
            row = image.brokers.get(body.broker_id)
            if row is None or (
                body.incarnation_id != row.incarnation if is_registration else body.broker_epoch != row.epoch
            ):
                return
            self._broker_id = row.id
            self._known.setdefault(self._user, {})[row.id] = row.incarnation
        elif api is not apis.ENVELOPE:
            return
        self._identities = {key: found for key in self._keys if (found := image.scram_table.identity(key)) is not None}

    def outlasts_change(self, image: MetadataImage) -> bool:
        """Whether the connection belongs to a registered broker, and none of its credentials has been deleted."""
        if not self._identities or any(
            image.scram_table.identity(key) is not one for key, one in self._identities.items()
        ):
            return False
        if self._kept_for is None:
            brokers, own = self._known.get(self._user, {}), self._broker_id
            if own is None:
                self._kept_for = dict(brokers)
            else:
                self._kept_for = {own: brokers[own]} if own in brokers else {}
        return not self.has_expired(image)

    def has_expired(self, image: MetadataImage) -> bool:
        """Whether the login has outlasted a change, and all brokers for which it did have restarted or left since."""
        return self._kept_for is not None and not any(
            (row := image.brokers.get(broker_id)) is not None and row.incarnation == incarnation
            for broker_id, incarnation in self._kept_for.items()
        )
