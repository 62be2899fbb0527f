"""A real broker on the host, which finds the pods through the Service and the cluster's DNS."""

import re
from contextlib import contextmanager

from tests.machines.guest import wait_for
from tests.machines.kubernetes.release import PAGE
from tests.machines.network import HOST_ADDRESS
from tests.support import manual

_ADDRESS = f"{HOST_ADDRESS}:9092"
_PASSWORD = "of-the-broker"


class Broker:
    def __init__(self, release):
        self.directory = release.directory / "broker"
        self._release = release
        self._topics = []

    def write_to_new_topic(self, topic):
        """This succeeds only if the broker follows the active controller."""
        wait_for(lambda: self._release.yakt("broker list"), lambda brokers: "fenced=false" in brokers)
        self._release.yakt(f"topic create {topic} --partitions 1 --replication 1")
        self._release.run(
            f"echo {topic} | kcat -P -b {_ADDRESS} -t {topic} -X topic.metadata.propagation.max.ms=300000"
        )
        self._topics.append(topic)

    def check_records(self):
        for topic in self._topics:
            assert self._release.run(f"kcat -C -e -q -b {_ADDRESS} -t {topic}") == f"{topic}\n"


@contextmanager
def running_broker(release, kafka):
    release.yakt("scram set broker password=", input=_PASSWORD)
    release.yakt("acl add cluster/ --principal User:broker --operation CLUSTER_ACTION")
    cluster_id = re.search(r"which the brokers need, is (\S+)\.", release.run("helm get notes yakt"))[1]

    broker = Broker(release)
    [connection] = manual.scripts(PAGE, "Connect brokers", "properties")
    login = (
        f'org.apache.kafka.common.security.scram.ScramLoginModule required username="broker" password="{_PASSWORD}";'
    )
    file = release.directory / "broker.properties"
    file.write_text(f"""\
{connection.replace("CLIENTS:SASL_SSL", "CLIENTS:PLAINTEXT")}
process.roles=broker
node.id=100
log.dirs={broker.directory}
listeners=CLIENTS://{_ADDRESS}
inter.broker.listener.name=CLIENTS
initial.broker.registration.timeout.ms=900000
sasl.mechanism.controller.protocol=SCRAM-SHA-256
listener.name.controller.scram-sha-256.sasl.jaas.config={login}
ssl.truststore.type=PEM
ssl.truststore.location={release.certificates}/ca.pem
""")
    options = ("--cluster-id", cluster_id, "--config", file)
    release.kubernetes.network.run(*kafka.command(kafka.main_of("storage"), "format", *options))
    with release.kubernetes.running("broker", *kafka.command("kafka.Kafka", file, heap="512m")):
        yield broker
