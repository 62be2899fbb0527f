"""A cluster whose servers log in with Kerberos migrates to YAKt and back."""

import re
import shlex
from pathlib import Path

import pytest

from tests.kafka.lab.releases import NEWEST
from tests.kafka.real.company_migration import HOST, Company, run
from tests.support.login_servers import REALM, SECRET, running_kdc
from tests.support.sockets import free_ports

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"


class WithKerberos(Company):
    """The tools share a JVM without this realm, so the brokers check their passwords. The log has no credential."""

    def server_properties(self, role):
        login = (
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true "
            f'keyTab="{Path("kafka.keytab").absolute()}" principal="kafka/{HOST}@{REALM}";'
        )
        return {
            "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,CLIENTS:SASL_PLAINTEXT",
            "sasl.kerberos.service.name": "kafka",
            "sasl.kerberos.principal.to.local.rules": f"RULE:[2:$1@$0](kafka@{REALM})s/@.*/-server/,DEFAULT",
            "listener.name.controller.gssapi.sasl.jaas.config": login,
            "listener.name.clients.gssapi.sasl.jaas.config": login,
            "listener.name.clients.sasl.enabled.mechanisms": "GSSAPI,PLAIN",
            "listener.name.clients.plain.sasl.jaas.config": f"{PLAIN} user_tool=pw;",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:kafka-server;User:alice;User:tool",
        }

    def client_properties(self):
        login = f"{PLAIN} username=tool password=pw;"
        return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": login}

    async def prepare(self):
        told = await run(*self.printed(self.controllers[0], "yakt check-config"), status=5)
        await self.tool("configs", *shlex.split(re.search(r"nobody could save the backup.* FILE (.*)", told)[1]))
        self.monkeypatch.setenv("YAKT_PASSWORD", "PASSWORD")

    async def check(self, stage):
        if stage in ("yakt", "failover"):
            assert "principal=User:tool" in await run("yakt", "blame", f"topic/{stage}")


async def test_a_cluster_with_kerberos_migrates_and_goes_back(kafka_tools, tmp_path, monkeypatch):
    with running_kdc(tmp_path, *free_ports(1)) as kdc:
        # Java accepts this keytab, although its version is not the KDC's, and another host has the same key.
        kdc.add_with_password(f"kafka/{HOST}", SECRET, 3)
        kdc.write_keytab(tmp_path / "kafka.keytab", ("kafka/other", SECRET, 1), (f"kafka/{HOST}", SECRET, 1))
        company = WithKerberos(kafka_tools(NEWEST), tmp_path, monkeypatch)
        company.java_options = (f"-Djava.security.krb5.conf={kdc.configuration}",)
        monkeypatch.setenv("KAFKA_OPTS", *company.java_options)
        monkeypatch.setenv("KRB5_CONFIG", "/dev/null")
        monkeypatch.setenv("KRB5RCACHEDIR", str(tmp_path))
        await company.there_and_back()
