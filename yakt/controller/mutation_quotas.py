"""Enforces the quota controller_mutation_rate: the partitions that a Kafka client may create and delete a second.

Each user, client id, or pair of both that a quota is for has a bucket of tokens, as in Kafka (KIP-599). An
operation takes one token for each partition, and may take more than there are. The next one is refused until the
bucket has refilled. Clients that do not understand that error, because they send an older version of a request, are
let through and told how long to wait instead. The buckets are the leader's own: a new leader starts with full ones.
"""

from collections.abc import Iterator

from yakt.ids import Instant
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.request import Origin
from yakt.metadata.rows import DEFAULT_ENTITY, QuotaEntity
from yakt.metadata.token_buckets import TokenBuckets

KEY = "controller_mutation_rate"
USER = "User:"
ANONYMOUS = "ANONYMOUS"
"""Kafka's name for clients that do not authenticate."""
THROTTLE_MAX_MS = 2**31 - 1


class MutationQuotas:
    """The buckets of all clients that a quota is for."""

    def __init__(self) -> None:
        self._buckets = TokenBuckets[tuple[str, str]]()

    def charge(self, state: State, origin: Origin, partitions: int, now: Instant, *, is_strict: bool) -> int:
        """Take a token for each partition that a request creates or deletes; returns for how many ms to wait.

        If earlier requests have used up the quota and `is_strict`, nothing is taken, and RefusedError
        (THROTTLING_QUOTA_EXCEEDED) is raised.
        """
        if not len(state.quotas):
            return 0
        user = (origin.principal or origin.by).removeprefix(USER) or ANONYMOUS
        found = _quota_of(state, user, origin.client)
        if found is None:
            return 0
        holder, rate = found
        bucket = self._buckets.fill(holder, rate, now)
        if is_strict and bucket.tokens < 0:
            raise errors.throttled(_time_to_refill_ms(bucket.tokens, rate))
        bucket.tokens -= partitions
        return 0 if is_strict else _time_to_refill_ms(bucket.tokens, rate)


def _time_to_refill_ms(tokens: float, rate: float) -> int:
    """The time until the token count is no longer negative, in ms."""
    return round(min(max(-tokens / rate * 1000, 0), THROTTLE_MAX_MS))


def _quota_of(state: State, user: str, client: str) -> tuple[tuple[str, str], float] | None:
    """Whose bucket the request draws on (user and client id, empty if they do not count), and the quota's rate."""
    for entity in _entities(user, client):
        row = state.quotas.get((entity, KEY))
        if row is not None and row.record.value > 0:
            kinds = [kind for kind, _ in entity]
            return (user if "user" in kinds else "", client if "client-id" in kinds else ""), row.record.value
    return None


def _entities(user: str, client: str) -> Iterator[QuotaEntity]:
    """The entities whose quota may apply, the most specific first (Kafka's ClientQuotaManager)."""
    for named_user in (user, DEFAULT_ENTITY):
        for named_client in (client, DEFAULT_ENTITY):
            yield ("client-id", named_client), ("user", named_user)
        yield (("user", named_user),)
    for named_client in (client, DEFAULT_ENTITY):
        yield (("client-id", named_client),)
