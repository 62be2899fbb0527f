"""Whether a server would begin to trust a CA whose certificates can pass for a super user's. Pure.

`yakt.ops.directory.trusted_cas` explains the danger. Only a CA that is new to a server is refused, so that runs without
anybody to give `--accept` go on renewing the certificates of a cluster that already trusts one.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from yakt.ops.apply.checks.harm import Harm, Slip
from yakt.ops.apply.goal import Server, Setup
from yakt.ops.apply.plan import Plan
from yakt.ops.directory import broker_files, pem, trusted_cas
from yakt.ops.directory.formats import digest
from yakt.ops.directory.logins import CA_FILE

SETTINGS = (CA_FILE,)
"""The name that `--accept` takes, whichever file has the CA."""


class _Trust(NamedTuple):
    """A CA that can vouch for a super user."""

    listener: str
    """Empty for the store that all listeners of the server use."""
    authority: str | None
    """The digest of the CA. None if the store is not among the server's files, or is no PEM file."""


def harms(plan: Plan) -> Iterator[Harm]:
    """One harm for each store that has a new CA."""
    if not plan.goal.own_authorities:  # The user has replaced the CA as a whole, and decides which names it signs.
        return
    for server in plan.switches:
        former_setups = filter(None, (plan.own_setup(server), plan.former_setup(server)))
        known = {trust for setup in former_setups for trust, _ in _trusts(server, setup)}
        for trust, store in _trusts(server, plan.resulting_setup(server)):
            if trust not in known and trust.authority not in plan.goal.own_authorities:
                yield _harm(server, trust, store)


def _trusts(server: Server, setup: Setup) -> Iterator[tuple[_Trust, Path]]:
    """Each CA that can vouch for a super user, with its store."""
    usual_store = server.role.config / CA_FILE
    stores = [("", usual_store)]
    if setup.config is not None and setup.config.tls is not None:
        stores.append(("", setup.config.tls.authorities))
    for listener, _ in trusted_cas.mistaking_listeners(setup.properties):
        store = Path(broker_files.of_listener(setup.properties, listener, "ssl.truststore.location"))
        if store != usual_store:
            stores.append((listener, store))

    for listener, store in stores:
        certificates = pem.certificates(setup.files.get(store, ""))
        for certificate in certificates:
            yield _Trust(listener, digest(certificate)), store
        if listener and not certificates:
            yield _Trust(listener, None), store


def _harm(server: Server, trust: _Trust, store: Path) -> Harm:
    danger = f"whoever gets a certificate for {' or '.join(trusted_cas.SUBJECTS)} from it can log in as a super user"
    if not trust.listener:
        remedy = f"Take that CA out, and give applications a listener of their own: {trusted_cas.RECIPE}"
        return Harm(server, f"{store.name} has another CA, and {danger}", Slip(remedy, SETTINGS))

    remedy = f"Give that listener a rule of its own: {trusted_cas.RECIPE}"
    if trust.authority is None:
        return Harm(server, f"if the store of the listener {trust.listener} has another CA, {danger}. {remedy}")
    return Harm(server, f"the listener {trust.listener} trusts another CA, and {danger}", Slip(remedy, SETTINGS))
