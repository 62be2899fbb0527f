"""Reuses what `yakt init` and `yakt apply` work out from a file, as long as the content of the file is the same.

Hundreds of tests edit one file in a copy of the same directory. They would spend half their time on the other files.
"""

from functools import lru_cache

from yakt.ops.apply import keys
from yakt.ops.directory import merging

_real_scan = merging._scan
_real_handshake = keys._shake_hands
_passed_handshakes = set()


def reuse_results(monkeypatch):
    monkeypatch.setattr(merging, "_scan", lambda path, text: iter(_entries(path, text)))
    monkeypatch.setattr(keys, "_shake_hands", _shake_hands_once)


@lru_cache(maxsize=256)
def _entries(path, text):
    return tuple(_real_scan(path, text))


def _shake_hands_once(certificate, key, authorities, host):
    """A handshake that has passed is not repeated, so a test cannot wait for that certificate to expire."""
    inputs = certificate.read_bytes(), key.read_bytes(), authorities, host
    if inputs not in _passed_handshakes:
        _real_handshake(certificate, key, authorities, host)
        _passed_handshakes.add(inputs)
