"""`yakt snapshot restore --kafka` among Kafka's own controllers, also those of a release that cannot move to YAKt."""

import shutil
from pathlib import Path

import pytest
import trio

from tests.kafka.lab.combined import CLUSTER_ID, HANGS_S, combined_servers
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.kafka.lab.tools import running_tools
from tests.ops.backup.commands import yakt
from tests.support.follower import following
from yakt.lab.dev import processes
from yakt.lab.dev.own_command import yakt_command
from yakt.lab.dev.releases import cached_release

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external, BEFORE_RELEASE]


async def restore(backup: Path, directory: Path, *more: str) -> tuple[int, str]:
    words = [
        *yakt_command(),
        "snapshot",
        "restore",
        str(backup),
        "--kafka",
        str(directory),
        "--again",
        "0",
        "--backup-alone",
        *more,
    ]
    done = await trio.run_process(words, capture_stdout=True, capture_stderr=True, check=False)
    print(done.stderr.decode())
    return done.returncode, done.stderr.decode()


@pytest.mark.parametrize(("version", "kraft_version"), [("3.6.2", 0), (NEWEST, 1)])
async def test_a_restore_is_refused_beside_the_quorum_and_kafka_starts_on_it_afterwards(
    tmp_path: Path, version: str, kraft_version: int
) -> None:
    backup = tmp_path / "backup"
    with running_tools(cached_release(version, print)) as tools:
        async with combined_servers(tools, tmp_path, 3, kraft_version, {}) as kafka:
            await kafka.tool("topics", "--create", "--topic", "orders", "--replication-factor", "3")
            async with following(tmp_path, kafka.controllers, "--cluster-id", CLUSTER_ID) as follower:
                await yakt("snapshot", "save", str(backup), "--server", str(follower.line_address))
            await kafka.tool("topics", "--create", "--topic", "younger")
            assert "no errors found" in await yakt("log", str(kafka.servers[0].data), "--verify")

            spare = tmp_path / "spare"
            spare.mkdir()
            shutil.copy(kafka.servers[0].data / "meta.properties", spare)
            named = () if kraft_version else ("--controllers", kafka.controllers)  # the log of 3.6 has no addresses
            status, said = await restore(backup, spare, *named)
            assert (status, "the quorum works" in said) == (1, True)

            await kafka.lose_metadata()
            *first, last = kafka.servers
            for server in first:
                status, said = await restore(backup, server.data)
                assert (status, "could not check" in said) == (0, not kraft_version)
            for server in first:
                server.start(kafka.nursery)
            await processes.wait_serving(first, HANGS_S)
            assert (await restore(backup, last.data, *named))[0] == 0, "the quorum goes on from this very restore"
            await kafka.start()
            await kafka.tool("topics", "--create", "--topic", "restored")
            listed = (await kafka.tool("topics", "--list")).split()
            assert ("orders" in listed, "younger" in listed) == (True, False)


@pytest.mark.parametrize(("protocol", "tls"), [("SSL", "TLSv1.2"), ("SASL_SSL", "TLSv1.3"), ("SASL_PLAINTEXT", "")])
async def test_a_controller_with_tls_or_logins_is_not_taken_for_stopped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, protocol: str, tls: str
) -> None:
    monkeypatch.chdir(tmp_path)
    await yakt("certs", "new", "certs", "1=127.0.0.1")
    both = await trio.Path("certs/node1.key").read_text() + await trio.Path("certs/node1.pem").read_text()
    await trio.Path("node1.keystore").write_text(both)
    login = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="k" password="k"'
    stores = {"ssl.keystore.location": "node1.keystore", "ssl.truststore.location": "certs/ca.pem"}
    secured = {
        **stores,
        "listener.security.protocol.map": f"CONTROLLER:{protocol},PLAINTEXT:PLAINTEXT",
        "ssl.keystore.type": "PEM",
        "ssl.truststore.type": "PEM",
        "ssl.enabled.protocols": tls,
        "listener.name.controller.ssl.client.auth": "required",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.controller.plain.sasl.jaas.config": f'{login} user_k="k";',
        "authorizer.class.name": "",
    }
    right = {**stores, "security.protocol": protocol, "sasl.mechanism": "PLAIN", "sasl.jaas.config": f"{login};"}

    def client(wrong: dict[str, str]) -> tuple[str, str]:
        lines = (f"{key}={value}\n" for key, value in (right | wrong).items() if value)
        Path("client.properties").write_text("".join(lines))
        return "--command-config", "client.properties"

    mistakes = [{"security.protocol": other} for other in ("PLAINTEXT", "SSL", "SASL_SSL", "SASL_PLAINTEXT")]
    mistakes.remove({"security.protocol": protocol})
    if tls:
        mistakes += [{"ssl.keystore.location": ""}, {"ssl.truststore.location": ""}]
    if "SASL" in protocol:
        mistakes.append({"sasl.jaas.config": login.replace('password="k"', 'password="wrong";')})
    backup, spare = tmp_path / "backup", tmp_path / "spare"
    with running_tools(cached_release(NEWEST, print)) as tools:
        async with combined_servers(tools, tmp_path, 1, 0, secured) as kafka:
            # A follower without logins of its own hands out no backup of such a cluster, but its directory does.
            words = (kafka.controllers, *client({}), "--cluster-id", CLUSTER_ID, "--data", "copy")
            async with following(tmp_path, *words) as follower:
                await yakt("feature", "list", "--server", str(follower.line_address))  # A read waits for the log.
            await yakt("open", "copy", "snapshot", "save", str(backup))
            spare.mkdir()
            shutil.copy(kafka.servers[0].data / "meta.properties", spare)
            assert "the quorum works" in (await restore(backup, spare, *client({})))[1]
            went_on = []
            for wrong in mistakes:
                status, said = await restore(backup, spare, *client(wrong))
                if (status, "may still run" in said) != (1, True):
                    went_on.append(wrong)
                    shutil.rmtree(spare / "__cluster_metadata-0", ignore_errors=True)
            assert not went_on
            await kafka.lose_metadata()
            status, said = await restore(backup, spare, *client({}))
            assert (status, "could not check" in said) == (0, False)
