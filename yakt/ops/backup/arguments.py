"""The options that `yakt snapshot restore` and `yakt recover` share."""

import argparse

AGAIN_MAX = 100


def add_shared_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare --again, which is None unless it is given, and --unchecked."""
    parser.add_argument(
        "--again",
        type=_count,
        metavar="N",
        help="how often the cluster was restored or recovered since this metadata was written: offsets and epochs then "
        "go on above those of these times too. One that had --again K itself counts K + 1 times. With --one-node or "
        "--only-voter, this is needed only if one of them was a restore on all nodes or had --again, or if a clock is "
        "wrong",
    )
    parser.add_argument(
        "--unchecked",
        action="store_true",
        help="go on although something that cannot be asked listens at the address of another voter",
    )


def _count(text: str) -> int:
    if not text.isdecimal() or len(text) > 3 or int(text) > AGAIN_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number from 0 to {AGAIN_MAX}")
    return int(text)
