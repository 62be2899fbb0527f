"""Runs typed lines at a controller in memory."""

from tests.controller.kafka_commands import partition
from tests.node.cluster import parse


def command_of(cluster, line):
    """`ISR [..]` stands for the change of t:0 that its leader would ask for."""
    if line.startswith("ISR "):
        row = partition(cluster)
        epochs = f"epoch={cluster.image.brokers.get(row.leader).epoch} leader-epoch={row.leader_epoch}"
        line = f"PARTITION ISR t:0 broker={row.leader} {epochs} isr={line[4:]}"
    return parse(line).command


def answer_to(cluster, line, **options):
    """The pairs of the answer to a line that may have `override-policy=true`. Raises RefusedError."""
    request = parse(line)
    return cluster.do(request.command, override_policy=request.origin.override_policy, **options)


def run(cluster, *lines, **options):
    """The warning of the last line."""
    return [cluster.do(command_of(cluster, line), **options) for line in lines][-1].get("warning", "")


GRANT = "ACL ADD cluster/ principal=User:broker operation=CLUSTER_ACTION"
