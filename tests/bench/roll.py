"""Measures one check of `yakt roll`, and WHATIF from a bootstrap address, as whole commands on simulated brokers.

python -m tests.bench.roll [--partitions 100000] [--topics 2000] [--brokers 30]

The brokers have an authorizer, so each check also reads all their log directories to find hidden topics.
"""

import argparse
import os
import subprocess
import tempfile

from yakt.lab.dev.own_command import yakt_command
from yakt.testing import KafkaCluster

CONFIG = {
    "min.insync.replicas": 2,
    "broker.session.timeout.ms": 600_000,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


def measure(case, *words):
    """Print the CPU time, the peak memory and the last line of a command."""
    with subprocess.Popen(yakt_command(*words), stdout=subprocess.PIPE, text=True) as process:
        last = process.stdout.read().splitlines()[-1:]
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    figures = f"{usage.ru_utime + usage.ru_stime:.1f} s, {usage.ru_maxrss * 1024 / 1e6:.0f} MB"
    print(f"{words[0]}, {case}: {figures}, status {process.returncode}:", *last, flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name, default in (("--partitions", 100_000), ("--topics", 2000), ("--brokers", 30)):
        parser.add_argument(name, type=int, default=default)
    size = parser.parse_args()
    with KafkaCluster(size.brokers, timeout=600, config=CONFIG) as cluster, tempfile.TemporaryDirectory() as directory:
        for number in range(1, size.topics):
            cluster.client.ask(
                "TOPIC CREATE", f"topic-{number}", partitions=size.partitions // size.topics, timeout=600
            )
        cluster.create_topic("topic-0", size.partitions // size.topics)  # This call waits for the brokers.
        brokers = ("--bootstrap-server", cluster.address(11))
        for case in ("healthy", "one broker down"):
            if case != "healthy":
                cluster.kill(12)
            measure(case, "whatif", "each", "broker", *brokers)
            measure(case, "roll", f"{directory}/roll", "--dry-run", "--only", "brokers", "--parallel", "10", *brokers)


if __name__ == "__main__":
    main()
