"""Real brokers behind a long or narrow link get their metadata, and show no sign unless they have a fault."""

from contextlib import ExitStack, asynccontextmanager

import attrs
import pytest
import trio

from tests.bench.degraded.network import BRIDGE_HOST, open_machine
from tests.bench.distance.links import Link, missing_requirement, open_sites
from tests.bench.signs import ALL_SIGNS, Suspicions, read_suspicions
from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.cluster import WAIT_S, ask
from tests.kafka.lab.launcher import launch_with
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.support.kafka_defaults import configs_like_kafka
from yakt.client.trio_client import open_client
from yakt.config.settings import Listener, TlsConfig
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import for_brokers
from yakt.lab.dev.releases import find_release
from yakt.ops.certs import make_authority, make_certificates

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
RELEASES = {11: NEWEST, 12: OLDEST, 13: NEWEST}
DISTANT = (12, 13)
OBSERVATION_S = 30
"""Twice the time after which a broker would be stalled or unreachable."""


@pytest.fixture(autouse=True)
def _has_links():
    if problem := missing_requirement():
        pytest.skip(problem)


@attrs.frozen
class TwoSites:
    """The nodes and broker 11 are near each other. The DISTANT brokers share one link to them."""

    servers: object
    client: object
    machines: dict
    sites: object

    async def ask(self, line):
        return await ask(self.client, line)

    async def wait(self, line, holds):
        """Poll until `holds` is true for the answer, and return the seconds until then."""
        began = trio.current_time()
        while not holds(answer := await self.ask(line)):
            assert trio.current_time() - began < WAIT_S, f"{line}: still {answer}; {await self.ask('HEALTH')}"
            await trio.sleep(0.25)
        return round(trio.current_time() - began, 1)

    async def start(self, *broker_ids):
        for broker_id in broker_ids:
            self.servers.start(broker_id)
        await self.servers.wait_serving(*broker_ids)

    async def wait_caught_up(self, *broker_ids):
        end = (await self.ask("QUORUM SHOW")).pairs["high_watermark"]

        def have_caught_up(answer):
            return {*broker_ids} <= {row.pairs["id"] for row in answer.rows if (row.pairs["end"] or 0) >= end}

        return await self.wait("QUORUM SHOW", have_caught_up)

    def assert_never_suspected(self):
        found = read_suspicions(self.servers.node(1).config.node.data)
        assert found == Suspicions(), found


def _configured(config, certs):
    address = config.kafka.listen._replace(host=BRIDGE_HOST)
    name = f"node{config.node.id}"
    return attrs.evolve(
        config,
        http=None,
        access=attrs.evolve(config.access, required=False),
        peer=attrs.evolve(config.peer, tls=bool(certs)),
        kafka=Listener(address, address, tls=bool(certs)),
        tls=certs and TlsConfig(certs / f"{name}.pem", certs / f"{name}.key", certs / "ca.pem"),
        quorum=attrs.evolve(config.quorum, election_timeout_ms=1000, fetch_timeout_ms=2000),
        controller=attrs.evolve(config.controller, broker_session_timeout_ms=9000, demote_brokers_on=ALL_SIGNS),
    )


@asynccontextmanager
async def two_sites(directory, link, certs=None):
    """Start the nodes. With a directory for `certs`, the brokers connect to them with TLS."""
    configs, ports = for_brokers(
        configs_like_kafka(directory, nodes=3, base_port=0), len(RELEASES), detect_crashes=True
    )
    properties = {"broker.heartbeat.interval.ms": "2000"}  # Kafka's default
    if certs:
        make_authority(certs)
        hosts = {one.node.id: [BRIDGE_HOST, "127.0.0.1"] for one in configs}
        make_certificates(certs, hosts, [], cluster_id=configs[0].cluster.id)
        properties["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL"
        properties |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(certs / "ca.pem")}

    with ExitStack() as closing:
        machines = {broker_id: closing.enter_context(open_machine(broker_id)) for broker_id in RELEASES}
        sites = closing.enter_context(open_sites(["near", "far"], link))
        sites.place("near", BRIDGE_HOST, machines[11].host)
        sites.place("far", *(machines[broker_id].host for broker_id in DISTANT))

        async with open_cluster([_configured(one, certs) for one in configs], directory, print) as servers:
            for broker_id, version in RELEASES.items():
                release = with_class_data(find_release(version, print))
                broker = servers.add_broker(broker_id, ports[broker_id], release, more=properties)
                broker.host = machines[broker_id].host
                launch_with(broker, *machines[broker_id].enter)
            try:
                for node_id in servers.nodes:
                    servers.start(node_id)
                await servers.wait_serving()
                async with open_client(",".join(str(node.line_address) for node in servers.nodes.values())) as client:
                    yield TwoSites(servers, client, machines, sites)
            finally:
                servers.kill_all()


async def _narrow_link(directory):
    async with two_sites(directory, Link(150, mbit_per_s=3)) as cluster:
        await cluster.start(11, 12)
        cluster.servers.pause(12)
        for number in range(70):
            await cluster.ask(f"CONFIG SET client-metrics/m{number} metrics={'x' * 30_000}")
        cluster.servers.start(12)
        print("seconds for 2 MB of log:", await cluster.wait_caught_up(12))

        for node in cluster.servers.nodes.values():
            async with open_client(str(node.line_address)) as client:
                await ask(client, "SNAPSHOT CREATE wait=true")
        await cluster.start(13)
        assert list(cluster.servers.brokers[13].data[0].glob("*/*.checkpoint")), "broker 13 has fetched no snapshot"

        await _follow_the_advice_about_a_large_batch(cluster)
        cluster.assert_never_suspected()


async def _follow_the_advice_about_a_large_batch(cluster):
    # The partitions belong to a broker without a process, so that nobody has to create their directories.
    await cluster.ask("BROKER REGISTER 99 host=127.0.0.1 port=1 session=3600000")
    await cluster.ask("BROKER HEARTBEAT 99")
    await cluster.ask(f"TOPIC CREATE large assignment=[{','.join(['[99]'] * 9990)}]")

    def names_both(answer):
        return answer.pairs.get("codes", []).count("broker_link_slow") == len(DISTANT)

    print("seconds until HEALTH names both brokers:", await cluster.wait("HEALTH", names_both))
    await cluster.ask("QUORUM TRANSFER")
    await trio.sleep(OBSERVATION_S)
    await cluster.wait("HEALTH", names_both)

    for broker_id in DISTANT:
        text = " ".join(row.pairs["text"] for row in (await cluster.ask(f"EXPLAIN broker/{broker_id}")).rows)
        advised = dict(word.split("=") for word in text.split() if word.startswith("controller.quorum."))
        assert advised, text
        broker = cluster.servers.brokers[broker_id]
        broker.more = {**broker.more, **advised}
        cluster.servers.terminate(broker_id)
        with trio.fail_after(WAIT_S):
            await broker.wait_until("down")
        await cluster.start(broker_id)  # The other broker may still fill the link with its attempts.
    await cluster.wait_caught_up(*DISTANT)
    await cluster.wait("HEALTH", lambda answer: not answer.pairs["reasons"])


def test_brokers_on_a_narrow_link_catch_up_or_get_advice_that_works(isolated):
    isolated(_narrow_link)


async def _long_link(directory):
    async with two_sites(directory, Link(20), directory / "certs") as cluster:
        await cluster.start(*RELEASES)
        await cluster.ask("TOPIC CREATE t assignment=[[11,12,13],[12,13,11],[13,11,12]]")
        for broker_id in RELEASES:
            await cluster.wait(f"EXPLAIN broker/{broker_id}", lambda answer: "Crash detection works" in str(answer))
        epochs = [row.pairs["leader_epoch"] for row in (await cluster.ask("TOPIC SHOW t")).rows]

        cluster.sites.connect("near", "far", Link(550, jitter_ms=30, loss=0.01))
        await trio.sleep(OBSERVATION_S)
        cluster.assert_never_suspected()
        await cluster.ask("QUORUM TRANSFER")
        await trio.sleep(OBSERVATION_S)
        cluster.assert_never_suspected()
        rows = (await cluster.ask("TOPIC SHOW t")).rows
        assert [row.pairs["leader_epoch"] for row in rows] == epochs, f"a broker was fenced: {rows}"

        # A lost packet may leave a crashed broker to its session, so the real faults come without loss.
        cluster.sites.connect("near", "far", Link(550, jitter_ms=30))
        cluster.machines[12].drop(f"tcp dport {cluster.servers.brokers[12].port}", None)
        found_s = await cluster.wait("BROKER SHOW 12", lambda answer: answer.rows[0].pairs.get("demoted"))
        print("seconds until the unreachable broker is demoted:", found_s)
        assert found_s < OBSERVATION_S, found_s

        await cluster.servers.kill(13)
        found_s = await cluster.wait("BROKER SHOW 13", lambda answer: answer.rows[0].pairs["fenced"])
        print("seconds until the crashed broker is fenced:", found_s)
        explained = str(await cluster.ask("EXPLAIN broker/13"))
        assert "its process ended" in explained, explained

        await cluster.start(13)
        cluster.servers.terminate(11)
        found_s = await cluster.wait("BROKER SHOW 11", lambda answer: answer.rows[0].pairs["fenced"])
        print("seconds of a controlled shutdown that waits for the distant brokers:", found_s)


def test_brokers_at_550_ms_keep_their_leaderships_until_they_really_fail(isolated):
    isolated(_long_link)
