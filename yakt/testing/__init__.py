"""A Kafka cluster for tests, without Java: YAKt's controller with simulated brokers. docs/testing.md shows its use.

Names are imported when they are first used, because pytest loads `yakt.testing.fixtures` in every run.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from yakt.testing.cluster import KafkaCluster, KafkaClusterError, PartitionState

__all__ = ["KafkaCluster", "KafkaClusterError", "PartitionState"]


def __getattr__(name: str) -> Any:
    if name in __all__:
        return getattr(import_module("yakt.testing.cluster"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
