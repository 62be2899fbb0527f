"""The host names under which a node answers browsers."""

from pathlib import Path

import attrs
import pytest

from tests.config.samples import SMALL
from yakt.config.file import parse_config
from yakt.config.settings import Listener
from yakt.errors import RefusedError
from yakt.http.host_check import refuse_foreign
from yakt.lab.dev.configs import dev_configs
from yakt.net.address import Address
from yakt.net.credentials import Credentials
from yakt.ops.certs import make_authority, make_certificates
from yakt.server.http_listener import HostNames, host_names

NAMES = frozenset({"node1.lan", "box"})


@pytest.mark.parametrize(
    "host",
    ["127.0.0.1:7301", "10.0.0.7", "[::1]:7301", "[::1]", "localhost:8080", "Localhost", "a.localhost:1",
     "node1.lan:7301", "NODE1.lan.:7301", "box", ""],
)  # fmt: skip
def test_a_node_answers_under_its_addresses_and_names(host: str) -> None:
    refuse_foreign("GET", {"host": host}, NAMES)
    refuse_foreign("POST", {"host": host, "origin": f"http://{host}"}, NAMES)
    with pytest.raises(RefusedError, match="another origin"):
        refuse_foreign("POST", {"host": host, "origin": "http://evil.example"}, NAMES)


def test_a_request_without_a_host_is_accepted() -> None:
    refuse_foreign("POST", {}, NAMES)


@pytest.mark.parametrize(
    "host", ["evil.example:7301", "evil.example", "localhost.evil.example", "127.0.0.1.evil.example", "lan", "1:2:3"]
)
def test_a_foreign_name_that_points_to_the_node_is_refused(host: str) -> None:
    for method in ("GET", "POST"):
        with pytest.raises(RefusedError, match="not a known name"):
            refuse_foreign(method, {"host": host, "origin": f"http://{host}"}, NAMES)


def test_a_node_answers_under_its_advertised_name(tmp_path: Path) -> None:
    config, *_ = dev_configs(tmp_path, nodes=3, base_port=7100)
    listener = Listener(Address("0.0.0.0", 7301), Address("Node1.LAN", 7301))
    refuse_foreign("GET", {"host": "node1.lan:7301"}, host_names(attrs.evolve(config, http=listener)))


def test_a_node_answers_under_the_names_of_its_certificate_and_those_that_are_listed(tmp_path: Path) -> None:
    make_authority(tmp_path)
    make_certificates(tmp_path, {1: ["yakt.example"]}, [])
    credentials = Credentials(tmp_path / "node1.pem", tmp_path / "node1.key", tmp_path / "ca.pem")
    config = parse_config(SMALL + '[http]\nnames = ["Proxy.Example.", "*.pods.example"]\n', "f")
    names = HostNames(host_names(config), credentials)
    for host in ("yakt.example:7301", "YAKT.example.", "proxy.example", "a.pods.example:1"):
        refuse_foreign("GET", {"host": host}, names)
    for host in ("a.yakt.example", "pods.example", "a.b.pods.example"):
        with pytest.raises(RefusedError, match="add the name to `names`"):
            refuse_foreign("GET", {"host": host}, names)
