"""Decides who may do what. Every listener asks here: for lines, HTTP requests, Kafka's requests and forwarded ones.

`is_allowed` is the decision itself: super users may do everything, and others what the ACLs in the image permit, where
a denial is stronger than a permission. `AccessRules` applies it to requests and to the rows of their answers, with the
permissions that `yakt.metadata.permissions` declares.
"""

from collections.abc import Callable, Collection

import msgspec

from yakt.errors import RefusedError
from yakt.image.image import MetadataImage
from yakt.image.lookups import scram_credentials
from yakt.image.state import State
from yakt.metadata.acls import CLUSTER_NAME, CLUSTER_TYPE, OPERATIONS, RESOURCE_TYPES, TOPIC_TYPE, host_of
from yakt.metadata.answers import Answer, Pairs, Result
from yakt.metadata.permissions import PERMISSIONS, ROW_NEEDS, Need, on_topic
from yakt.metadata.properties import CHANGING
from yakt.metadata.request import THIS_NODE, Origin, Request

_ON_ALL_TOPICS = (OPERATIONS["CREATE"], OPERATIONS["DELETE"])
"""Operations that are allowed on every topic if they are allowed on the cluster."""
_DESCRIBE = OPERATIONS["DESCRIBE"]
_AUTHORIZATION_FAILED = {"topic": 29, "group": 30, "cluster": 31, "transactional-id": 53, "delegation-token": 65}
"""Kafka's error numbers, by the type of the resource."""

LOGGED_OUT = "the password of this user has changed, or the user was deleted"
"""Why a login has ended."""


def is_allowed(image: MetadataImage, super_users: Collection[str], principal: str, host: str, need: Need) -> bool:
    """Whether this principal at this host may do this, by the rules of Kafka's StandardAuthorizer."""
    if principal in super_users:
        return True
    rights = image.acl_table.rights(principal, host)
    return rights.allow(need.operation, need.resource_type, need.resource_name) or (
        need.resource_type == TOPIC_TYPE
        and need.operation in _ON_ALL_TOPICS
        and rights.allow(need.operation, CLUSTER_TYPE, CLUSTER_NAME)
    )


def unauthenticated(message: str = "this cluster serves known users only") -> RefusedError:
    """The refusal of a client that has not said who it is, or could not prove it."""
    return RefusedError("UNAUTHENTICATED", message, hint="AUTH USER password=PASSWORD")


def login_of(state: State, user: str) -> bytes:
    """Stands for the credentials that a user has: see `Origin.login`. It changes whenever they do."""
    return b"".join([credential.stored_key[:8] for credential in scram_credentials(state, user)])


def login_refusal(state: State, origin: Origin) -> RefusedError | None:
    """The refusal of a sender who has not logged in, or whose login has ended."""
    if not origin.principal:
        return unauthenticated()
    if origin.login and origin.login != login_of(state, origin.principal.removeprefix("User:")):
        return unauthenticated(LOGGED_OUT)
    return None


class AccessRules(msgspec.Struct, frozen=True):
    """Who may do what at a node that serves known users only. `super_users` are principals, such as `User:admin`."""

    super_users: frozenset[str]

    def may(self, image: MetadataImage, origin: Origin, need: Need) -> bool:
        """Whether the sender of a request may do this."""
        principal = origin.principal
        if principal == THIS_NODE.principal:
            return True
        return bool(principal) and is_allowed(image, self.super_users, principal, host_of(origin.address), need)

    def refusal(self, image: MetadataImage, request: Request, decided: State | None = None) -> RefusedError | None:
        """Why the request must not be carried out; None if it may be. `decided` has newer credentials than `image`."""
        if (refusal := login_refusal(image if decided is None else decided, request.origin)) is not None:
            return refusal
        if request.origin.principal in self.super_users:
            return None
        for need in PERMISSIONS[type(request.command)].needs(request.command):
            if not self.may(image, request.origin, need):
                return _forbidden(request.origin, need)
        return None

    def topics_seen_by(self, image: MetadataImage, origin: Origin) -> Callable[[str], bool]:
        """Which topics the sender of a request may see. Do not keep what is returned."""
        if origin.principal == THIS_NODE.principal or origin.principal in self.super_users:
            return lambda _topic: True
        rights = image.acl_table.rights(origin.principal, host_of(origin.address))
        return lambda topic: rights.allow(_DESCRIBE, TOPIC_TYPE, topic)

    def may_see(self, image: MetadataImage, origin: Origin, kind: str, pairs: Pairs) -> bool:
        """Whether somebody may see this row or event."""
        find = ROW_NEEDS.get(kind)
        need = None if find is None else find(pairs)
        if need is None:
            return find is not None or origin.principal in self.super_users
        return self.may(image, origin, need)

    def shown(self, image: MetadataImage, request: Request, result: Result) -> Result:
        """The part of a result that the sender of the request may see."""
        origin = request.origin
        if type(request.command) not in CHANGING and (refusal := self.refusal(image, request)) is not None:
            return refusal  # the login or the permission has ended since, or this node has only now learnt of that
        if origin.principal == THIS_NODE.principal or origin.principal in self.super_users:
            return result
        if isinstance(result, RefusedError):
            if "near" in result.details and result.code in ("UNKNOWN_TOPIC", "INVALID_TOPIC"):
                self._hide_names(image, origin, result)
            return result
        if not result.rows or not PERMISSIONS[type(request.command)].has_own_rows:
            return result
        rows = [row for row in result.rows if self.may_see(image, origin, row.kind, row.pairs)]
        pairs = {**result.pairs, "count": len(rows)} if "count" in result.pairs else result.pairs
        return Answer(pairs, rows)

    def _hide_names(self, image: MetadataImage, origin: Origin, refusal: RefusedError) -> None:
        """Name no topic that the client may not know of."""
        near = refusal.details["near"]
        assert isinstance(near, list)
        known = [name for name in near if self.may(image, origin, on_topic("DESCRIBE", str(name)))]
        if refusal.code == "INVALID_TOPIC" and not known:  # a new name that collides with this one
            refusal.message = refusal.message.replace(f"existing topic: {near[0]}.", "an existing topic.")
        details = {key: value for key, value in refusal.details.items() if key != "near"}
        refusal.details = {**details, "near": known} if known else details


def _forbidden(origin: Origin, need: Need) -> RefusedError:
    kind = next(word for word, number in RESOURCE_TYPES.items() if number == need.resource_type)
    operation = str(need).partition(" ")[0]
    return RefusedError(
        "FORBIDDEN",
        f"{origin.principal} has no permission to {operation} {need.resource}",
        kafka=_AUTHORIZATION_FAILED.get(kind, 31),
        hint=f"ACL ADD {need.resource} principal={origin.principal} operation={operation}",
        details={"principal": origin.principal, "operation": operation, "resource": need.resource},
    )
