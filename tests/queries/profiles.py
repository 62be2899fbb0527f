"""The settings of a node in which CHECK finds nothing."""

from yakt.metadata.findings import NodeProfile

GOOD_NODE = NodeProfile(
    ports_without_tls=(),
    ports_without_login=(),
    requires_login=True,
    has_anonymous_super_user=False,
    allows_without_acl=False,
    has_metrics=True,
    default_replication=3,
    allows_unclean_elections=False,
    detects_crashes=True,
    demotes_brokers=True,
    protects_internal_topics=True,
)
