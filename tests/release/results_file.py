"""The file in which git carries the results of the release tests, so that a clone resumes them.

Each line is a JSON object with the fields of one entry, and its `kind`. Lines are only ever appended.
"""

import json
import os
import sys
from pathlib import Path

from tests.release.results import Request, Result, Since

FILE = Path("tests/release/results.jsonl")
_KINDS = {kind.__name__: kind for kind in (Result, Request, Since)}


def read(kind):
    """The entries of one kind, the oldest first."""
    lines = FILE.read_text(encoding="utf-8", errors="replace").splitlines() if FILE.exists() else []
    entries = [_parse(line, number) for number, line in enumerate(lines, 1) if line.strip()]
    return [entry for entry in entries if type(entry) is kind]


def append(entry):
    with FILE.open("a", encoding="utf-8") as file:
        print(json.dumps({"kind": type(entry).__name__, **entry._asdict()}), file=file, flush=True)
        os.fsync(file.fileno())


def _parse(line, number):
    try:
        fields = dict(json.loads(line))
        return _KINDS[fields.pop("kind")](**fields)
    except (ValueError, TypeError, KeyError):
        sys.exit(f"{FILE}:{number}: this line is damaged, and could hide a failure: restore the file from git")
