"""The parser of every subcommand. Unlike argparse's own, it notices empty and repeated values.

An empty value usually comes from an unset variable, as in `--server "$PROD"`. The command would then use the default
cluster, or the current directory. Of a repeated option the last value counts, which wrapper scripts rely on.
"""

import argparse
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from itertools import takewhile
from pathlib import Path
from typing import Any, NoReturn

from yakt.client.secret_arguments import shown_arguments
from yakt.console.connection_options import repetition_warning
from yakt.console.home_directory import expand_home
from yakt.console.output import complain
from yakt.metadata.printable import printable
from yakt.metadata.secret_text import SECRET_WORD

TARGETS: Mapping[str, Sequence[str]] = {
    "yakt roll": ("--server",),
    "yakt reassign apply": ("--server",),
    "yakt reassign cancel": ("--server",),
    "yakt snapshot restore": ("--kafka",),
    "yakt recover": ("directory",),
    "yakt swarm": ("--server",),
    "yakt dev": ("--data",),
}
"""The arguments that choose what a command overwrites or restarts, by command. They must not be empty."""
_IS_HARMLESS: Mapping[str, Callable[[argparse.Namespace], bool]] = {
    "yakt roll": lambda given: given.dry_run,
    "yakt recover": lambda given: not given.yes,
    "yakt swarm": lambda given: not (given.words and given.words[0].isdigit()),  # only a new swarm uses --server
}
_SECRET_FLAG = rf"--(?:[a-z.-]*{SECRET_WORD}|passw?o?r?|pw)(?==|$)"


class CheckingParser(argparse.ArgumentParser):
    """Exits with status 2 for an empty target, and warns of other empty values and of values that are overridden."""

    def parse_args(self, args: Any = None, namespace: Any = None) -> Any:
        """See argparse, whose own messages would repeat a password."""
        given = sys.argv[1:] if args is None else args
        for word in given:
            # After an unknown flag, argparse would take the password as a verb or a file, and complain about that.
            flag = re.match(_SECRET_FLAG, word)
            if flag and flag[0] not in self._option_string_actions:
                self.error(f"there is no option {flag[0]}: set YAKT_PASSWORD for nodes, or --command-config for Kafka")

        parsed, unknown = self.parse_known_args(given, namespace)
        if unknown:
            self.error(f"unrecognized arguments: {shown_arguments(unknown, given)}")
        return parsed

    def error(self, message: str) -> NoReturn:
        """Escape the control characters of the arguments that the message repeats."""
        super().error(printable(message))

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        """See argparse, which also calls this for `parse_args` and for each verb. Adds the names `empty_arguments`."""
        self._words: Sequence[str] = sys.argv[1:] if args is None else args
        self._given: dict[str, list[str]] = {}
        parsed, rest = super().parse_known_args(args, namespace)
        parsed.empty_arguments = [name for name, texts in self._given.items() if "" in texts]
        for name in parsed.empty_arguments:
            is_harmless = self.prog in _IS_HARMLESS and _IS_HARMLESS[self.prog](parsed)
            if name in TARGETS.get(self.prog, ()) and not is_harmless:
                self.error(f"{name} is empty, perhaps because a variable is not set: give it a value")
            complain(f"{self.prog}: warning: {name} is empty")
        return parsed, rest

    def _get_option_tuples(self, option_string: str) -> Any:
        # A flag that mentions a secret cannot be abbreviated. Otherwise `--pas SECRET` could stand for a flag that
        # takes the name of a password's file, and the error about that file would repeat the secret.
        matches = super()._get_option_tuples(option_string)
        return [match for match in matches if not re.search(SECRET_WORD, match[1])]

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        # After an unknown flag, as in `-p SECRET`, argparse takes the secret as a verb, and repeats it as invalid.
        is_unknown_verb = not action.option_strings and action.choices is not None and value not in action.choices
        if is_unknown_verb:
            words_before = takewhile(lambda word: word != value, self._words)
            value = shown_arguments([str(value)], [*words_before, str(value)])
        super()._check_value(action, value)

    def _get_value(self, action: argparse.Action, arg_string: str) -> Any:
        value = super()._get_value(action, arg_string)
        if arg_string.startswith("~") and (isinstance(value, Path) or action.metavar == "FILE"):
            return super()._get_value(action, expand_home(arg_string))
        return value

    def _get_values(self, action: argparse.Action, arg_strings: list[str]) -> Any:
        # No public hook sees the text of every argument: an action gets Path("."), and cannot tell that it was "".
        values = super()._get_values(action, arg_strings)
        name = action.option_strings[-1] if action.option_strings else action.dest
        if isinstance(action, argparse._StoreAction) and self._given.get(name, arg_strings) != arg_strings:
            complain(f"{self.prog}: warning: {repetition_warning(name)}")
        if action.nargs not in (argparse.PARSER, argparse.REMAINDER) and action.help != argparse.SUPPRESS:
            self._given[name] = arg_strings
        return values
