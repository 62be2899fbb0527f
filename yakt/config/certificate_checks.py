"""Finds reasons why other nodes or clients would reject a certificate that loads correctly. None prevents a start."""

import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from yakt.config.settings import Config, TlsConfig
from yakt.ids import NodeId
from yakt.net.certificates import name_problem, names_of
from yakt.net.chain import time_problem
from yakt.net.node_certificate import Files, NodeCertificate
from yakt.net.pem_files import CredentialsError, Part, skipped_certificates


def peers_problem(config: Config, certificate: NodeCertificate, logged: Mapping[NodeId, str]) -> str | None:
    """Why the other nodes would reject this certificate as this node's; None if they would accept it, or if there are
    no other nodes.

    `logged` has the hosts of the voters that the log names.
    """
    me = config.node.id
    if not {*logged, *(voter.id for voter in config.cluster.voters)} - {me}:
        return None
    hosts = _hosts(config, me, logged) or {config.peer.advertised.host}
    problem = name_problem(certificate.fields, config.cluster.id, me, hosts, certificate.dns_names)
    return None if problem is None else f"the other nodes refuse the certificate of this node: it {problem}"


def clients_problems(config: Config, certificate: NodeCertificate) -> dict[str, str]:
    """Return a warning for each advertised host at which clients would reject the certificate."""
    listeners: dict[str, list[str]] = {}
    for name, listener in config.listeners.items():
        if name != "peer" and listener.tls:
            listeners.setdefault(listener.advertised.host, []).append(f"[{name}]")
    said = ", ".join(names_of(certificate.fields, "DNS", "IP Address")) or "no host"
    return {
        host: (
            f"clients that connect to {host} will reject the certificate of this node, which is for {said}: add "
            f"that host to the certificate, or set `advertised` in {', '.join(tables)} to a host that the "
            "certificate names"
        )
        for host, tables in listeners.items()
        if not certificate.is_accepted_at(host)
    }


def skipped_warnings(config: Config) -> dict[Part, str]:
    """A warning for each file with certificates that the node ignores. Loading those would widen its trust."""
    if config.tls is None:
        return {}
    files: dict[Part, Path] = {"certificate": config.tls.certificate, "authorities": config.tls.authorities}
    return {part: warning for part, path in files.items() if (warning := skipped_certificates(path))}


def certificate_warnings(configs: Mapping[Path, Config]) -> Iterator[str]:
    """For `yakt check-config`: a line for each thing that clients, or nodes with these files, would refuse."""
    read: dict[Path, NodeCertificate] = {}
    for path, config in configs.items():
        if config.tls is not None:
            try:
                read[path] = files_of(config.tls).read()
            except CredentialsError as exc:
                yield f"{path}: {exc} @ $.tls.{exc.part}"
    for path, certificate in read.items():
        config = configs[path]
        yield from (f"{path}: {warning} @ $.tls.{part}" for part, warning in skipped_warnings(config).items())
        by_peers = peers_problem(config, certificate, {})
        found = [time_problem(certificate.chain, time.time()), by_peers or _joining(config, certificate)]
        found += clients_problems(config, certificate).values()
        for other, theirs in read.items():
            if other != path and by_peers is None and (why := _refusal(config, certificate, configs[other], theirs)):
                found.append(f"the node of {other} refuses this node: {why}")
        yield from (f"{path}: {problem} @ $.tls.certificate" for problem in found if problem is not None)


def files_of(tls: TlsConfig) -> Files:
    return Files(tls.certificate, tls.key, tls.authorities)


def _refusal(config: Config, certificate: NodeCertificate, other: Config, theirs: NodeCertificate) -> str | None:
    me = config.node.id
    hosts = _hosts(other, me, {}) or {config.peer.advertised.host}
    problem = name_problem(certificate.fields, config.cluster.id, me, hosts, theirs.dns_names)
    return certificate.refusal_by(theirs) or (problem and f"its certificate {problem}")


def _joining(config: Config, certificate: NodeCertificate) -> str | None:
    """Explain how to add a node that the others know neither by its id nor by its host."""
    me = config.node.id
    if _hosts(config, me, {}) or name_problem(certificate.fields, config.cluster.id, me, ()) is None:
        return None
    return (
        f"node {me} is not in `voters`, and its certificate names only its host: unless it is already a "
        f"voter, the others refuse it until you type QUORUM ADD id={me} address={config.peer.advertised}"
    )


def _hosts(config: Config, node: NodeId, logged: Mapping[NodeId, str]) -> set[str]:
    """The hosts by which a node with this configuration knows `node`."""
    configured = {voter.address.host for voter in config.cluster.voters if voter.id == node}
    return configured | ({logged[node]} if logged.get(node) else set())
