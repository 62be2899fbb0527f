"""Values that several tests of the chart share."""

from typing import Any

MONITORING_NAMESPACE = {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}
COMPANY: dict[str, Any] = {
    "commonLabels": {"team": "streaming", "example.com/cost-centre": 20261224},
    "serviceAccount": {"create": True, "annotations": {"example.com/role": "quorum"}},
    "extraEnv": [
        {"name": "TZ", "value": "Europe/Paris"},
        {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "agent", "key": "token"}}},
    ],
    "service": {
        "type": "LoadBalancer",
        "annotations": {"example.com/internal": True},
        "nodePorts": {"http": 30301},
        "externalTrafficPolicy": "Local",
        "loadBalancerClass": "example.com/internal",
        "loadBalancerSourceRanges": ["10.0.0.0/8"],
    },
    "networkPolicy": {
        "enabled": True,
        "allowExternal": False,
        "brokers": [{"podSelector": {"matchLabels": {"app": "kafka"}}}],
        "clients": [{"podSelector": {"matchLabels": {"app": "console"}}}],
        "monitoring": [{"namespaceSelector": MONITORING_NAMESPACE}],
        "allowExternalEgress": False,
        "extraEgress": [{"to": [{"podSelector": {"matchLabels": {"app": "kafka"}}}], "ports": [{"port": 9092}]}],
    },
}
"""All the values that a company's policies typically require, turned on."""
