"""Decodes text files as editors on all systems save them."""

import json


def decode_text(data: bytes) -> str:
    """Decode a text whose first character is ASCII or a byte order mark: UTF-8, or UTF-16, which its zero bytes show.
    Line ends become LF, and a byte order mark is removed.

    Raises ValueError, whose message has the line of the first byte that is not UTF-8.
    """
    encoding = json.detect_encoding(data)
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as exc:
        if not encoding.startswith("utf-8"):
            raise ValueError(f"the {encoding.upper()} text is corrupt: save it as UTF-8") from None
        line = data.count(b"\n", 0, exc.start) + 1
        raise ValueError(
            f"line {line} has the byte 0x{data[exc.start]:02x}, which is not UTF-8: save the text as UTF-8"
        ) from None
    return text.replace("\r\n", "\n").replace("\r", "\n")
