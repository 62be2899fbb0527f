"""Answers queries about quotas, SCRAM credentials, ACLs and delegation tokens."""

from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from yakt.ids import Uuid, format_uuid, parse_uuid
from yakt.image import describe
from yakt.image.access import Viewer
from yakt.image.image import MetadataImage
from yakt.image.tables import Rows
from yakt.metadata import errors
from yakt.metadata import queries as q
from yakt.metadata.answers import Answer
from yakt.metadata.rows import QuotaKey, RecordRow, parse_quota_name, quota_entity, quota_name
from yakt.queries.pages import keys_after, page

K = TypeVar("K")


def quotas(image: MetadataImage, query: q.ListQuotas) -> Answer:
    """List the quotas, ordered by entity and key. Raises RefusedError (BAD_ARGUMENT) if `after` is not a key of this
    list.
    """
    wanted = set(quota_entity(query.entity))

    def is_wanted(key: QuotaKey) -> bool:
        return wanted <= set(key[0])

    return _list(image, image.quotas, query, "quota", quota_name, parse_quota_name, is_wanted)


def scram(image: MetadataImage, query: q.ListScramCredentials) -> Answer:
    """List the SCRAM credentials, ordered by user and mechanism. Raises RefusedError as `quotas`."""

    def key_text(key: tuple[str, int]) -> str:
        return f"{key[0]}:{key[1]}"

    def parse(text: str) -> tuple[str, int]:
        user, _, mechanism = text.rpartition(":")
        return user, int(mechanism)

    return _list(image, image.scram, query, "scram", key_text, parse, lambda key: query.user in (None, key[0]))


def acls(image: MetadataImage, query: q.ListAcls) -> Answer:
    """List the ACLs, ordered by id. Raises RefusedError as `quotas`."""

    def is_wanted(key: Uuid) -> bool:
        row = image.acls.get(key)
        return row is not None and query.filter.matches(row.record)

    return _list(image, image.acls, query, "acl", format_uuid, parse_uuid, is_wanted)


def tokens(image: MetadataImage, query: q.ListTokens, viewer: Viewer) -> Answer:
    """List the delegation tokens that the viewer may see, ordered by id."""

    def is_wanted(key: str) -> bool:
        row = image.tokens.get(key)
        return (
            row is not None
            and query.owner in (None, row.record.owner)
            and viewer.sees("token", describe.token(row.record))
        )

    return _list(image, image.tokens, query, "token", str, str, is_wanted)


def _list(
    image: MetadataImage,
    rows: Rows[K, RecordRow[Any]],
    query: Any,
    kind: str,
    key_text: Callable[[K], str],
    parse: Callable[[str], K],
    is_wanted: Callable[[K], bool],
) -> Answer:
    try:
        after = None if query.after is None else parse(query.after)
    except ValueError:
        raise errors.bad_argument(
            "after", f"after={query.after[:64]} is not a key of this list; use the next= of the page before"
        ) from None
    keys: Iterator[K] = keys_after(rows.sorted_keys(), after)
    found = ((key, row) for key in keys if is_wanted(key) and (row := rows.get(key)) is not None)
    return page(
        image,
        kind,
        found,
        query.limit,
        lambda pair: {
            **describe.describe_record(pair[1].record),
            **({"offset": pair[1].offset} if query.full else {}),
        },
        lambda pair: key_text(pair[0]),
    )
