"""The users of a cluster with TLS and logins, and a producer whose records are all read back."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.kafka.lab import checks, load
from tests.kafka.real.secure_cluster import PASSWORDS
from tests.support.polling import eventually

PARTITIONS = 6
MECHANISM = "SCRAM-SHA-512"


def add_users(cluster):
    for user, password in PASSWORDS.items():
        cluster.ask(f'SCRAM SET {user} password="{password}" mechanism={MECHANISM}')
    cluster.ask("ACL ADD cluster/ principal=User:broker operation=CLUSTER_ACTION")
    cluster.ask("ACL ADD topic/__ principal=User:broker operation=CREATE pattern=PREFIXED")
    cluster.ask("ACL ADD topic/orders principal=User:alice operation=ALL")
    cluster.ask("ACL ADD group/nobody principal=User:alice operation=READ")


def login_of(user, certs):
    """The settings for librdkafka."""
    return {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(certs / "ca.pem"),
        "sasl.mechanism": MECHANISM,
        "sasl.username": user,
        "sasl.password": PASSWORDS[user],
        "reconnect.backoff.max.ms": "500",
    }


@contextmanager
def checked_writes(cluster, certs, more=()):
    """Write to `orders` with acks=all, and read everything back at the end.

    Yields a function that waits until each partition has acknowledged new records.
    """
    results, stop = load.ProducerResults(), threading.Event()
    settings = login_of("alice", certs) | dict(more)

    def wait_acknowledgements():
        before = len(results.acknowledged)
        eventually(lambda: len({one for one, _ in list(results.acknowledged.values())[before:]}) == PARTITIONS)

    def wait_writes():
        wait_acknowledgements()  # These may have been under way already.
        wait_acknowledgements()

    with ThreadPoolExecutor() as threads:
        writing = threads.submit(load.write, cluster.bootstrap, "orders", "alice", 30, results, stop, **settings)
        try:
            wait_writes()
            yield wait_writes
            wait_writes()
        finally:
            stop.set()
    writing.result()
    assert results.refused == {}
    assert checks.check_results(results, load.read_all(cluster.bootstrap, "orders", **settings)) == []
    print(len(results.acknowledged), "records were acknowledged and read back")
