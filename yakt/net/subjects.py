"""Turns the subject of a certificate into text, as `X500Principal.getName` of Java 25 does. Pure.

The text becomes a user's name, so different subjects must never give the same text. Each string is therefore decoded
by its tag, and bytes that do not decode raise ValueError, where Java would put a replacement character.

Releases up to 0.11.0 decoded every value as UTF-8, as Java 17.0.15 does. The option `garbled` gives that name.
"""

from yakt.net import der

_COMMON_NAME = "2.5.4.3"
_KEYWORDS = {
    _COMMON_NAME: "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.25": "DC",
    "0.9.2342.19200300.100.1.1": "UID",
}
"""The attributes that have a short name in RFC 2253, by their object identifiers."""
_ENCODINGS = {
    0x0C: "utf-8",  # UTF8String
    0x13: "latin-1",  # PrintableString
    0x14: "latin-1",  # TeletexString
    0x16: "latin-1",  # IA5String
    0x1B: "latin-1",  # GeneralString
    0x1E: "utf-16-be",  # BMPString
}
"""By tag. Java writes a value with any other tag in hexadecimal."""
_ENCODINGS_OF_COMMON_NAME = {
    **_ENCODINGS,
    0x12: "ascii",  # NumericString
    0x1A: "ascii",  # VisibleString
    0x1C: "utf-32-be",  # UniversalString
}
"""A common name by itself is not escaped, so a hexadecimal form could equal another name."""


def format_subject(certificate: bytes, *, garbled: bool = False) -> str:
    """The subject by RFC 2253, with the last part first: CN=alice,OU=ops,O=Example. Raises ValueError.

    Attributes without a short name there have their object identifier and a value in hexadecimal.
    """
    parts = ["+".join(_format(kind, value, garbled) for kind, value in part) for part in _parts(certificate)]
    return ",".join(reversed(parts))


def common_name(certificate: bytes, *, garbled: bool = False) -> str:
    """The last common name of the subject; "" if it has none. Raises ValueError."""
    names = [value for part in _parts(certificate) for kind, value in part if kind == _COMMON_NAME]
    if not names:
        return ""
    text = _decode(names[-1], _ENCODINGS_OF_COMMON_NAME, garbled)
    if text is None:
        raise ValueError("the common name is not a string")
    return text


def _parts(certificate: bytes) -> list[list[tuple[str, der.Element]]]:
    """The parts of the subject. Each attribute has its object identifier and its value."""
    parts = []
    for part in der.elements(der.fields_of(certificate).subject.contents):
        attributes = [der.elements(attribute.contents) for attribute in der.elements(part.contents)]
        parts.append([(der.object_identifier(kind.contents), value) for kind, value in attributes])
    return parts


def _format(kind: str, value: der.Element, garbled: bool) -> str:
    keyword = _KEYWORDS.get(kind)
    text = None if keyword is None else _decode(value, _ENCODINGS, garbled)
    return f"{keyword or kind}=#{value.encoded.hex()}" if text is None else f"{keyword}={_escape(text)}"


def _decode(value: der.Element, encodings: dict[int, str], garbled: bool) -> str | None:
    """The text of a value; None if `encodings` lacks its tag."""
    if garbled:
        return value.contents.decode(errors="replace")
    return value.contents.decode(encodings[value.tag]) if value.tag in encodings else None


def _escape(value: str) -> str:
    escaped = "".join(f"\\{character}" if character in ',=+<>#;"\\' else character for character in value)
    middle = escaped.strip(" \r")
    before = len(escaped) - len(escaped.lstrip(" \r"))
    around = (escaped[:before], escaped[before + len(middle) :])
    first, last = ("".join(f"\\{character}" for character in spaces) for spaces in around)
    return f"{first}{middle}{last}".replace("\0", "\\00")
