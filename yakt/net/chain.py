"""The chain from a certificate to its root CA, and the chain's validity period. Pure: the time is passed in."""

import ssl
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

SOON_S = 14 * 86400
"""A certificate is reported as expiring soon this many seconds before it expires."""


class Link(msgspec.Struct, frozen=True):
    """One certificate of a chain, and the file that has it. Times are in seconds since 1970."""

    subject: Any
    issuer: Any
    begins_at: float
    expires_at: float
    file: Path

    @classmethod
    def of(cls, certificate: Mapping[str, Any], file: Path) -> "Link":
        """Create a link from what `ssl.SSLSocket.getpeercert` or `ssl.SSLContext.get_ca_certs` returns."""
        begins_at, expires_at = period_of(certificate)
        return cls(certificate["subject"], certificate["issuer"], begins_at, expires_at, file)

    @property
    def is_root(self) -> bool:
        return bool(self.subject == self.issuer)


def period_of(certificate: Mapping[str, Any]) -> tuple[float, float]:
    """When a certificate begins and expires, in seconds since 1970."""
    return _seconds(certificate["notBefore"]), _seconds(certificate["notAfter"])


def chain_of(certificate: Link, sent: Sequence[Link], believed: Sequence[Link], now: float) -> tuple[Link, ...]:
    """The certificate, followed by the CA certificates that are needed to verify it.

    `sent` are the intermediate certificates that accompany it, which clients need if they trust only the root. Nodes
    prefer the trusted CAs in `believed`. If a CA certificate was renewed, the copy that is valid longest is used.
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
    """Whether every certificate of the chain is within its validity period."""
    return all(link.begins_at <= now < link.expires_at for link in chain)


def time_problem(chain: Sequence[Link], now: float) -> str | None:
    """A message with advice if a certificate in a node's chain is not valid now or expires soon; otherwise None."""
    last, first = max(chain, key=lambda link: link.begins_at), min(chain, key=lambda link: link.expires_at)
    if now < last.begins_at:
        begin = format_time(last.begins_at)
        return f"{_name(last, chain)} is not valid before {begin}: check the clocks, or replace {last.file}"
    left_s, end = first.expires_at - now, format_time(first.expires_at)
    if left_s > SOON_S:
        return None
    when = f"has expired at {end}" if left_s <= 0 else f"expires at {end}, in {_duration(left_s)}"
    option = "--renew" if first is chain[0] else "--rotate-ca trust"
    return (
        f"{_name(first, chain)} {when}: replace {first.file} (for a cluster from init: yakt init DIR {option}); a node "
        "loads new files by itself, but a broker must be restarted to use its own"
    )


def format_time(seconds: float) -> str:
    """Format a Unix time like `2030-01-31 12:00 UTC`."""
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
    kind = "root CA" if link.is_root else "intermediate CA"
    return f"the {kind} of this node's certificate" + (f' ("{names[-1]}")' if names else "")


def _duration(seconds: float) -> str:
    for size, unit in ((86400, "days"), (3600, "hours"), (60, "minutes")):
        if seconds >= 2 * size:
            return f"{seconds // size:.0f} {unit}"
    return "less than 2 minutes"
