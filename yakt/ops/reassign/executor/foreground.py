"""What `apply` and `cancel` share as commands: the lock, the connection, Ctrl-C, and the exit status after an error."""

import argparse
import signal
from collections.abc import Awaitable, Callable
from contextlib import closing
from pathlib import Path

import trio

from yakt.console.exit_status import DONE, REFUSED, TROUBLE
from yakt.console.output import complain
from yakt.errors import YaktError
from yakt.ops.brokers.admin import Admin, ContactLost, Unreachable
from yakt.ops.brokers.cluster_arguments import UsageError, add_cluster_arguments, open_admin
from yakt.ops.brokers.terminal import add_format_arguments, run_until_signal
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.plan_file import LockedPlan
from yakt.quoting import shell_path, shell_words

Work = Callable[[Admin, LockedPlan, Report], Awaitable[int]]


def add_common_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the file, the cluster and the format."""
    parser.add_argument(
        "file",
        type=Path,
        metavar="FILE",
        help="a plan file created by yakt reassign plan or by kafka-reassign-partitions.sh",
    )
    add_cluster_arguments(parser)
    add_format_arguments(parser)


def run_in_foreground(arguments: argparse.Namespace, work: Work) -> int:
    """Lock the file, connect, and do the work. Returns the exit status, or raises KeyboardInterrupt."""
    report = Report(as_json=arguments.json, is_raw=arguments.raw)
    with closing(LockedPlan(arguments.file)) as file:
        outcome = trio.run(_connect_and_work, arguments, file, report, work)
    report.clear()
    if isinstance(outcome, signal.Signals):
        complain(
            f"yakt: interrupted; running moves continue, and nothing watches their disks. {_advice(arguments, file)}"
        )
        if outcome == signal.SIGINT:
            raise KeyboardInterrupt
        return 128 + outcome
    if isinstance(outcome, YaktError):
        complain(f"yakt: {outcome}")
        if file.throttles or isinstance(outcome, ContactLost):
            complain(_advice(arguments, file))
        return outcome.exit_status if isinstance(outcome, Unreachable | ContactLost | UsageError) else REFUSED
    return TROUBLE if outcome == DONE and report.output.failure is not None else outcome


async def _connect_and_work(
    arguments: argparse.Namespace, file: LockedPlan, report: Report, work: Work
) -> int | YaktError:
    """The exit status, the error, or the signal that has ended the work."""
    try:
        async with open_admin(arguments) as admin:
            return await run_until_signal(lambda: work(admin, file, report))
    except YaktError as exc:
        return exc


def _advice(arguments: argparse.Namespace, file: LockedPlan) -> str:
    """How to continue, as commands that can be pasted."""
    words = []
    if arguments.bootstrap_server:
        words += ["--bootstrap-server", ",".join(map(str, arguments.bootstrap_server))]
    for option in ("server", "command_config", "user", "ca", "cert", "key"):
        if value := getattr(arguments, option):
            words += [f"--{option.replace('_', '-')}", str(value)]
    common = f"{shell_path(file.path)} {shell_words(words)}".rstrip()
    lines = [
        f"The throttles that {file.path} records stay until you resume or cancel."
        if file.throttles
        else "This plan has no throttles set."
    ]
    if arguments.verb == "apply":
        options = f"--throttle {arguments.throttle.text} --per-broker {arguments.per_broker}"
        if arguments.max_disk_use is not None:
            options += f" --max-disk-use {arguments.max_disk_use:g}"
        lines.append(f"To resume: yakt reassign apply {common} {options}")
    return "\n".join([*lines, f"To cancel: yakt reassign cancel {common}"])
