"""Nodes that behave like controllers which Kafka 3.9 has formatted, instead of having YAKt's safer defaults.

Brokers of all supported releases can then join in any order. Each test enables the features and the min ISR that it is
about. tests/kafka/real/test_defaults.py tests YAKt's own defaults.
"""

import attrs

from yakt.lab.dev.configs import dev_configs

CONTROLLER = {"default_replication": 1, "min_insync_replicas": 1, "protect_internal_topics": False}


def configs_like_kafka(directory, **options):
    """`dev_configs` with the levels of Kafka 3.9, and Kafka's defaults."""
    return tuple(
        attrs.evolve(
            config,
            cluster=attrs.evolve(config.cluster, release_version="3.9"),
            controller=attrs.evolve(config.controller, **CONTROLLER),
        )
        for config in dev_configs(directory, **options)
    )
