"""The option `--max-disk-use`, which `plan` and `apply` share."""

import argparse
import re

from yakt.config.arguments import parsed_by


def add_max_disk_use(parser: argparse.ArgumentParser, default: str) -> None:
    """Declare the option. Its value is None if it is not given; `default` says in the help what applies then."""
    parser.add_argument(
        "--max-disk-use",
        type=parsed_by(_parse_percent),
        metavar="PERCENT",
        help=f"copy no replica to a disk that would then be fuller than this (default: {default})",
    )


def _parse_percent(text: str) -> float:
    found = re.fullmatch(r"([0-9]{1,3}(?:\.[0-9]{1,3})?)%?", text)
    if found is None or not 1 <= float(found[1]) <= 100:
        raise ValueError(f"{text[:40]!r} is not a percentage: give a number from 1 to 100, such as 90")
    return float(found[1])
