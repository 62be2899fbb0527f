"""Whether the Kafka listener still serves, and whether it has closed a connection."""

import trio
import trio.testing

from tests.kafka.harness import Client, KafkaServer
from yakt.kafka import apis
from yakt.kafka.messages import connections
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

PRINCIPAL = bytes(2) + codec_of(schema_of(connections.Principal), 0).encode(connections.Principal("User", "a"))
VERSIONS = connections.ApiVersionsRequest("probe", "1")


async def is_alive(server: KafkaServer) -> bool:
    """Whether another client is served."""
    client = await server.connect()
    return bool((await client.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0)


async def is_closed(client: Client) -> bool:
    try:
        await client.receive()
    except (EOFError, trio.BrokenResourceError):
        return True
    return False
