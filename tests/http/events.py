"""Reads a stream of server-sent events."""

import http.client

from tests.http.nodes import START_S


def read_events(port: int, path: str, count: int, headers: dict[str, str] | None = None) -> list[dict[str, str]]:
    """The fields of the first events of a stream."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=START_S)
    try:
        connection.request("GET", path, headers=headers or {})
        response = connection.getresponse()
        assert response.status == 200
        assert response.getheader("content-type", "").startswith("text/event-stream")
        found: list[dict[str, str]] = []
        event: dict[str, str] = {}
        while len(found) < count:
            line = response.readline().decode()
            assert line, f"the stream ended after {found}"
            line = line.rstrip("\n")
            if line:
                key, _, value = line.partition(": ")
                event[key] = value
            elif "data" in event:
                found.append(event)
                event = {}
            else:
                event = {}
        return found
    finally:
        connection.close()
