"""A cluster with one-way TLS migrates, although its brokers' certificates are only for servers."""

import socket
import ssl

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.kafka.real.company_migration import HOST, Company
from tests.support.company import new_root

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


class OneWayTls(Company):
    def __init__(self, tools, directory, monkeypatch):
        super().__init__(tools, directory, monkeypatch)
        self.root = new_root(directory)

    def server_properties(self, role):
        issued = self.root.issue_for_server(HOST) if role == "broker" else self.root.issue(HOST)
        issued.key.write_text(issued.key.read_text() + issued.pem.read_text())
        return {
            "listener.security.protocol.map": "CONTROLLER:SSL,CLIENTS:PLAINTEXT",
            "ssl.enabled.protocols": "TLSv1.3",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": issued.key,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.root.pem,
        }

    async def check(self, stage):
        if stage == "failover":
            return  # The first voter may be down.
        old = ssl.create_default_context(cafile=self.root.pem)
        old.verify_flags &= ~ssl.VERIFY_X509_STRICT
        old.maximum_version = ssl.TLSVersion.TLSv1_2
        with socket.create_connection((HOST, self.controllers[0].port)) as plain, pytest.raises(ssl.SSLError):
            old.wrap_socket(plain, server_hostname=HOST)


async def test_a_cluster_with_one_way_tls_migrates_and_goes_back(kafka_tools, tmp_path, monkeypatch):
    await OneWayTls(kafka_tools(NEWEST), tmp_path, monkeypatch).there_and_back()
