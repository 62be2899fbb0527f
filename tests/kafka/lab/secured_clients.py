"""An application with a password and ACLs, whose records and committed offsets must survive a migration."""

import time
from contextlib import closing
from functools import partial

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition, admin

from tests.kafka.lab.combined import HANGS_S
from tests.support.polling import eventually

ADMIN_PASSWORD = "franz"
PLAIN_LOGIN = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    f'username="admin" password="{ADMIN_PASSWORD}" user_admin="{ADMIN_PASSWORD}";'
)
SCRAM_LOGIN = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
SERVER_PROPERTIES = {
    "listener.security.protocol.map": "CONTROLLER:SASL_SSL,CLIENTS:SASL_SSL",
    "inter.broker.listener.name": "CLIENTS",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "sasl.mechanism.controller.protocol": "PLAIN",
    **{f"listener.name.{name}.plain.sasl.jaas.config": PLAIN_LOGIN for name in ("controller", "clients")},
    **{f"listener.name.{name}.scram-sha-256.sasl.jaas.config": SCRAM_LOGIN for name in ("controller", "clients")},
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:admin",
    "offsets.topic.num.partitions": "2",
}
PARTITIONS = range(3)
_NO_COORDINATOR = (
    KafkaError.NOT_COORDINATOR,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError._WAIT_COORD,
)


def at_coordinator(request):
    """Send a request until the group's coordinator has been elected and has loaded. librdkafka gives up sooner."""
    deadline = time.monotonic() + HANGS_S
    while True:
        try:
            return request()
        except KafkaException as exc:
            if exc.args[0].code() not in _NO_COORDINATOR or time.monotonic() > deadline:
                raise
        time.sleep(0.1)


class Tenants:
    """Each tenant is a user with a topic and a group of the same name, and may use nothing else."""

    def __init__(self, bootstrap, replication, ca):
        self._ca = ca
        self._bootstrap = bootstrap
        self._replication = replication
        self.acknowledged = {}
        """The values in each partition, by tenant."""

    def _login(self, user):
        return {
            "bootstrap.servers": self._bootstrap,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self._ca),
            "sasl.mechanism": "PLAIN" if user == "admin" else "SCRAM-SHA-256",
            "sasl.username": user,
            "sasl.password": ADMIN_PASSWORD if user == "admin" else f"secret of {user}",
            "reconnect.backoff.max.ms": 200,
            "log_level": 0,
        }

    def _admin(self):
        """A client that knows the brokers.

        A broker that has just started may list too few. librdkafka then waits, or drops its requests to the others.
        So every broker is asked first.
        """
        for address in self._bootstrap.split(","):
            client = admin.AdminClient({**self._login("admin"), "bootstrap.servers": address})
            eventually(partial(client.list_topics, timeout=HANGS_S), lambda it: len(it.brokers) >= self._replication)
        return client

    def set_password(self, user):
        """Give a user a SCRAM credential."""
        client = self._admin()
        info = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_256, 4096)
        credential = admin.UserScramCredentialUpsertion(user, info, self._login(user)["sasl.password"].encode())
        client.alter_user_scram_credentials([credential])[user].result()

    def add(self, name):
        """Create a tenant. Its password comes last, so a broker that accepts its login also has its topic and ACLs."""
        client = self._admin()
        client.create_topics([admin.NewTopic(name, len(PARTITIONS), self._replication)])[name].result()
        acls = [
            admin.AclBinding(kind, name, "LITERAL", f"User:{name}", "*", "ALL", "ALLOW") for kind in ("TOPIC", "GROUP")
        ]
        for created in client.create_acls(acls).values():
            created.result()
        self.set_password(name)
        self.acknowledged[name] = [[] for _ in PARTITIONS]

    def produce(self, name):
        """Write 100 records to each of the tenant's partitions."""
        producer = Producer({**self._login(name), "enable.idempotence": True})
        errors = set()
        for partition, values in enumerate(self.acknowledged[name]):
            for _ in range(100):
                values.append(f"{name} {partition} {len(values)}".encode())
                producer.produce(name, values[-1], partition=partition, on_delivery=lambda error, _: errors.add(error))
        assert (producer.flush(HANGS_S), errors) == (0, {None})

    def _consumer(self, name):
        return closing(Consumer({**self._login(name), "group.id": name, "enable.auto.commit": False}))

    def commit(self, name, offset):
        with self._consumer(name) as consumer:
            offsets = [TopicPartition(name, one, offset) for one in PARTITIONS]
            at_coordinator(lambda: consumer.commit(offsets=offsets, asynchronous=False))

    def check(self, name, committed):
        """Assert that the tenant can log in, has all its records and this committed offset, and no further rights."""
        with self._consumer(name) as consumer:
            partitions = [TopicPartition(name, one, OFFSET_BEGINNING) for one in PARTITIONS]
            offsets = at_coordinator(lambda: consumer.committed(partitions, HANGS_S))
            assert {one.offset for one in offsets} == {committed}
            consumer.assign(partitions)
            read = [[] for _ in PARTITIONS]
            while any(got[-1:] != sent[-1:] for got, sent in zip(read, self.acknowledged[name], strict=True)):
                message = consumer.poll(HANGS_S)
                assert message.error() is None
                read[message.partition()].append(message.value())
            assert read == self.acknowledged[name]
            [forbidden] = consumer.list_topics("__consumer_offsets", HANGS_S).topics.values()
            assert forbidden.error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
