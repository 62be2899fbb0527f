"""Reads the few parts of a certificate in DER form that Python's `ssl` does not give as they are written. Pure."""

from collections.abc import Iterator
from itertools import islice
from typing import NamedTuple

_EXPLICIT_VERSION = 0xA0
"""The tag of a certificate's version, which may be left out."""
_LONG_LENGTH = 0x80


class Element(NamedTuple):
    """One value. `encoded` has its header too."""

    tag: int
    encoded: bytes
    contents: bytes


class Fields(NamedTuple):
    """The first fields of a certificate (RFC 5280, section 4.1)."""

    serial_number: Element
    algorithm: Element
    issuer: Element
    validity: Element
    subject: Element


def fields_of(certificate: bytes) -> Fields:
    """Raises ValueError, like `elements`."""
    [whole] = elements(certificate)
    signed = next(elements(whole.contents))
    fields = (element for element in elements(signed.contents) if element.tag != _EXPLICIT_VERSION)
    serial_number, algorithm, issuer, validity, subject = islice(fields, len(Fields._fields))
    return Fields(serial_number, algorithm, issuer, validity, subject)


def elements(data: bytes) -> Iterator[Element]:
    """Split data that OpenSSL has parsed before into consecutive elements.

    Raises ValueError for an element without a length. OpenSSL accepts that, but DER forbids it.
    """
    at = 0
    while at < len(data):
        start, size, at = at, data[at + 1], at + 2
        if size == _LONG_LENGTH:
            raise ValueError("the certificate is not in DER form, because a value has no length")
        if size > _LONG_LENGTH:
            count = size - _LONG_LENGTH
            size, at = int.from_bytes(data[at : at + count], "big"), at + count
        yield Element(data[start], data[start : at + size], data[at : at + size])
        at += size


def object_identifier(data: bytes) -> str:
    """The numbers of an object identifier, with dots between them."""
    numbers, number = list[int](), 0
    for byte in data:
        number = number << 7 | byte & 0x7F
        if not byte & 0x80:
            numbers.append(number)
            number = 0
    first = min(numbers[0] // 40, 2)
    return ".".join(map(str, (first, numbers[0] - 40 * first, *numbers[1:])))
