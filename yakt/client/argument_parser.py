"""The parser of every subcommand. Unlike argparse's own, it notices empty and repeated values.

An empty value usually comes from an unset variable, as in `--server "$PROD"`. The command would then use the default
cluster, or the current directory. Of a repeated option the last value counts, which wrapper scripts rely on.
"""

import argparse
from collections.abc import Mapping, Sequence
from typing import Any

from yakt.client.connection_options import repetition_warning
from yakt.client.output import complain

TARGETS: Mapping[str, Sequence[str]] = {
    "yakt-shell": ("--server",),
    "yakt shell": ("--server",),
    "yakt roll": ("--server",),
    "yakt reassign apply": ("--server",),
    "yakt reassign cancel": ("--server",),
    "yakt snapshot save": ("--server",),
    "yakt snapshot restore": ("--kafka",),
    "yakt recover": ("directory",),
    "yakt swarm": ("--server", "--name"),
    "yakt follow": ("--data",),
    "yakt dev": ("--data",),
    "yakt bench": ("--data",),
}
"""The arguments that choose what a command writes to or restarts, by command. They must not be empty."""


class CheckingParser(argparse.ArgumentParser):
    """Exits with status 2 for an empty target, and warns of other empty values and of values that are overridden."""

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        """See argparse, which also calls this for `parse_args` and for each verb."""
        self._given: dict[argparse.Action, list[str]] = {}
        return super().parse_known_args(args, namespace)

    def _get_values(self, action: argparse.Action, arg_strings: list[str]) -> Any:
        # No public hook sees the text of every argument: an action gets Path("."), and cannot tell that it was "".
        values = super()._get_values(action, arg_strings)
        name = action.option_strings[-1] if action.option_strings else action.dest
        is_passed_on = action.nargs in (argparse.PARSER, argparse.REMAINDER)
        if "" in arg_strings and not is_passed_on and action.help != argparse.SUPPRESS:
            if name in TARGETS.get(self.prog, ()):
                self.error(f"{name} is empty, perhaps because a variable is not set: give it a value")
            complain(f"{self.prog}: warning: {name} is empty")
        if isinstance(action, argparse._StoreAction) and self._given.get(action, arg_strings) != arg_strings:
            complain(f"{self.prog}: warning: {repetition_warning(name)}")
        self._given[action] = arg_strings
        return values
