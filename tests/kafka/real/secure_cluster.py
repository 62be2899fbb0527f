"""The settings and users of a real cluster with TLS and logins."""

from collections.abc import Iterable, Mapping
from pathlib import Path

import attrs

from tests.kafka.lab.tools import ToolResult, Tools
from tests.support.recipes import blocks
from yakt.config.settings import AccessConfig, Config, Listener
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.secure import secured
from yakt.net.address import Address

HOST = "127.0.0.1"
PASSWORDS = {"admin": "a b c", "broker": "franz", "alice": "wonderland"}
BROKER, _, BROKER_WITH_PASSWORD, CLIENT_WITH_PASSWORD = blocks("without-init.md", "properties")
"""The properties that the manual tells readers to copy."""
IN_PLAIN = {"SCRAM-SHA-512": "PLAIN", "scram-sha-512": "plain", "scram.Scram": "plain.Plain"}
"""What differs in properties for another mechanism."""


def for_known_users(config: Config, certs: Path, brokers: Iterable[int] = (11,)) -> Config:
    """A node that serves known users only; the administrator is the only one who may do everything."""
    web = Address(HOST, config.line.listen.port + 100)
    [config] = secured([attrs.evolve(config, http=Listener(web, web))], certs, brokers)
    return attrs.evolve(config, access=AccessConfig(required=True, super_users=("User:admin",)))


def filled_in(text: str, words: Mapping[str, str]) -> str:
    """Properties of the manual with the words of this test."""
    for word, ours in words.items():
        text = text.replace(word, ours)
    return text


def write_keystore(broker: BrokerProcess, certs: Path) -> Path:
    """Join a broker's key with its certificate."""
    store = certs / f"broker{broker.id}.keystore"
    store.touch(mode=0o600)
    store.write_text("".join(store.with_suffix(suffix).read_text() for suffix in (".key", ".pem")))
    return store


def secure_broker(broker: BrokerProcess, certs: Path, mechanism: str) -> None:
    """Have a broker follow the manual. It logs in at the nodes with this mechanism."""
    store = write_keystore(broker, certs)
    words = {f"{HOST}:9092": broker.address, "certs/": f"{certs}/", "…": PASSWORDS["broker"]}
    lines = filled_in(BROKER + BROKER_WITH_PASSWORD, {"broker11.keystore": store.name, **words}).splitlines()
    if mechanism == "PLAIN":
        lines = [filled_in(line, IN_PLAIN) if ".controller." in line else line for line in lines]
    broker.more = {**broker.more, **dict(line.split("=", 1) for line in lines)}


@attrs.frozen
class User:
    """Somebody who uses Kafka's tools with a password. `server` is the option that says where to connect."""

    name: str
    server: tuple[str, str]
    certs: Path
    tools: Tools
    mechanism: str = "SCRAM-SHA-512"

    def write_properties(self, more: str = "") -> Path:
        """Write a file for `--command-config` with the properties of the manual, and `more` of them."""
        words = {'"admin"': f'"{self.name}"', "…": PASSWORDS[self.name], "certs/": f"{self.certs}/"}
        properties = self.certs / "client.properties"
        properties.write_text(filled_in(CLIENT_WITH_PASSWORD, {**words, "SCRAM-SHA-512": self.mechanism}) + more)
        return properties

    def run(self, tool: str, *arguments: str, stdin: str = "", more: str = "") -> ToolResult:
        """Run a tool with the properties of the manual, and `more` of them."""
        properties = self.write_properties(more)
        option = {"console-producer": "--producer.config", "console-consumer": "--consumer.config"}.get(tool)
        return self.tools.run(
            tool, *self.server, option or "--command-config", str(properties), *arguments, stdin=stdin
        )
