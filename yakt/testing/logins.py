"""Chooses the listener, the user and the SASL mechanism for `KafkaCluster.client_config`. Pure."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from yakt.lab.broker.limits import MECHANISMS
from yakt.lab.broker.options import BrokerListener


class Login(NamedTuple):
    """How a client connects. `user` is empty if the cluster has no users."""

    protocol: str
    user: str
    mechanism: str


class Logins(NamedTuple):
    """What a cluster offers: the protocols of its listeners, its users, and the broker settings that were given."""

    protocols: Sequence[str]
    users: Collection[str]
    settings: Mapping[str, str]

    def choose(self, protocol: str | None, user: str | None, mechanism: str | None) -> Login:
        """Fill in the defaults for what the caller has left open. Raises ValueError.

        A caller who names a user expects that user's ACLs to apply. At a listener that does not authenticate, the
        client would have those of User:ANONYMOUS instead, and a test of permissions could pass for the wrong reason.
        """
        if user and user not in self.users:
            raise ValueError(f"there is no user {user!r}; the users are: {', '.join(self.users) or 'none'}")
        if protocol is None:
            protocol = self._default_protocol(user, mechanism)
        elif protocol not in self.protocols:
            raise no_listener(protocol, self.protocols)
        if user and self.settings.get("authorizer.class.name") and not self._authenticates(protocol):
            raise ValueError(
                f"the listener {protocol} does not authenticate, so ACLs would treat the client as User:ANONYMOUS and "
                f"not as {user!r}; choose a security_protocol with SASL or client certificates, or omit user="
            )
        user = next(iter(self.users), "") if user is None else user
        mechanism = mechanism or self._default_mechanism(user)
        if mechanism not in MECHANISMS:
            raise ValueError(f"mechanism={mechanism!r} is not one of {', '.join(MECHANISMS)}")
        return Login(protocol, user, mechanism)

    def _authenticates(self, protocol: str) -> bool:
        listener = BrokerListener(protocol)
        return listener.has_sasl or (listener.has_tls and self.settings.get("ssl.client.auth") != "none")

    def _default_protocol(self, user: str | None, mechanism: str | None) -> str:
        """The first listener at which this user and this mechanism have an effect, or else the first of all."""
        suitable = (
            one
            for one in self.protocols
            if (not user or self._authenticates(one)) and (not mechanism or BrokerListener(one).has_sasl)
        )
        return next(suitable, None) or (self._default_protocol(user, None) if mechanism else self.protocols[0])

    def _default_mechanism(self, user: str) -> str:
        enabled = self.settings.get("sasl.enabled.mechanisms", ",".join(MECHANISMS))
        if not user.isascii() and "PLAIN" in enabled:
            return "PLAIN"  # Kafka refuses SCRAM for such a name
        return enabled.split(",")[0].strip()


def no_listener(protocol: str, protocols: Sequence[str]) -> ValueError:
    """The error for a protocol that is not among those of the cluster's listeners."""
    return ValueError(
        f"the brokers have no listener with security_protocol={protocol!r}; choose from "
        f"{', '.join(protocols)}, or add it to the cluster's security_protocol list"
    )
