"""At each port of a real node, a certificate logs in under the name that it has."""

import ssl
from contextlib import suppress

import attrs
import pytest
import trio

from tests.kafka.harness import Client
from tests.kafka.live_quorum import registration
from tests.ops.backup.commands import start
from tests.support.subjects import BMP, TELETEX, UTF8, named, reissued, subject
from yakt.config.remarks import notation_warnings
from yakt.kafka import apis
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.secure import secured

pytestmark = [pytest.mark.processes, pytest.mark.slow]
CLUSTER_AUTHORIZATION_FAILED = 31
UNREADABLE = subject([("CN", b"\x2c\x80\x0c\6broker\0\0")])
"""OpenSSL reads this string without a length as `broker`."""


@attrs.define
class Ports:
    config: object
    certs: object

    async def connect(self, listener, name):
        (self.certs / "odd.pem").write_text(reissued(self.certs / "admin.pem", self.certs / "ca.key", name))
        context = ssl.create_default_context(cafile=self.certs / "ca.pem")
        context.load_cert_chain(self.certs / "odd.pem", self.certs / "admin.key")
        address = listener.listen
        return await trio.open_ssl_over_tcp_stream(address.host, address.port, ssl_context=context)

    async def send(self, listener, name, text):
        async with await self.connect(listener, name) as stream:
            await stream.send_all(text.encode())
            return (await stream.receive_some()).decode()

    async def admit(self, name):
        """Whether the line port, the HTTP port and the Kafka port let this subject use the cluster."""
        line = await self.send(self.config.line, name, "ACL LIST timeout=60000\n")
        http = await self.send(self.config.http, name, "GET /metrics HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        return {not line.startswith("ERR"), http.startswith("HTTP/1.1 200"), await self.admit_broker(name)}

    async def admit_broker(self, name):
        error_code = CLUSTER_AUTHORIZATION_FAILED
        with suppress(EOFError, trio.BrokenResourceError):
            async with await self.connect(self.config.kafka, name) as stream:
                error_code = (await Client(stream).ask(apis.BROKER_REGISTRATION, 4, registration(11))).error_code
        return error_code != CLUSTER_AUTHORIZATION_FAILED

    async def allow(self, principal):
        line = f'ACL ADD cluster/ principal="{principal}" operation=ALL timeout=60000\n'
        assert "ERR" not in await self.send(self.config.line, named(UTF8, "broker"), line)


async def test_no_certificate_logs_in_as_somebody_else_and_old_names_get_a_warning(tmp_path):
    [config] = secured(dev_configs(tmp_path, nodes=1, base_port=0), tmp_path / "certs")
    config = attrs.evolve(
        config,
        tls=attrs.evolve(config.tls, principal="subject"),
        access=attrs.evolve(config.access, super_users=("User:CN=broker", "User:CN=svc_kafka")),
        kafka=attrs.evolve(config.kafka, has_sasl=False, client_certificates="required"),
    )
    ports = Ports(config, tmp_path / "certs")
    async with open_cluster([config], tmp_path, print) as cluster:
        await start(cluster, 1)
        assert await ports.admit(named(BMP, "svc_kafka")) == {True}
        assert await ports.admit(named(BMP, "扲潫敲")) == {False}
        assert await ports.admit(UNREADABLE) == {False}

        await ports.allow("User:CN=M\ufffdller")
        assert await ports.admit(named(TELETEX, "Müller")) == {False}
        await ports.allow("User:CN=Müller")  # as the warning advises
        assert await ports.admit(named(TELETEX, "Müller")) == {True}
        assert await ports.admit(named(TELETEX, "Möller")) == {False}
        await cluster.stop()

    warnings = [line for line in cluster.node(1).log_path.read_text().splitlines() if "garbled its name" in line]
    assert any("扲潫敲" in line and "super_users" in line for line in warnings)
    assert any("Müller" in line and "ACLs" in line for line in warnings)
    assert not any("svc_kafka" in line for line in warnings)


async def test_without_acls_an_unreadable_subject_does_not_pass_for_a_required_certificate(tmp_path):
    [config] = secured(dev_configs(tmp_path, nodes=1, base_port=0), tmp_path / "certs")
    config = attrs.evolve(
        config,
        tls=attrs.evolve(config.tls, principal="subject"),
        access=attrs.evolve(config.access, required=False, super_users=()),
        kafka=attrs.evolve(config.kafka, has_sasl=False, client_certificates="required"),
    )
    ports = Ports(config, tmp_path / "certs")
    async with open_cluster([config], tmp_path, print) as cluster:
        await start(cluster, 1)
        assert [await ports.admit_broker(name) for name in (UNREADABLE, subject())] == [False, True]


def test_a_super_user_whose_name_looks_garbled_gets_a_warning_before_any_login(tmp_path):
    [config] = dev_configs(tmp_path, nodes=1, base_port=20_000)
    access = attrs.evolve(config.access, super_users=("User:CN=M\ufffdller", r"User:CN=\00a", "User:CN=Müller"))
    assert ["garbled" in warning for warning in notation_warnings(attrs.evolve(config, access=access))] == [True, True]
