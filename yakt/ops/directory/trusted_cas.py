"""Warns where a certificate from another CA would be taken for a broker's or the administrator's. Pure.

Servers tell their clients apart by the subject of the certificate, and never by its CA. A company's CA signs names such
as CN=admin or CN=broker1 for any machine that is called so.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import product
from pathlib import Path

from yakt.net.principal_rules import mapped_name
from yakt.ops.directory import broker_files, logins, pem
from yakt.ops.directory.installation import BROKER, NODE, Role
from yakt.ops.directory.layout import Layout, Server
from yakt.ops.directory.logins import CA_FILE
from yakt.ops.directory.own_files import source_of
from yakt.ops.directory.paths import ADMIN_DIRECTORY, Files
from yakt.ops.directory.server_files import node_configs

SUBJECTS = (f"CN={logins.ADMIN}", "CN=broker1")
RECIPE = "docs/applications.md#a-listener-for-applications"


def warnings(layout: Layout, files: Files) -> Iterator[str]:
    """One warning for the cluster's own trust stores, and one for each kind of listener that has another."""
    own = own_authorities(layout, files)
    if not own:  # The user has replaced the CA as a whole, and decides which names it signs.
        return

    places = dict.fromkeys([ADMIN_DIRECTORY, *(server.host for server in (*layout.nodes, *layout.brokers))])
    stores = [Path(place, CA_FILE) for place in places]
    stores += _other_stores_of_nodes(layout, files)
    if mixed := [str(path) for path in stores if set(pem.certificates(files.get(path, ""))) - own]:
        yield (
            f"Another CA is trusted in {_some(mixed)}. Whoever gets a certificate for {' or '.join(SUBJECTS)} from it "
            f"can log in as the administrator or as a broker. Take it out, and give applications a listener of their "
            f"own: {RECIPE}"
        )

    hosts_of: defaultdict[str, list[str]] = defaultdict(list)
    for broker in layout.brokers:
        for problem in _of_listeners(layout, broker, files, own):
            hosts_of[problem].append(broker.host)
    for problem, hosts in hosts_of.items():
        yield f"On {_some(hosts)}, {problem}. Give that listener a rule of its own: {RECIPE}"


def own_authorities(layout: Layout, files: Files) -> set[str]:
    """The CA that signs, and during a rotation the other one. A further CA of YAKt's is that of another cluster."""
    listed = pem.certificates(files.get(Path(ADMIN_DIRECTORY, CA_FILE), ""))
    own = [authority for authority in listed if not pem.is_foreign(authority)][:1]
    if layout.rotation in ("trust", "issue"):
        for name in (logins.NEW_CA, logins.OLD_CA):
            own += pem.certificates(files.get(Path(ADMIN_DIRECTORY, name), ""))
    return set(own)


def _other_stores_of_nodes(layout: Layout, files: Files) -> Iterator[Path]:
    """Only a file that does not name the usual store is parsed."""
    for node in layout.nodes:
        settings = Path(node.host, NODE.settings.name)
        if f'"{layout.place(node.host, NODE.config) / CA_FILE}"' in files.get(settings, ""):
            continue
        config = node_configs({settings: files.get(settings, "")}).get(settings)
        if config is not None and config.tls is not None:
            source = _source(layout, NODE, node, str(config.tls.authorities))
            if source is not None and source.name != CA_FILE:
                yield source


def _of_listeners(layout: Layout, broker: Server, files: Files, own: set[str]) -> Iterator[str]:
    properties = broker_files.properties_of(broker, files)
    for listener, subject in mistaking_listeners(properties):
        store = broker_files.of_listener(properties, listener, "ssl.truststore.location")
        source = _source(layout, BROKER, broker, store)
        if source == Path(broker.host, CA_FILE):
            continue
        trusted = pem.certificates(files.get(source, "")) if source else []
        if trusted and own.issuperset(trusted):
            continue

        which = "another CA" if trusted else "a store that may have another CA"
        yield f"the listener {listener} trusts {which}, and would take its {subject} for that of this cluster"


def mistaking_listeners(properties: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Each listener of a broker at which a certificate can log in as a super user or a broker, with such a subject."""
    for listener in broker_files.listener_names(properties):
        client_auth = broker_files.of_listener(properties, listener, "ssl.client.auth").lower()
        logs_in_by_certificate = broker_files.protocol_of(properties, listener) == "SSL" and client_auth not in (
            "",
            "none",
        )
        if logs_in_by_certificate and (subject := _mistaken_subject(properties, listener)) is not None:
            yield listener, subject


def _mistaken_subject(properties: Mapping[str, str], listener: str) -> str | None:
    """A subject that this listener maps to a super user, or to the same principal as the brokers' own listener does."""
    super_users = {user.strip() for user in properties.get("super.users", "").split(";")}
    listeners = (listener, broker_files.inter_broker_listener(properties))
    rules = [
        broker_files.of_listener(properties, name, "ssl.principal.mapping.rules") or "DEFAULT" for name in listeners
    ]
    # A rule may cut off what a company's CA puts after the name.
    for subject, rest in product(SUBJECTS, ("", ",O=x", ",OU=x,O=x", ",OU=x,O=x,L=x,ST=x,C=x")):
        try:
            name = mapped_name(rules[0], subject + rest)
            own_name = mapped_name(rules[1], subject)
        except ValueError:  # Kafka may understand a rule that we do not.
            return None
        if name and (name == own_name or f"User:{name}" in super_users):
            return subject
    return None


def _source(layout: Layout, role: Role, server: Server, path: str) -> Path | None:
    """Where the directory would have a file that the server's settings name."""
    place = layout.place(server.host, role.config)
    if not Path(path).is_relative_to(place):
        return None
    return source_of(role, server.host, role.config / Path(path).relative_to(place))


def _some(names: list[str]) -> str:
    return ", ".join(names[:10]) + (f" and {len(names) - 10} more" if len(names) > 10 else "")
