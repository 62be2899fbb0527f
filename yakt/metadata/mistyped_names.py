"""Recognizes names that probably match nobody, and says what was meant. Pure.

The names in ACLs, quotas and SCRAM credentials are compared exactly, and need not exist. So a name with the carriage
return of a list from Windows is stored, and then applies to nobody. Kafka accepts such names, and a few may be meant.
So they are only reported, unless they would leave access in place (`yakt.controller.acl_guards`).
"""

import ipaddress
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from yakt.metadata import acls
from yakt.metadata.printable import as_word

SHOWN_MAX = 200
"""How many characters of a name a message repeats."""

_INVISIBLE = re.compile("[\x00\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]")
_QUOTE_PAIRS = ('""', "''", "``", "“”", "„“", "””", "‘’", "‚‘", "«»")
_VARIABLE = re.compile(r"\$\{[^${}]*\}|\$\([^$()]*\)|(?<!\w)\$[A-Z_]+\b|\{\{[^{}]*\}\}")
_BETWEEN_PRINCIPALS = re.compile(r"(?<![,;\s\\])[,;\s]+(?=[Uu]ser:)")
_BETWEEN_ITEMS = re.compile(r"[,;\s]+")

# Nearly all names have one of these forms, for which one match is the whole cost.
_PLAIN_NAME = re.compile(r"\*|[A-Za-z0-9._-]+")
_PLAIN_PRINCIPAL = re.compile(r"User:(?:\*|[\w.@-]+|[A-Z]+=[\w.@-]+(?:,[A-Z]+=[\w.@-]+)*)")
_ADDRESS = re.compile(r"\*|(?:[0-9]+(?:\.[0-9]+){3}|\[?(?:[0-9a-fA-F]*:){2}[0-9a-fA-F:.]*(?:%[\w.-]+)?\]?)(?:/\d+)?")


class Mistake(NamedTuple):
    """What is wrong with one name. `part` is a field of `Acl`, the type of a quota's entity, or `user`."""

    part: str
    given: str
    problem: str
    """The rest of a sentence that starts with the name."""
    meant: Sequence[str] = ()
    """The names that were probably meant; empty if only the user can know them."""
    pattern: int | None = None
    """The pattern type that the meant resource name needs, if it is another one."""

    @property
    def sentence(self) -> str:
        """The mistake and its correction, for the user."""
        return f"The {self.part.replace('_', ' ')} {shown_name(self.given)} {self.problem}."


def acl_mistakes(acl: acls.Acl) -> list[Mistake]:
    """The mistakes in the principal, the resource name and the host of an ACL."""
    found = (_of_principal("principal", acl.principal), _of_resource(acl, acl.resource_name), _of_host(acl.host))
    return [mistake for mistake in found if mistake is not None]


def filter_mistakes(wanted: acls.AclFilter) -> list[Mistake]:
    """The mistakes in those names that a filter of ACLs has."""
    found = []
    if wanted.principal is not None:
        has_type = ":" in wanted.principal
        with_type = _of_name("principal", wanted.principal, f"User:{wanted.principal}")
        found.append(_of_principal("principal", wanted.principal) if has_type else with_type)
    if wanted.resource_name is not None:
        found.append(_of_resource(wanted, wanted.resource_name))
    if wanted.host is not None:
        # A filter finds an address in any spelling. ACL ADD stores an IPv6 address without its port and its zone.
        host = acls.comparable_host(wanted.host)
        is_ipv6 = host.count(":") > 1 and "/" not in host
        with_more = _of_name("host", host, acls.host_of(host)) if is_ipv6 else None
        found.append(with_more or _of_host(host))
    return [mistake for mistake in found if mistake is not None]


def quota_mistakes(entity: Sequence[tuple[str, str | None]]) -> Iterator[Mistake]:
    """The mistakes in the entity of a quota. An invalid IP address is refused, and so is not judged here."""
    for kind, name in entity:
        if not name or kind == "ip" or (name != acls.WILDCARD and _PLAIN_NAME.fullmatch(name)):
            continue
        meant = _without_type(name) if kind == "user" else _trimmed(name)
        if meant.endswith("*"):
            yield Mistake(kind, name, f"is no pattern: give each name its own quota, or set the default with {kind}=")
        elif mistake := _of_name(
            kind, name, _unless_lower_case(_as_java_writes(meant), meant) if kind == "user" else meant
        ):
            yield mistake


def scram_mistake(user: str) -> Mistake | None:
    """The mistake in the name of a SCRAM user."""
    return _of_name("user", user, _without_type(user))


def meant_principal(principal: str) -> str:
    """The principal as Kafka would write it."""
    kind, _, name = _trimmed(principal).partition(":")
    kind = _trimmed(kind)
    return f"{'User' if kind.lower() == 'user' else kind}:{_as_java_writes(_without_type(name))}"


def _trimmed(name: str) -> str:
    """The name without invisible characters, and without the white space and the quotes around it."""
    visible = _INVISIBLE.sub("", name)
    trimmed = visible.strip()
    if trimmed.endswith("\\") and visible.lstrip().startswith(f"{trimmed} "):
        return f"{trimmed} "  # A distinguished name escapes its last space.
    is_quoted = len(trimmed) > 1 and trimmed[0] + trimmed[-1] in _QUOTE_PAIRS
    return trimmed[1:-1].strip() if is_quoted else trimmed


def _without_type(user: str) -> str:
    """Only a principal starts with `User:`, and only once."""
    return _trimmed(_trimmed(user).removeprefix("User:"))


def _as_java_writes(name: str) -> str:
    """A distinguished name in the form of RFC 2253. Any other name stays as it is."""
    if "=" not in name:
        return name
    if name.startswith("/"):
        name = ",".join(reversed(name[1:].split("/")))  # as OpenSSL's -subj has it
    name = re.sub(r'(?<!\\)= ?"([^"\\]*)"', lambda quoted: "=" + quoted[1].replace(",", "\\,"), name)
    name = re.sub(r"(?<![\\\s])\s*([,=])\s*", r"\1", name)
    return re.sub(r"(?:^|(?<=,))(?:cn|ou?|l|st|c|dc|uid)(?==)", lambda found: found[0].upper(), name)


def _unless_lower_case(meant: str, given: str) -> str:
    """A broker's mapping rule that ends in /L makes a whole distinguished name lower case, so that is no mistake."""
    name = meant.removeprefix("User:")
    return given if given == meant.removesuffix(name) + name.lower() else meant


def _of_name(part: str, given: str, meant: str) -> Mistake | None:
    if variable := _VARIABLE.search(given):
        return Mistake(part, given, f"is used as it is written: replace {shown_name(variable[0])} by its value")
    if not meant:
        return Mistake(part, given, "is blank: write the name")
    if meant != given:
        return Mistake(part, given, f"must match exactly, so you may mean {shown_name(meant)}", [meant])
    return None


def _of_list(part: str, given: str, names: Sequence[str]) -> Mistake:
    return Mistake(
        part, given, f"is one name, not a list: send one command for each, such as {shown_name(names[0])}", names
    )


def _of_principal(part: str, principal: str) -> Mistake | None:
    if _PLAIN_PRINCIPAL.fullmatch(principal):
        return None
    if len(listed := _BETWEEN_PRINCIPALS.split(_trimmed(principal))) > 1:
        return _of_list(part, principal, [meant_principal(one) for one in listed])

    meant = _unless_lower_case(meant_principal(principal), principal)
    name = meant.partition(":")[2]
    if not name:
        return Mistake(part, principal, "has no name after its type: write one, as in User:alice")
    if name.endswith("*") and name != acls.WILDCARD:
        return Mistake(part, principal, "is no pattern, as only User:* is a wildcard: send one command for each user")
    return _of_name(part, principal, meant)


def _of_resource(acl: acls.Acl | acls.AclFilter, given: str) -> Mistake | None:
    part = "resource_name"
    if _PLAIN_NAME.fullmatch(given) and (given != acls.WILDCARD or acl.pattern == acls.LITERAL):
        return None

    meant = _trimmed(given)
    if meant == acls.WILDCARD and acl.pattern == acls.PREFIXED:
        return Mistake(part, given, "is no wildcard in a prefix: use pattern=LITERAL", [meant], acls.LITERAL)
    if acl.resource_type == acls.RESOURCE_TYPES["user"] and ":" in meant and not meant.endswith((":", "*")):
        return _of_principal(part, given)  # This resource is the owner of delegation tokens.

    # The names of groups and of other resources may have commas and spaces, but those of topics may not.
    is_topic = acl.resource_type == acls.TOPIC_TYPE
    listed = [_trimmed(one) for one in _BETWEEN_ITEMS.split(meant) if one] if is_topic else []
    if len(listed) > 1 and all(_PLAIN_NAME.fullmatch(one) and "*" not in one for one in listed):
        return _of_list(part, given, listed)
    prefix = meant.rstrip("*")
    if prefix not in ("", meant) and "*" not in prefix and (not is_topic or _PLAIN_NAME.fullmatch(prefix)):
        problem = (
            f"is no pattern, as only a lone * is a wildcard: you may mean {shown_name(prefix)} with pattern=PREFIXED"
        )
        return Mistake(part, given, problem, [prefix], acls.PREFIXED)
    if is_topic and not _PLAIN_NAME.fullmatch(meant) and not _VARIABLE.search(meant):
        return Mistake(part, given, "matches no topic: use only ASCII letters, digits, '.', '_' and '-'")
    return _of_name(part, given, meant)


def _of_host(host: str) -> Mistake | None:
    if ":" not in host and _is_address(host):
        return None
    listed = [_as_java_writes_host(one) for one in _BETWEEN_ITEMS.split(_trimmed(host)) if one]
    if not listed or not all(map(_is_address, listed)):
        return Mistake("host", host, "matches no client: write an IP address without a port, or *")
    return _of_list("host", host, listed) if len(listed) > 1 else _of_name("host", host, listed[0])


def _is_address(host: str) -> bool:
    """Whether a client can have this host. `10.0.0.256` and `010.0.0.1` only look like addresses."""
    if not _ADDRESS.fullmatch(host):
        return False
    if host == acls.WILDCARD or "/" in host:  # `check_new_host` refuses an invalid range.
        return True
    try:
        ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return False
    return True


def _as_java_writes_host(host: str) -> str:
    is_plain_ipv6 = host.count(":") > 1 and "/" not in host and "%" not in host
    return acls.host_of(host) if is_plain_ipv6 else host


def shown_name(name: str) -> str:
    """A name for a message. It is always in quotes, so that a full stop after it is not taken for a part of it."""
    word = as_word(name if len(name) <= SHOWN_MAX else f"{name[: SHOWN_MAX // 2]}…{name[-SHOWN_MAX // 2 :]}")
    return word if word.startswith('"') else f'"{word}"'
