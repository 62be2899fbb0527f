"""`yakt dev --topic`: creates topics when the brokers have started, and waits until real brokers know them."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import closing

import attrs
import trio

from yakt.client.trio_client import open_client
from yakt.errors import RefusedError, YaktError
from yakt.kafka.client import READING, ClientSettings, open_connection
from yakt.kafka.messages.replicas import MetadataRequest, MetadataRequestTopic
from yakt.lab.broker.apis import METADATA
from yakt.lab.broker.options import checked_topics
from yakt.lab.dev.processes import ProcessError, Report
from yakt.net.address import Address

TIMEOUT_S = 60.0
RETRY_S = 0.05


def read_topics(words: Iterable[str]) -> dict[str, int | None]:
    """The number of partitions of each topic in words of the form NAME or NAME:PARTITIONS. Raises ValueError."""
    topics: dict[str, int | None] = {}
    for word in words:
        name, colon, count = word.partition(":")
        if "=" in word or "," in word or (colon and not (count.isascii() and count.isdigit())):
            raise ValueError(f"{word!r} is not NAME or NAME:PARTITIONS, such as orders:6; repeat the flag for more")
        partitions = int(count) if colon else None
        if topics.setdefault(name, partitions) != partitions:
            raise ValueError(f"{name} is given twice with different numbers of partitions; remove one")
    return checked_topics(topics)


async def create_topics(servers: Sequence[Address], topics: Mapping[str, int | None], say: Report) -> None:
    """Create the topics that are missing. One that exists from an earlier run is not changed. Raises ProcessError."""
    async with open_client(servers, timeout=TIMEOUT_S) as client:
        for name, partitions in topics.items():
            try:
                try:
                    created = await client.ask("TOPIC CREATE", name, partitions=partitions)
                    say(f"The topic {name} was created with {_partitions(created.pairs['partitions'])}.")
                except RefusedError as exc:
                    if exc.code != "TOPIC_EXISTS":
                        raise
                    existing = (await client.ask("TOPIC SHOW", name)).pairs["count"]
                    say(_describe_existing(name, int(str(existing)), partitions))
            except YaktError as exc:
                raise ProcessError(f"--topic {name}: the topic cannot be created: {exc}") from None


def _partitions(count: object) -> str:
    return "1 partition" if count == 1 else f"{count} partitions"


def _describe_existing(name: str, existing: int, wanted: int | None) -> str:
    fact = f"The topic {name} already exists with {_partitions(existing)}"
    if wanted is None or wanted == existing:
        return f"{fact}."
    if wanted > existing:
        return f"{fact}, not {wanted}. To add partitions, type: partition add {name} count={wanted}"
    return f"{fact}, not {wanted}. Kafka cannot remove partitions; delete the topic and create it again."


async def wait_until_known(brokers: Iterable[Address], topics: Collection[str], login: ClientSettings) -> None:
    """Wait until each real broker names a leader for every partition of these topics. Raises ProcessError.

    A broker learns about a topic shortly after the controller has created it. A client that asked in between would be
    told that the topic does not exist.
    """
    settings = attrs.evolve(login, client_id="yakt-dev", sendable=(*READING, METADATA), role="broker")
    request = MetadataRequest(tuple(MetadataRequestTopic(name=name) for name in topics), False)
    for address in brokers:
        try:
            with trio.fail_after(TIMEOUT_S), closing(await open_connection(address, settings)) as connection:
                while any(  # noqa: ASYNC110, because Kafka's protocol cannot wait for a change of metadata
                    topic.error_code or any(one.leader_id < 0 for one in topic.partitions)
                    for topic in (await connection.ask(METADATA, request)).topics
                ):
                    await trio.sleep(RETRY_S)
        except (YaktError, trio.TooSlowError) as exc:
            why = str(exc) or f"a partition still has no leader after {TIMEOUT_S:g} s"
            raise ProcessError(f"--topic: cannot confirm that the topics are ready at {address}: {why}") from None
