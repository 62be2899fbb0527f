"""Buckets of tokens, by which quotas for rates are enforced.

A bucket holds as many tokens as its quota allows in 11 seconds, and refills at the quota's rate. These are Kafka's
defaults: 11 windows of one second.
"""

from collections.abc import Hashable
from typing import Generic, TypeVar

import msgspec

from yakt.ids import Instant

BUCKET_S = 11.0
BUCKETS_MAX = 10_000
K = TypeVar("K", bound=Hashable)


class TokenBucket(msgspec.Struct):
    """The token count at `filled_at`. It is negative if more tokens were taken than were available."""

    tokens: float
    filled_at: Instant


class TokenBuckets(Generic[K]):
    """The token buckets of all clients that have a quota. If there are too many, the oldest is dropped."""

    def __init__(self) -> None:
        self._buckets: dict[K, TokenBucket] = {}

    def fill(self, holder: K, rate: float, now: Instant) -> TokenBucket:
        """Return the holder's bucket, refilled up to now. A new bucket is full."""
        bucket = self._buckets.get(holder)
        if bucket is None:
            if len(self._buckets) >= BUCKETS_MAX:
                del self._buckets[next(iter(self._buckets))]
            bucket = self._buckets[holder] = TokenBucket(BUCKET_S * rate, now)
        bucket.tokens = min(BUCKET_S * rate, bucket.tokens + rate * (now - bucket.filled_at))
        bucket.filled_at = now
        return bucket
