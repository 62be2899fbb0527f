"""Images with two Kafka brokers, as the sources of a restore."""

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import A, register
from yakt.ids import Uuid
from yakt.image import snapshot
from yakt.metadata import records as r
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG

NOW_MS = 1_700_000_000_000


def _broker_records():
    cluster = Cluster()
    register(cluster, 1, (A,))
    register(cluster, 2, (Uuid(b"b" * 16),))
    return [
        one for one in snapshot.records(cluster.image) if type(one) in (r.FeatureLevelRecord, r.RegisterBrokerRecord)
    ]


BROKERS = _broker_records()


def parse(configs):
    return dict(word.split("=") for word in configs.split()) if isinstance(configs, str) else configs


def state(resources, *more):
    """An image with two brokers, and with configs by names such as `t`, `broker/` and `broker/1`."""
    records = [*BROKERS, *more]
    for name, configs in resources.items():
        resource = resource_of(name)
        if resource[0] == TOPIC_CONFIG:
            records.append(r.TopicRecord(name, Uuid(name.encode().ljust(16))))
        records += (r.ConfigRecord(*resource, key, value) for key, value in parse(configs).items())
    return snapshot.load([records], 1000, 1, NOW_MS, ())


def resource_of(name):
    return (BROKER_CONFIG, name.removeprefix("broker/")) if name.startswith("broker/") else (TOPIC_CONFIG, name)
