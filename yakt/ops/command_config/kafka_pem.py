"""Rewrites PEM text that Kafka reads into the strict form that OpenSSL needs. Pure.

Kafka's `DefaultSslEngineFactory.PemParser` ignores all white space in a block, its header lines, the number of dashes,
and any text between the blocks.
"""

import re

_BLOCK = re.compile(
    r"-BEGIN\s{0,9}([A-Z0-9 ]{1,40})-++(?:\s*+[\w-]++:[^\r\n]{0,999}+)*+([A-Za-z0-9+/=\s]*+)-++END", re.ASCII
)


def normalized(text: str) -> str:
    """Only the complete blocks, without headers, and with lines of 64 characters."""
    lines = []
    for words, body in _BLOCK.findall(text):
        label = " ".join(words.split()).removeprefix("X509 ")
        encoded = "".join(body.split())
        encoded += "=" * (-len(encoded) % 4)
        lines += [f"-----BEGIN {label}-----", *re.findall(".{1,64}", encoded), f"-----END {label}-----"]
    return "".join(f"{line}\n" for line in lines)
