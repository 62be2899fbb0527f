"""TOKEN …: list and delete delegation tokens."""

from yakt.line.arguments import Text
from yakt.line.common_options import FULL
from yakt.line.registry import Argument, CommandSpec, Option
from yakt.metadata.commands import DeleteToken
from yakt.metadata.queries import ListTokens

TOKENS = (
    CommandSpec(
        name="TOKEN LIST",
        kind="read",
        text="List the delegation tokens. Their timestamps are in ms.",
        command=ListTokens,
        options=(
            Option(key="owner", type=Text(32767, low=1, form="TYPE:NAME"), text="only tokens of this owner"),
            FULL,
        ),
        paged=True,
        rows=("token",),
        reply=("count", "offset"),
        notes=(
            "Clients create and renew tokens through a broker, if the nodes have key_file in [tokens].",
            "By default, an expired token is removed within an hour.",
        ),
    ),
    CommandSpec(
        name="TOKEN DELETE",
        kind="write",
        text="Delete a delegation token.",
        command=DeleteToken,
        arguments=(Argument(name="id", type=Text(1024, low=1), text="the id of the token"),),
        reply=("offset",),
    ),
)
