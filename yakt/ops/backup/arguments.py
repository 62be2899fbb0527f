"""The options that `yakt snapshot restore` and `yakt recover` share."""

import argparse

AGAIN_MAX = 100


def add_shared_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare --again, which is None unless it is given, and --unchecked."""
    parser.add_argument(
        "--again",
        type=_count,
        metavar="N",
        help="raise the new offsets and epochs above those of earlier restores and recoveries since this metadata was "
        "written. N is the number of those restores and recoveries, plus the values of --again that they used. A "
        "restore with --kafka requires this option. Otherwise you rarely need it; docs/backups.md#repeated-restores "
        "says when",
    )
    parser.add_argument(
        "--unchecked",
        action="store_true",
        help="continue even if something listens at another voter's address and cannot be identified",
    )


def _count(text: str) -> int:
    if not text.isdecimal() or len(text) > 3 or int(text) > AGAIN_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number from 0 to {AGAIN_MAX}")
    return int(text)
