"""Selects the keys of one principal from a keytab. Pure.

MIT's manual describes the bytes under "Keytab file format". After the version, each entry has a signed size, and a
negative size marks a deleted entry. An entry starts with the number of components, the realm and the components.
"""

_VERSION = b"\x05\x02"


def with_only(keytab: bytes, principal: str) -> bytes | None:
    """A keytab with the entries of a principal such as `kafka/k1@EXAMPLE.COM`; None if there is no such entry."""
    if not keytab.startswith(_VERSION):
        return None
    name = _encoded(principal)
    kept = []
    start = len(_VERSION)
    while size := int.from_bytes(keytab[start : start + 4], signed=True):
        end = start + 4 + abs(size)
        if size > 0 and keytab.startswith(name, start + 4, end):
            kept.append(keytab[start:end])
        start = end
    return _VERSION + b"".join(kept) if kept else None


def _encoded(principal: str) -> bytes:
    name, _, realm = principal.encode().rpartition(b"@")
    components = name.split(b"/")
    texts = [len(text).to_bytes(2) + text for text in (realm, *components)]
    return len(components).to_bytes(2) + b"".join(texts)
