"""Certificates whose subjects have any encoding, also ones that the program `openssl` does not write."""

import ssl

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from yakt.net import der

UTF8, PRINTABLE, TELETEX, UNIVERSAL, BMP = 0x0C, 0x13, 0x14, 0x1C, 0x1E
ENCODINGS = {UTF8: "utf-8", PRINTABLE: "latin-1", TELETEX: "latin-1", UNIVERSAL: "utf-32-be", BMP: "utf-16-be"}
KINDS = {"CN": b"\x55\4\3", "O": b"\x55\4\x0a", "title": b"\x55\4\x0c"}
_PIECES = [*' \r\n\0\\,+=#"üöÃ¼\ufffd\ufeff😀扲潫敲', "00", "a", "A", "br", "broker", "CN=", "O=", "0c0161"]


def element(tag, *contents):
    joined = b"".join(contents)
    size = len(joined).to_bytes(1 if len(joined) < 256 else 2)
    return bytes([tag]) + (size if len(joined) < 128 else bytes([0x80 + len(size)]) + size) + joined


def string(tag, text):
    return element(tag, text.encode(ENCODINGS[tag]))


def subject(*parts):
    """Each part is a list of (kind, encoded value)."""
    attributes = ([element(0x30, element(6, KINDS[kind]), value) for kind, value in part] for part in parts)
    return element(0x30, *(element(0x31, *sorted(part)) for part in attributes))


def named(tag, text):
    return subject([("CN", string(tag, text))])


def random_subject(chance):
    """What a subject says, and one of its encodings."""
    said, parts = [], []
    for _ in range(chance.choice((1, 1, 1, 2))):
        kinds = sorted(chance.sample(["CN", "O", "title"], chance.choice((1, 1, 1, 2))))
        texts = [(kind, "".join(chance.choices(_PIECES, k=chance.randint(1, 3)))) for kind in kinds]
        said.append(tuple(texts))
        tags = [UTF8, BMP, UNIVERSAL] if any(max(text) > "\xff" for _, text in texts) else list(ENCODINGS)
        parts.append([(kind, string(chance.choice(tags), text)) for kind, text in texts])
    return tuple(said), subject(*parts)


def unsigned(encoded_subject):
    """As much of a certificate as is read for its subject."""
    return element(0x30, element(0x30, *[element(0x30)] * 4, encoded_subject))


def reissued(pem, ca_key, encoded_subject):
    """The text of a certificate with another subject. The CA signs with ECDSA and SHA-256."""
    certificate = ssl.PEM_cert_to_DER_cert(pem.read_text())
    signed, algorithm, _ = der.elements(next(der.elements(certificate)).contents)
    changed = element(0x30, signed.contents.replace(der.fields_of(certificate).subject.encoded, encoded_subject))
    signature = load_pem_private_key(ca_key.read_bytes(), None).sign(changed, ec.ECDSA(hashes.SHA256()))
    return ssl.DER_cert_to_PEM_cert(element(0x30, changed, algorithm.encoded, element(3, b"\0", signature)))
