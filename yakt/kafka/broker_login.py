"""Decides whether the login of a connection outlasts a change of its user's password.

A running broker cannot log in with a new password, and is fenced if it loses its connections. So the connections of a
registered broker stay open, as in Kafka, until the credential is deleted. A connection counts as a broker's once it has
sent one of the requests that only brokers send, and was permitted to.
"""

from typing import Any

from yakt.image.image import MetadataImage
from yakt.kafka import apis
from yakt.kafka.apis import Api

_WITH_BROKER_ID = (
    apis.BROKER_HEARTBEAT,
    apis.BROKER_REGISTRATION,
    apis.ALTER_PARTITION,
    apis.ALLOCATE_PRODUCER_IDS,
    apis.ASSIGN_REPLICAS_TO_DIRS,
)


class BrokerLogin:
    """What the requests of one connection say about the broker behind it."""

    def __init__(self) -> None:
        self._broker_id: int | None = None
        """None on the connection on which a broker forwards its clients' requests, because an Envelope has no id."""
        self._identities: dict[tuple[str, int], object] = {}
        """The credentials that the login depends on; empty until a broker's request has arrived."""

    def note_request(self, api: Api, body: Any, image: MetadataImage, keys: list[tuple[str, int]]) -> None:
        """Look at a permitted request of a client that has logged in with one of the credentials `keys`."""
        if api is apis.FETCH:
            self._broker_id = max(body.replica_state.replica_id, body.replica_id)
        elif any(api is one for one in _WITH_BROKER_ID):
            self._broker_id = body.broker_id
        elif api is not apis.ENVELOPE:
            if api is apis.SASL_AUTHENTICATE:  # The client may log in again with another credential.
                self._identities = {}
            return
        self._identities = {key: found for key in keys if (found := image.scram_table.identity(key)) is not None}

    def outlasts_change(self, image: MetadataImage) -> bool:
        """Whether the connection belongs to a registered broker, and none of its credentials has been deleted."""
        if not self._identities or any(
            image.scram_table.identity(key) is not one for key, one in self._identities.items()
        ):
            return False
        return len(image.brokers) > 0 if self._broker_id is None else image.brokers.get(self._broker_id) is not None
