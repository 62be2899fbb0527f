"""Carries Kafka's settings of delegation tokens over to a node, and compares the two. No message repeats a key."""

from collections.abc import Callable, Container, Iterator, Mapping
from pathlib import Path

from yakt.config.settings import TokensConfig
from yakt.config.token_key import read_token_key
from yakt.ops.migration.property_advice import IN_A_COPY

SECRET_KEY = "delegation.token.secret.key"
_MASTER_KEY = "delegation.token.master.key"
"""The older name, which Kafka 3.9 reads if the newer one is not set at all."""
TIMES = {
    "delegation.token.max.lifetime.ms": "max_lifetime_ms",
    "delegation.token.expiry.time.ms": "expiry_time_ms",
    "delegation.token.expiry.check.interval.ms": "expiry_check_interval_ms",
}
"""The setting in [tokens] for each of Kafka's properties. The defaults are the same."""
KEY_DIRECTORY = Path("/etc/yakt")
_KEY_SUFFIX = ".token-key"


def take_key(properties: Container[str], take: Callable[[str], str]) -> bytes:
    """The bytes from which Kafka computes HMACs; empty if tokens are disabled. `take` returns a trimmed value."""
    older = take(_MASTER_KEY)
    text = take(SECRET_KEY) if SECRET_KEY in properties else older
    return text.encode()


def written_key_file(node_file: Path) -> Path:
    """Where `example-config` writes the key."""
    return node_file.with_suffix(_KEY_SUFFIX)


def installed_key_file(node_id: int) -> Path:
    """Where the printed steps install the key. The working directory may be temporary, or closed to the node's user."""
    return KEY_DIRECTORY / f"node{node_id}{_KEY_SUFFIX}"


def obstacles(kafkas_key: bytes, translated: Mapping[str, object], config: TokensConfig) -> Iterator[str]:
    """How the node would treat tokens differently from Kafka. `translated` is the table that the properties give."""
    if not kafkas_key:
        if config.key_file is not None:
            yield f"only the node has a token key: remove key_file from [tokens], or write {SECRET_KEY} {IN_A_COPY}"
        return

    yield from _key_obstacles(kafkas_key, config.key_file)
    for name, setting in TIMES.items():
        kafkas = translated.get(setting, getattr(TokensConfig(), setting))
        if getattr(config, setting) != kafkas:
            yield f"the node differs from Kafka's {name}: set {setting} = {kafkas} in [tokens]"


def _key_obstacles(kafkas_key: bytes, file: Path | None) -> Iterator[str]:
    advice = "translate the properties again, and install the key file as the printed steps say"
    if file is None:
        yield f"Kafka has {SECRET_KEY}, but [tokens] has no key_file, so no token could be renewed: {advice}"
        return
    try:
        key = read_token_key(file)
    except ValueError as exc:
        yield f"{exc} @ $.tokens.key_file"
        return
    if key != kafkas_key:
        yield f'"{file}" differs from {SECRET_KEY}, so brokers would refuse the tokens of this node: {advice}'
