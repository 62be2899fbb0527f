"""Lets all nodes share one file, by supporting `${NAME}` in ids and addresses, and a node's id from outside the file.

Paths and principals are left as they are. Earlier releases took `${NAME}` literally there, so replacing it would
separate a node from its data directory.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from yakt.config.cluster_id import LITERAL
from yakt.config.toml_lines import TomlPath

ID_VARIABLE = "YAKT_NODE_ID"
_REFERENCE = re.compile(r"\$\{([A-Za-z_][A-Za-z0-9_]*)\}")
_NUMBER = re.compile(r"[0-9]{1,20}")
_KEYS = ("id", "address", "listen", "advertised", "names")


def fill_in(document: dict[str, Any], environment: Mapping[str, str], node_id: int | None) -> dict[TomlPath, str]:
    """Replace the variables in a parsed file, and give the node its id. Returns what is wrong, by its place.

    The id is `node_id`, else that of the file, else `$YAKT_NODE_ID`.
    """
    node = document.get("node")
    if isinstance(node, dict) and node_id is not None:
        node["id"] = node_id
    elif isinstance(node, dict) and "id" not in node and environment.get(ID_VARIABLE):
        node["id"] = f"${{{ID_VARIABLE}}}"
    faults: dict[TomlPath, str] = {}
    for path, holder in list(_texts(document, ())):
        text = holder[path[-1]]
        names = _REFERENCE.findall(text)
        if not names or path[-1] == LITERAL or not any(step in _KEYS for step in path[-2:]):
            continue
        if missing := [name for name in names if not environment.get(name)]:
            faults[path] = f'"{text}" needs the environment variable {missing[0]}, which is not set'
            continue
        holder[path[-1]] = value = _REFERENCE.sub(lambda found: environment[found[1]], text).strip()
        if path[-1] != "id" or path == ("cluster", "id"):
            continue
        if _NUMBER.fullmatch(value):
            holder["id"] = int(value)
        else:
            faults[path] = f'a whole number is needed, but {text} is "{value[:40]}"'
    return faults


def _texts(holder: Any, path: TomlPath) -> Iterator[tuple[TomlPath, Any]]:
    """The place of each text, with the table or array that holds it. No setting lies deeper than a voter's address."""
    for key, value in holder.items() if isinstance(holder, dict) else enumerate(holder):
        if isinstance(value, str):
            yield (*path, key), holder
        elif isinstance(value, dict | list) and len(path) < 3:
            yield from _texts(value, (*path, key))
