"""The replication throttles of a broker (KIP-73), for BROKER LIST."""

from yakt.image.state import State
from yakt.metadata.answers import Pairs
from yakt.metadata.rows import BROKER_CONFIG

UNLIMITED = 2**63 - 1
"""Kafka's default rate, which some tools set instead of deleting a throttle."""


def throttles_of(state: State, broker_id: int) -> Pairs:
    """Return the broker's rates in bytes per second, and an entity that sets one; no pairs if it is not throttled.

    A broker's own config takes precedence over the default for all brokers.
    """
    pairs: Pairs = {"leader_throttle": None, "follower_throttle": None}
    for side in ("leader", "follower"):
        key = f"{side}.replication.throttled.rate"
        name = "" if state.config(BROKER_CONFIG, str(broker_id), key) is None else str(broker_id)
        try:
            rate = int(state.config(BROKER_CONFIG, name, key) or UNLIMITED)
        except ValueError:
            continue  # Brokers cannot use such a value either, which HEALTH reports.
        if 0 <= rate < UNLIMITED:
            pairs |= {f"{side}_throttle": rate, "throttle_entity": f"broker/{name}"}
    return pairs if "throttle_entity" in pairs else {}
