"""With eligible leader replicas on, YAKt's controller decides about partitions as Kafka's newest does."""

from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from tests.kafka.lab import random_operations
from tests.kafka.lab.tools import Tools

pytestmark = [pytest.mark.processes, pytest.mark.slow]
SEEDS = range(2)
COUNT = 200


def test_random_operations(kafka_tools: Callable[[str], Tools], tmp_path: Path) -> None:
    release = kafka_tools(random_operations.VERSION).release
    random_operations.compile_java(release, tmp_path)
    for seed in SEEDS:
        with closing(random_operations.steps(release, tmp_path, seed, COUNT)) as told:
            found = random_operations.compare(told)
        assert found.difference is None, f"seed {seed}"
        assert found.equal >= COUNT / 2
