"""The findings of CHECK for what brokers and nodes are said to have told."""

from tests.ops.brokers.descriptions import described
from yakt.metadata.queries import CheckCluster
from yakt.ops.brokers.check.verdict import check_cluster
from yakt.ops.brokers.description import Inspection

CLUSTER = described([[11, 12]], count=2)
MS, HOURS, POLICY = "log.retention.ms", "log.retention.hours", "log.cleanup.policy"


def findings(cluster=CLUSTER, **told):
    answer = check_cluster(cluster, {}, Inspection(**told), CheckCluster(), 0)
    return {row.pairs["code"]: row.pairs for row in answer.rows}
