"""The arguments of `yakt reassign cancel`. `executor` does the work."""

import argparse
from typing import Any

from yakt.ops.reassign.executor.cancelling import cancel
from yakt.ops.reassign.executor.foreground import add_common_arguments, run_in_foreground


def add_verb(verbs: Any) -> None:
    """Declare `cancel`."""
    parser = verbs.add_parser(
        "cancel",
        help="cancel the running moves of a plan, and remove its throttles",
        description="Cancel the running moves of a plan, restore the order of their replicas, and remove the "
        "throttles that apply has set. Completed moves are not rolled back.",
    )
    add_common_arguments(parser)
    parser.set_defaults(run=run)


def run(arguments: argparse.Namespace) -> int:
    """Cancel the plan, and return the exit status. Raises YaktError."""
    return run_in_foreground(arguments, cancel)
