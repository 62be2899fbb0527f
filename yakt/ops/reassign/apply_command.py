"""The arguments of `yakt reassign apply`. `executor` does the work."""

import argparse
import re
from typing import Any, NamedTuple

import trio

from yakt.config.arguments import parsed_by
from yakt.metadata.units import parse_size
from yakt.ops.brokers.admin import Admin
from yakt.ops.reassign.disk_arguments import add_max_disk_use
from yakt.ops.reassign.executor.applying import Application
from yakt.ops.reassign.executor.foreground import add_common_arguments, run_in_foreground
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.plan_file import LockedPlan
from yakt.ops.reassign.space import MAX_DISK_USE

RATE_MIN = 1000
"""Kafka's documentation names 1 KB/s as the lowest rate that its throttles enforce accurately."""
PER_BROKER_MAX = 100
_RATE = re.compile(r"([0-9]{1,19}(?:\.[0-9]{1,9})?) ?([A-Za-z]*)(?:/s)?")


class Rate(NamedTuple):
    """The value of `--throttle`, in bytes per second or None for no throttle, and as one word."""

    bytes_per_s: int | None
    text: str


def parse_rate(text: str) -> Rate:
    """Parse `50MiB` or `none`. Raises ValueError, above all for a bare number, which people mean in different units."""
    if text.lower() == "none":
        return Rate(None, "none")
    found = _RATE.fullmatch(text.strip())
    advice = "give bytes per second with one of the units B, KiB, MiB, GiB, KB, MB and GB, such as 50MiB, or none"
    if found is None:
        raise ValueError(f"{text!r} is not a rate: {advice}")
    number, unit = found.groups()
    if not unit:
        raise ValueError(f"{text!r} has no unit: {advice}")
    rate = parse_size(number + unit)
    if not RATE_MIN <= rate < 2**63:
        raise ValueError(f"{text!r} is out of range: give a rate of at least 1KB, or none for no throttle")
    return Rate(rate, number + unit)


def _parse_per_broker(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,3}", text) or not 1 <= int(text) <= PER_BROKER_MAX:
        raise ValueError(f"{text!r} is not a number from 1 to {PER_BROKER_MAX}")
    return int(text)


def add_verb(verbs: Any) -> None:
    """Declare `apply`."""
    parser = verbs.add_parser(
        "apply",
        help="execute a plan, or resume it",
        description="Execute a plan. Run the command again to resume after an interruption, optionally with a "
        "different throttle. The plan file records the throttles that must be removed, so keep it until apply or "
        "cancel has finished.",
    )
    parser.add_argument(
        "--throttle",
        type=parsed_by(parse_rate),
        required=True,
        metavar="RATE|none",
        help="the replication throttle: bytes per second that each broker may send and receive for the moves, such as "
        "50MiB",
    )
    parser.add_argument(
        "--per-broker",
        type=parsed_by(_parse_per_broker),
        default=2,
        metavar="N",
        help="the maximum number of replicas being copied to each broker, and from each leader, at the same time "
        "(default: 2)",
    )
    add_max_disk_use(parser, f"the value that was given to plan, or {MAX_DISK_USE:g}")
    add_common_arguments(parser)
    parser.set_defaults(run=run)


def run(arguments: argparse.Namespace) -> int:
    """Apply the plan, and return the exit status. Raises YaktError."""

    async def apply(admin: Admin, file: LockedPlan, report: Report) -> int:
        application = Application(
            admin, file, report, arguments.throttle.bytes_per_s, arguments.per_broker, arguments.max_disk_use
        )
        try:
            return await application.run()
        except trio.Cancelled:
            application.leave()
            raise

    return run_in_foreground(arguments, apply)
