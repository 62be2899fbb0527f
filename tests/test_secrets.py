"""A password is in no file, log line or reply of any node."""

from pathlib import Path

import pytest
import trio

from tests.support.cluster import HANGS_S, real_cluster
from yakt.client.trio_client import open_client

pytestmark = pytest.mark.processes

PASSWORD = "Zaphod-ärger-42"


def files_with(directory: Path, secret: bytes) -> list[str]:
    """The files below the directory that contain the text."""
    return [str(path) for path in directory.rglob("*") if path.is_file() and secret in path.read_bytes()]


@pytest.mark.slow
async def test_a_password_is_not_stored_or_logged_by_any_node(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, 3) as cluster:
        with trio.fail_after(HANGS_S):
            for node in cluster.nodes.values():  # one leads, the others forward
                async with open_client(str(node.line_address), timeout=HANGS_S) as client:
                    await client.ask_line(
                        f'SCRAM SET user{node.id} password="{PASSWORD}" request=r{node.id} by=ann timeout=60000'
                    )
            async with open_client(str(cluster.node(1).line_address), timeout=HANGS_S) as client:
                assert len((await client.ask_line("SCRAM LIST timeout=60000")).rows) == 3
                await client.ask_line("SNAPSHOT CREATE wait=true timeout=60000")  # each node shows its own log
                log = await client.ask_line("LOG from=0 timeout=60000")
                made = [row.pairs for row in log.rows if row.pairs["kind"] == "UserScramCredentialRecord"]
                assert [pairs["by"] for pairs in made] == ["ann"] * 3
                assert all(pairs["fields"]["storedKey"] == "[redacted]" for pairs in made)  # type: ignore[index,call-overload]
                # Many in one submission, as a script sends them.
                async with trio.open_nursery() as nursery:
                    for number in range(24):
                        nursery.start_soon(
                            client.ask_line, f"SCRAM SET many{number} password=p mechanism=SCRAM-SHA-512 timeout=60000"
                        )
                assert len((await client.ask_line("SCRAM LIST timeout=60000")).rows) == 27
    assert files_with(tmp_path, b"user2")  # the search does find what is stored
    assert files_with(tmp_path, PASSWORD.encode()) == []
    assert files_with(tmp_path, b"rger-42") == []
