"""`yakt reassign`: chooses the verb. The module of each verb declares its arguments and sets `run`."""

import argparse

from yakt.ops.reassign import apply_command, cancel_command, plan_command

_VERBS = (plan_command.add_verb, apply_command.add_verb, cancel_command.add_verb)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the verbs of `yakt reassign`."""
    verbs = parser.add_subparsers(dest="verb", required=True, metavar="COMMAND")
    for add_verb in _VERBS:
        add_verb(verbs)


def run(arguments: argparse.Namespace) -> int:
    """Carry out the verb, and return the exit status. Raises YaktError."""
    status: int = arguments.run(arguments)
    return status
