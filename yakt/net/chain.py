"""The chain from a certificate up to its root, and when all of it is valid. Pure: the time is passed in."""

import ssl
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

SOON_S = 14 * 86400
"""So long before its end, a certificate counts as soon expiring."""


class Link(msgspec.Struct, frozen=True):
    """One certificate of a chain, and the file that has it. Times are in seconds since 1970."""

    subject: Any
    issuer: Any
    begins_at: float
    expires_at: float
    file: Path

    @classmethod
    def of(cls, certificate: Mapping[str, Any], file: Path) -> "Link":
        """From what `ssl.SSLSocket.getpeercert` or `ssl.SSLContext.get_ca_certs` returns."""
        begins_at, expires_at = _seconds(certificate["notBefore"]), _seconds(certificate["notAfter"])
        return cls(certificate["subject"], certificate["issuer"], begins_at, expires_at, file)

    @property
    def is_root(self) -> bool:
        return bool(self.subject == self.issuer)


def chain_of(certificate: Link, sent: Sequence[Link], believed: Sequence[Link], now: float) -> tuple[Link, ...]:
    """The certificate, and all authorities above it that somebody needs to verify it.

    `sent` are those that come with the certificate, on which clients rely that know only the root. Nodes prefer those
    in `believed`. Of an authority that was renewed, the copy counts that lasts longest.
    """

    def best(links: Iterable[Link], subject: object) -> list[Link]:
        named = [link for link in links if link.subject == subject]
        return sorted(named, key=lambda link: (link.begins_at <= now, link.expires_at))[-1:]

    chain = [certificate]
    while all(link.subject != chain[-1].issuer for link in chain):
        issuer = chain[-1].issuer
        found = best(believed, issuer)
        if not any(link.is_root for link in found):
            found += best(sent, issuer)
        if not found:
            break
        chain += found
    return tuple(chain)


def is_valid(chain: Sequence[Link], now: float) -> bool:
    """Whether no part of the chain has expired, and none is still to begin."""
    return all(link.begins_at <= now < link.expires_at for link in chain)


def time_problem(chain: Sequence[Link], now: float) -> str | None:
    """That a part of a node's chain is not valid now, or expires soon, and what to do; None while there is time."""
    last, first = max(chain, key=lambda link: link.begins_at), min(chain, key=lambda link: link.expires_at)
    if now < last.begins_at:
        begin = format_time(last.begins_at)
        return f"{_name(last, chain)} is not valid before {begin}: check the clocks, or replace {last.file}"
    left_s, end = first.expires_at - now, format_time(first.expires_at)
    if left_s > SOON_S:
        return None
    when = f"has expired at {end}" if left_s <= 0 else f"expires at {end}, in {_duration(left_s)}"
    return f"{_name(first, chain)} {when}: replace {first.file}; no restart is needed"


def format_time(seconds: float) -> str:
    """`2030-01-31 12:00 UTC`."""
    return time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(seconds))


def _seconds(text: str) -> float:
    try:
        return float(ssl.cert_time_to_seconds(text))
    except ValueError:  # a year before 1000
        return 0.0


def _name(link: Link, chain: Sequence[Link]) -> str:
    if link is chain[0]:
        return "the certificate of this node"
    names = [value for part in link.subject for kind, value in part if kind == "commonName"]
    kind = "authority" if link.is_root else "intermediate authority"
    return f"the {kind} of this node's certificate" + (f' ("{names[-1]}")' if names else "")


def _duration(seconds: float) -> str:
    for size, unit in ((86400, "days"), (3600, "hours"), (60, "minutes")):
        if seconds >= 2 * size:
            return f"{seconds // size:.0f} {unit}"
    return "less than 2 minutes"
