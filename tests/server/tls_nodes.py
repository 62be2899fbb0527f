"""Configures real nodes with TLS, and reads their metrics."""

import http.client
import ssl
from pathlib import Path

import attrs

from yakt.config.settings import Config, TlsConfig, TlsUse

HANGS_S = 120
HOST = "127.0.0.1"


def with_tls(config: Config, certs: Path, *, peer: TlsUse = True, clients: bool = True) -> Config:
    name = f"node{config.node.id}"
    return attrs.evolve(
        config,
        tls=TlsConfig(certs / f"{name}.pem", certs / f"{name}.key", certs / "ca.pem"),
        peer=attrs.evolve(config.peer, tls=peer),
        line=attrs.evolve(config.line, tls=clients),
        http=config.http and attrs.evolve(config.http, tls=clients),
        kafka=config.kafka and attrs.evolve(config.kafka, tls=clients),
    )


def metrics(config: Config, context: ssl.SSLContext) -> str:
    assert config.http is not None
    connection = http.client.HTTPSConnection(HOST, config.http.listen.port, context=context, timeout=HANGS_S)
    try:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()
    finally:
        connection.close()
