"""Random messages of every API and version that simulated brokers offer."""

import random
from collections.abc import Sequence
from typing import Any

from yakt.lab.broker.apis import APIS
from yakt.wire.schema import Array, Bytes, Fixed, Nullable, String, Struct, Type

VERSIONS = [(api, version) for api in APIS.values() for version in range(api.min_version, api.max_version + 1)]


def sample(
    kind: Type, version: int, chance: random.Random, numbers: Sequence[int], texts: Sequence[str], *, nulls: float = 0
) -> Any:
    """A value made of these numbers and texts. `nulls` is the share of nulls, where they are allowed."""

    def of(kind: Type, name: str) -> Any:
        if (isinstance(kind, Nullable) or getattr(kind, "nullable", False)) and chance.random() < nulls:
            return None
        match kind:
            case Struct():
                return kind.cls(**{one.name: of(one.type, one.name) for one in kind.fields if one.is_in(version)})
            case Nullable():
                return of(kind.of, name)
            case Array():
                return tuple(of(kind.of, name) for _ in range(chance.randint(not nulls, 2)))
            case String():
                return chance.choice(texts)
            case Bytes():
                return chance.randbytes(chance.choice((3, 70)))
            case Fixed(code="?"):
                return chance.random() < 0.5
            case Fixed(code="16s"):
                return chance.randbytes(16)
            case Fixed() if name.endswith(("wait_ms", "timeout_ms")):
                return 6000 if name == "session_timeout_ms" else 1
            case Fixed(size=size, name=type_name):
                number = max(-(2 ** (8 * size - 1)), min(chance.choice(numbers), 2 ** (8 * size - 1) - 1))
                return abs(number) if type_name.startswith("u") else number
        raise AssertionError(kind)

    return of(kind, "")
