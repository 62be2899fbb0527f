"""A pretended broker that is made from the properties of a real one."""

import re
import ssl

import trio

from tests.kafka.fake.broker import FakeBroker
from tests.kafka.fake.channels import Greeting
from tests.kafka.fake.health import BrokenChannelError, BrokerHealth
from tests.kafka.fake.metadata_loader import MetadataLoader
from tests.kafka.fake.raft_client import RaftClient
from tests.kafka.mistakes.table import BOOTSTRAP, PROTOCOLS, VOTERS
from tests.support.polling import until
from yakt.kafka.client import SaslUser
from yakt.net.address import Address


def tls_of(file):
    context = ssl.create_default_context(cafile=file["ssl.truststore.location"])
    if file["ssl.keystore.location"]:
        context.load_cert_chain(file["ssl.keystore.location"])
    return context


def user_of(file):
    mechanism = file["sasl.mechanism.controller.protocol"]
    jaas = file[f"listener.name.controller.{mechanism.lower()}.sasl.jaas.config"]
    return SaslUser(mechanism, *re.findall('"(.*?)"', jaas))


class PretendedBroker:
    def __init__(self, site, file):
        broker_id = int(file["node.id"])
        listener = file["controller.listener.names"]
        protocol = dict(entry.split(":") for entry in file[PROTOCOLS].split(","))[listener]
        voters = [entry.split("@") for entry in file[VOTERS].split(",") if entry]
        port = int(file["advertised.listeners"].rpartition(":")[2])
        raft_client = RaftClient(
            broker_id,
            file["cluster.id"],
            bytes([broker_id, port % 256]) * 8,
            MetadataLoader(broker_id, BrokerHealth(), levels=range(1, 28)),
            static={int(voter): Address.parse(address) for voter, address in voters},
            bootstrap=tuple(Address.parse(address) for address in file[BOOTSTRAP].split(",") if address),
            listener=listener,
        )
        self.broker = FakeBroker(
            raft_client,
            heartbeat_interval_s=int(file["broker.heartbeat.interval.ms"]) / 1000,
            port=port,
            tls=tls_of(file) if protocol.endswith("SSL") else None,
            greeting=Greeting(file["release"], user_of(file) if protocol.startswith("SASL") else None),
            has_levels_of_4_1=site.quorum == "4.1" and file["release"] != "3.9.1",
        )
        self._site = site
        self._scope = trio.CancelScope()

    def start(self):
        async def run():
            with self._scope:
                try:
                    await self.broker.run()
                except* BrokenChannelError:  # Another protocol has answered.
                    pass

        self._site.nursery.start_soon(run)

    async def stop(self):
        self._scope.cancel()

    async def shut_down(self):
        await self.broker.stop()
        self._scope.cancel()

    async def wait_serving(self):
        await until(lambda: self.broker.state == "RUNNING" or self.broker.health.exited)
        assert self.broker.state == "RUNNING", self.broker.health.summary
