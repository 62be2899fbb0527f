"""`yakt follow` beside Kafka's own servers, and its backups under Kafka's own controllers."""

import random
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
import trio

from tests.kafka.lab.combined import CLUSTER_ID, HANGS_S, Combined, combined_servers
from tests.kafka.lab.releases import NEWEST, OLDEST, OLDEST_AND_NEWEST
from tests.kafka.lab.tools import Tools
from tests.ops.backup.commands import yakt
from tests.support.cluster import ok
from tests.support.follower import Follower, following, refusal

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
State = dict[str, set[tuple[object, ...]]]


def numbers(text: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", text)))


async def shown_by_kafka(kafka: Combined) -> State:
    described = await kafka.tool("topics", "--describe", may_fail=True)
    row = r"Topic: (\S+)\tPartition: (\d+)\tLeader: (\S+)\tReplicas: (\S*)\tIsr: (\S*)"
    state: State = {"partitions": set(), "configs": set(), "acls": set()}
    for topic, number, leader, replicas, isr in re.findall(row, described):
        state["partitions"].add((topic, int(number), (*numbers(leader), -1)[0], numbers(replicas), numbers(isr)))
    configs = await kafka.tool("configs", "--describe", "--entity-type", "topics", may_fail=True)
    for topic, text in re.findall(r"configs for topic (\S+) are:\n((?: .*\n)*)", configs):
        state["configs"] |= {(topic, *pair) for pair in re.findall(r"(?m)^ +(\S+?)=(\S*) sensitive", text)}
    for part in (await kafka.tool("acls", "--list")).split("ResourcePattern(")[1:]:
        [name] = re.findall(r"name=([^,]+),", part)
        entries = re.findall(r"principal=(\S+), host=\S+, operation=(\w+), permissionType=(\w+)", part)
        state["acls"] |= {(name, *entry) for entry in entries}
    return state


async def shown_by_follower(follower: Follower) -> State:
    async def rows(line: str) -> list[dict]:
        return [row.pairs for row in (await follower.read(line))[0]]

    return {
        "partitions": {
            (one["topic"], one["partition"], one["leader"], tuple(one["replicas"]), tuple(one["isr"]))
            for one in await rows("PARTITION LIST")
        },
        "configs": {
            (topic, one["key"], str(one["value"]))
            for topic in await follower.topics()
            for one in await rows(f"CONFIG GET topic/{topic}")
        },
        "acls": {
            (one["resource"].partition("/")[2], one["principal"], one["operation"].upper(), one["permission"].upper())
            for one in await rows("ACL LIST")
        },
    }


async def same_state(kafka: Combined, follower: Follower) -> State:
    """What both show. The tools ask brokers, which learn of a change a little later, and ISRs may still change."""
    until = trio.current_time() + HANGS_S / 3
    while True:
        theirs, ours = await shown_by_kafka(kafka), await shown_by_follower(follower)
        if theirs == ours or trio.current_time() > until:
            assert ours == theirs
            print("equal:", ", ".join(f"{len(found)} {kind}" for kind, found in ours.items()))
            return ours
        await trio.sleep(1)


async def administer(kafka: Combined, chance: random.Random, topics: list[str], prefix: str) -> None:
    """Create topics, and change some. A broker that is not up to date may refuse a change."""
    replication = str(sum(server.state == "serving" for server in kafka.servers))
    for topic in (f"{prefix}{number}" for number in range(3)):
        size = ("--partitions", str(chance.randint(1, 4)), "--replication-factor", replication)
        await kafka.tool("topics", "--create", "--topic", topic, *size, "--config", "segment.ms=999999")
        await kafka.tool("acls", "--add", "--allow-principal", "User:a", "--operation", "Read", "--topic", topic)
        topics.append(topic)
    for _ in range(10):
        topic, user = chance.choice(topics), f"User:u{chance.randrange(3)}"
        config = ("configs", "--alter", "--entity-type", "topics", "--entity-name", topic)
        change = chance.choice(
            [
                (*config, "--add-config", f"retention.ms={chance.randrange(10**6, 10**9)}"),
                (*config, "--delete-config", "segment.ms"),
                ("topics", "--alter", "--topic", topic, "--partitions", str(chance.randint(5, 8))),
                ("topics", "--delete", "--topic", chance.choice(topics[:2])),
                ("acls", "--add", "--deny-principal", user, "--operation", "Write", "--topic", topic),
                ("acls", "--remove", "--force", "--topic", topic),
            ]
        )
        await kafka.tool(*change, may_fail=True)


async def restore(kafka: Combined, follower: Follower, backup: Path, before: State) -> None:
    """Lose all metadata, restore the follower's backup, and see that Kafka and the follower go on from it."""
    print(await yakt("snapshot", "save", str(backup), "--server", str(follower.line_address)))
    await kafka.tool("topics", "--create", "--topic", "younger")
    await kafka.lose_metadata()
    for server in kafka.servers:
        said = await yakt(
            "snapshot", "restore", str(backup), "--kafka", str(server.data), "--again", "0", "--backup-alone"
        )
    print(said)
    await kafka.start()
    await kafka.tool("topics", "--create", "--topic", "restored")
    after = await same_state(kafka, follower)
    assert (after["configs"], after["acls"]) == (before["configs"], before["acls"])
    replicas = [{(*row[:2], row[3]) for row in state["partitions"]} for state in (before, after)]
    assert {row[0] for row in replicas[0] ^ replicas[1]} == {"restored"}


@pytest.mark.parametrize(("version", "kraft_version"), [(OLDEST, 0), (NEWEST, 1)])
async def test_the_follower_shows_what_kafkas_tools_show_and_its_backup_restores_three_controllers(
    kafka_tools: Callable[[str], Tools], tmp_path: Path, version: str, kraft_version: int
) -> None:
    chance, topics, data = random.Random(version), list[str](), tmp_path / "kept"
    often = {"metadata.log.max.record.bytes.between.snapshots": "2000"}
    async with combined_servers(kafka_tools(version), tmp_path, 3, kraft_version, often) as kafka:
        await administer(kafka, chance, topics, "early")
        async with following(tmp_path, kafka.controllers, "--data", str(data)) as follower:
            await same_state(kafka, follower)
            assert (await ok(follower, "STATUS")).pairs["log_start"] == 0
            for prefix in ("a", "b"):
                leader = (await follower.read("QUORUM SHOW"))[1].pairs["leader"]
                await kafka.servers[leader - 1].kill()
                await follower.kill()
                await follower.begin()
                await administer(kafka, chance, topics, prefix)
                await same_state(kafka, follower)
                await kafka.start()
            state = await same_state(kafka, follower)
            assert all(state.values())
            replication = await kafka.tool("metadata-quorum", "describe", "--replication")
            assert sorted(numbers(line)[0] for line in replication.splitlines()[1:]) == [1, 2, 3], replication
            print((await ok(follower, "STATUS")).pairs)
            assert (await ok(follower, "STATUS")).pairs["skipped"] == 0
            assert not list(data.glob("before-*"))
            await restore(kafka, follower, tmp_path / "backup", state)
        [before] = data.glob("before-*")
        assert "b0" in await yakt("open", str(before), "topic", "list")
        print(follower.log_path.read_text())


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
async def test_logins_and_certificates_work_and_each_refusal_says_what_to_do(
    kafka_tools: Callable[[str], Tools], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str
) -> None:
    monkeypatch.chdir(tmp_path)
    await yakt("certs", "new", "certs", "1=127.0.0.1", "--user", "alice")
    await yakt("certs", "new", "others", "1=127.0.0.1")
    for name in ("node1", "alice"):
        both = await trio.Path(f"certs/{name}.key").read_text() + await trio.Path(f"certs/{name}.pem").read_text()
        await trio.Path(f"{name}.keystore").write_text(both)
    for command in (
        "openssl pkcs12 -export -in alice.keystore -out alice.p12 -passout pass:changeit",
        "keytool -importcert -noprompt -file certs/ca.pem -keystore trust.p12 -storepass changeit",
    ):
        await trio.run_process(command.split(), stderr=subprocess.DEVNULL)
    plain = "org.apache.kafka.common.security.plain.PlainLoginModule required"
    scram = "org.apache.kafka.common.security.scram.ScramLoginModule required"
    secured = {
        "listener.security.protocol.map": "CONTROLLER:SASL_SSL,PLAINTEXT:PLAINTEXT",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": "node1.keystore",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": "certs/ca.pem",
        "listener.name.controller.ssl.client.auth": "required",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "listener.name.controller.plain.sasl.jaas.config": f'{plain} username="k" password="k" user_k="k" user_a="pw";',
        "listener.name.controller.scram-sha-512.sasl.jaas.config": f"{scram};",
        "super.users": "User:ANONYMOUS;User:k",
        "listener.name.controller.scram-sha-512.connections.max.reauth.ms": "3000",
    }
    pem = "ssl.truststore.location=certs/ca.pem\nssl.keystore.location=alice.keystore\n"
    pkcs12 = "".join(
        f"ssl.{store}.location={name}.p12\nssl.{store}.password=changeit\n"
        for store, name in (("truststore", "trust"), ("keystore", "alice"))
    )

    def client(stores: str, mechanism: str = "PLAIN", password: str = "pw") -> tuple[str, str]:
        login = f'sasl.mechanism={mechanism}\nsasl.jaas.config={plain} username="a" password="{password}";\n'
        Path("client.properties").write_text(f"security.protocol=SASL_SSL\n{stores}{login}")
        return "--command-config", "client.properties"

    async with combined_servers(kafka_tools(version), tmp_path, 1, 0, secured) as kafka:
        address = kafka.controllers
        assert "controller.listener.names" in await refusal(f"127.0.0.1:{kafka.broker_ports[0]}")
        assert "security.protocol" in await refusal(address)
        assert "certificate" in await refusal(address, *client(pem.replace("certs/", "others/")))
        assert "client certificate" in await refusal(address, *client("ssl.truststore.location=certs/ca.pem\n"))
        assert "password" in await refusal(address, *client(pem, password="wrong"))
        said = await refusal(address, *client(pem))
        assert "ClusterAction" in said
        user = ("--entity-type", "users", "--entity-name", "a")
        await kafka.tool("configs", "--alter", *user, "--add-config", "SCRAM-SHA-512=[password=other]")
        await kafka.tool("acls", *said.partition("kafka-acls.sh --bootstrap-server BROKER")[2].split())
        await kafka.tool("topics", "--create", "--topic", "orders")
        assert "--cluster-id" in await refusal(address, *client(pem))
        assert "a different cluster" in await refusal(address, *client(pem), "--cluster-id", CLUSTER_ID[::-1])
        assert "password" in await refusal(address, *client(pem, "SCRAM-SHA-512"))
        async with following(tmp_path, address, *client(pem), "--cluster-id", CLUSTER_ID) as follower:
            assert await follower.topics() == ["orders"]
        await trio.Path("follower.toml").write_text("access.required = false")  # so that it gives out backups
        settings = (*client(pkcs12, "SCRAM-SHA-512", "other"), "--config", "follower.toml")
        async with following(tmp_path, address, *settings, "--cluster-id", CLUSTER_ID) as follower:
            await follower.topics()
            while (await ok(follower, "STATUS")).pairs["uptime_ms"] < 8000:  # Its logins end twice meanwhile.
                await follower.topics()
                await trio.sleep(0.2)
            logged = follower.log_path.read_text()
            assert logged.count(" following ") == 2, logged  # once for each of the two followers
            await restore(kafka, follower, tmp_path / "backup", await same_state(kafka, follower))


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
async def test_a_follower_begins_with_the_oldest_snapshot_of_a_trimmed_log(
    kafka_tools: Callable[[str], Tools], tmp_path: Path, version: str
) -> None:
    short = {
        "metadata.log.max.snapshot.interval.ms": "3000",
        "metadata.log.segment.ms": "2000",
        "metadata.max.retention.ms": "30000",
    }
    data = tmp_path / "kept"
    async with combined_servers(kafka_tools(version), tmp_path, 1, 0, short) as kafka:
        log = kafka.servers[0].data / "__cluster_metadata-0"
        async with following(tmp_path, kafka.controllers, "--data", str(data)) as follower:
            await follower.topics()
            await follower.kill()
            await kafka.tool("topics", "--create", "--topic", "orders")
            with trio.fail_after(HANGS_S):
                while (log / f"{0:020}.log").exists():  # noqa: ASYNC110
                    await trio.sleep(0.5)
            await follower.begin()
            assert await follower.topics() == ["orders"]
            ends = sorted(int(path.name[:20]) for path in log.glob("*.checkpoint"))
            start = (await ok(follower, "STATUS")).pairs["log_start"]
            print(f"the follower's log starts at {start}; Kafka's snapshots end at {ends}")
            assert start == next(end for end in ends if end) < ends[-1]
        assert list(data.glob("before-*"))
