"""The change of a single partition."""

from yakt.controller.partition_change import PartitionChangeBuilder


def build(state, row, target, election):
    return PartitionChangeBuilder(state).build(row, target, election)
