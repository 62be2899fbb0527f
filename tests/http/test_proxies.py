"""The routes over HTTP/1.0, which nginx speaks to a server unless told otherwise, and behind nginx itself."""

import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.http.events import read_events
from tests.http.nodes import START_S, Nodes, request, until
from yakt.http.rest.routes import ROUTES

pytestmark = [pytest.mark.processes, pytest.mark.external]

NGINX = shutil.which("nginx") or "/usr/sbin/nginx"
CONFIG = """
daemon off;
master_process off;
pid {directory}/pid;
error_log stderr;
events {{}}
http {{
    access_log off;
    client_body_temp_path {directory}/body;
    proxy_temp_path {directory}/proxy;
    fastcgi_temp_path {directory}/fastcgi;
    uwsgi_temp_path {directory}/uwsgi;
    scgi_temp_path {directory}/scgi;
    server {{
        listen 127.0.0.1:{port};
        location / {{ proxy_pass http://127.0.0.1:{node_port}; }}
    }}
}}
"""


def exchange(port: int, method: str, path: str, body: bytes = b"") -> bytes:
    """Send a request over HTTP/1.0, and return all that comes until the server closes the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=START_S) as connection:
        connection.sendall(f"{method} {path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
        answer = b""
        while data := connection.recv(65536):
            answer += data
        return answer


def test_every_route_answers_over_http_1_0_and_closes(nodes: Nodes) -> None:
    port = nodes[1].port
    paths = [(spec.method, spec.path.replace("{", "").replace("}", "")) for spec in ROUTES]
    paths += [("GET", path) for path in ("/", "/docs", "/livez", "/metrics", "/openapi.json", "/readyz", "/status")]
    for method, path in paths:
        head, _, body = exchange(port, method, path, b"{}" if method in ("POST", "PATCH") else b"").partition(
            b"\r\n\r\n"
        )
        assert head.startswith(b"HTTP/1.1 "), (method, path)
        assert body, (method, path)


def test_lines_are_answered_over_http_1_0(nodes: Nodes) -> None:
    answer = exchange(nodes[1].port, "POST", "/v1/lines", b"PING\nTOPIC LIST limit=1\n")
    assert answer.startswith(b"HTTP/1.1 200 ")
    assert answer.count(b'"_":"ok"') == 2


@pytest.fixture
def nginx_port(nodes: Nodes, tmp_path: Path) -> Iterator[int]:
    """The port of an nginx in front of a node, with no settings but `proxy_pass`."""
    if not Path(NGINX).exists():
        pytest.skip("nginx is not installed")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    config = tmp_path / "nginx.conf"
    config.write_text(CONFIG.format(directory=tmp_path, port=port, node_port=nodes[0].port))
    with subprocess.Popen([NGINX, "-p", tmp_path, "-c", config], stderr=subprocess.PIPE) as process:
        try:
            until(lambda: request(port, "GET", "/livez").status == 200)
            yield port
        finally:
            process.terminate()


def test_events_arrive_at_once_behind_nginx(nodes: Nodes, nginx_port: int) -> None:
    since = nodes[0].get("/status").body["applied"]
    assert nodes[0].post("/v1/topics", {"name": "behind-nginx"}).status == 201
    (event,) = read_events(nginx_port, f"/v1/watch?since={since}&kind=topic", 1)
    assert "behind-nginx" in event["data"]


def test_reads_writes_and_lines_work_behind_nginx(nginx_port: int) -> None:
    assert request(nginx_port, "POST", "/v1/topics", {"name": "through-nginx"}).status == 201
    assert request(nginx_port, "GET", "/v1/topics/through-nginx").status == 200
    assert '"_":"ok"' in request(nginx_port, "POST", "/v1/lines", b"PING\n").body


def test_the_page_may_write_behind_nginx(nginx_port: int) -> None:
    """nginx replaces the Host header, so that the page's origin no longer matches it."""
    headers = {"Origin": f"http://localhost:{nginx_port}", "Sec-Fetch-Site": "same-origin"}
    assert request(nginx_port, "POST", "/v1/lines", b"PING\n", headers=headers).status == 200
    headers["Sec-Fetch-Site"] = "cross-site"
    assert request(nginx_port, "POST", "/v1/lines", b"PING\n", headers=headers).status == 403
