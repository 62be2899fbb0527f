"""Enforces the quota connection_creation_rate: the connections that an address may open per second (KIP-612).

Brokers enforce it for their clients, and controllers for theirs. An excess connection is held until it would have been
allowed, for a second at most, and then closed without an answer.
"""

import ipaddress

from yakt.ids import Instant
from yakt.image.image import MetadataImage
from yakt.metadata.rows import DEFAULT_ENTITY
from yakt.metadata.token_buckets import TokenBuckets

KEY = "connection_creation_rate"
HELD_MAX_S = 1.0


class ConnectionRates:
    """Counts the connections of all addresses that have a quota."""

    def __init__(self) -> None:
        self._buckets = TokenBuckets[str]()

    def count(self, image: MetadataImage, host: str, now: Instant) -> float:
        """Count a new connection; returns 0 if it is allowed, or else for how many seconds to hold it.

        `host` has the form of `yakt.metadata.acls.host_of`.
        """
        rate = _rate_of(image, host)
        if rate is None:
            return 0.0
        bucket = self._buckets.fill(host, rate, now)
        if bucket.tokens < 1:
            return min((1 - bucket.tokens) / rate, HELD_MAX_S)
        bucket.tokens -= 1
        return 0.0


def _rate_of(image: MetadataImage, host: str) -> float | None:
    """The quota of an address, or else the default quota for addresses."""
    if not len(image.quotas):
        return None
    short = str(ipaddress.ip_address(host)) if ":" in host else host  # users may write ::1, and ACLs have 0:0:…:1
    for name in (short, host, DEFAULT_ENTITY):
        row = image.quotas.get(((("ip", name),), KEY))
        if row is not None:
            return row.record.value
    return None
