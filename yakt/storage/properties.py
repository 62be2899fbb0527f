"""Reads a file of Java properties that a person has written or edited."""

import json
import re
from pathlib import Path

from yakt.errors import CodecError
from yakt.storage.format import parse_properties

SIZE_MAX = 1 << 20
_INVISIBLE = re.compile(rb"(?m)(?:^|(?<=\r))(?:[ \t]|\xef\xbb\xbf|\xe2\x80\x8b|\xc2\xa0)+")
"""What editors and web pages put before a key: byte order marks, and spaces without a width or a break, in UTF-8."""


def read_properties(path: Path) -> dict[str, str]:
    """As Java reads them, in ISO-8859-1. What an editor has saved with a byte order mark is read as it was meant.

    Raises ValueError, whose message is to follow the name of the file.
    """
    try:
        with path.open("rb") as file:
            data = file.read(SIZE_MAX + 1)
        if len(data) > SIZE_MAX:
            raise ValueError(f"it is longer than {SIZE_MAX} bytes")
        if not (encoding := json.detect_encoding(data)).startswith("utf-8"):
            data = data.decode(encoding).encode()
        if b"\0" in data:
            raise ValueError("it has zero bytes: save it as text in UTF-8")
        pairs = parse_properties(_INVISIBLE.sub(b"", data))
        return {key: value.encode("utf-16", "surrogatepass").decode("utf-16") for key, value in pairs.items()}
    except OSError as exc:
        raise ValueError(f"cannot be read: {exc.strerror}") from None
    except (CodecError, ValueError) as exc:
        raise ValueError(f"is no file of Java properties: {exc}") from None
