"""Adds voters to the text of a configuration, and keeps all else in it."""

import re
from collections.abc import Mapping

from yakt.config.file import parse_config
from yakt.errors import ConfigError
from yakt.ids import NodeId
from yakt.net.address import Address

_ARRAY = re.compile(
    r"""^[ \t]*voters[ \t]*=[ \t]*\[(?:\s|\#[^\n]*\n|(?P<last>,|\{(?:[^}"']|"[^"]*"|'[^']*')*\}))*\]""",
    re.MULTILINE,
)


def with_voters(text: str, source: str, voters: Mapping[NodeId, Address]) -> str:
    """The text `source`, in which `voters` also names those of these nodes that it lacks. Raises ConfigError."""
    named = {voter.id for voter in parse_config(text, source).cluster.voters}
    added = [f'{{ id = {node}, address = "{voters[node]}" }}' for node in sorted(voters.keys() - named)]
    if not added:
        return text
    if (found := _ARRAY.search(text)) is None:
        raise ConfigError([f"{source}: cluster.voters cannot be changed here: add {', '.join(added)} to it yourself"])
    last, end = found.end("last"), found.end() - 1
    before = text[:last] + ("" if found["last"] == "," else ",") + text[last:end]
    if "\n" in found[0]:
        newline = "\r\n" if "\r\n" in found[0] else "\n"
        made = before.rstrip() + "".join(f"{newline}    {one}," for one in added) + newline + text[end:]
    else:
        made = f"{before.rstrip()} {', '.join(added)}{text[end:]}"
    parse_config(made, f"{source}, with more voters")
    return made
