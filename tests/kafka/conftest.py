"""Fixtures for tests of the Kafka listener."""

import tarfile
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import trio.testing

from tests.kafka.harness import KafkaServer, running_server
from tests.support.archives import ONLY_DATA
from yakt.metadata import commands as c
from yakt.metadata.request import Request


@pytest.fixture(scope="session")
def kafka_wire(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The frames that were recorded between Kafka's own brokers and controllers; see tests/testdata/README.md."""
    directory = tmp_path_factory.mktemp("kafka-wire")
    with tarfile.open(Path(__file__).parents[1] / "testdata" / "kafka-wire.tar.xz") as archive:
        archive.extractall(directory, **ONLY_DATA)
    return directory


@pytest.fixture
async def server(autojump_clock: trio.testing.MockClock) -> AsyncIterator[KafkaServer]:
    """The active controller of a cluster without brokers."""
    async with running_server() as found:
        yield found


@pytest.fixture
async def broker(server: KafkaServer) -> None:
    """Registers the broker 1 at `server`. It is not fenced."""
    await server.service.submit(Request(c.RegisterBroker(1, "h", 1, session_ms=86_400_000, alive=True)))
