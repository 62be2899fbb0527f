"""What `yakt topic create --help` prints: the protocol's HELP, with the flags that stand for the options."""

import shutil
import sys
import textwrap
from collections.abc import Iterator, Sequence

from yakt.client.connection_options import CONNECTION_OPTIONS, FORMAT_OPTIONS
from yakt.client.exit_status import DONE, USAGE
from yakt.client.flags import CONFIG, flags_of, is_switch, takes_configs
from yakt.client.output import Output, complain, wrap_line
from yakt.client.translation import find_spec, with_declared_name
from yakt.client.typed_values import is_duration
from yakt.line.arguments import BrokerIds, OffsetOrTime, ReplicaAssignment
from yakt.line.grammar import usage_fault
from yakt.line.help import help_lines
from yakt.line.registry import CommandSpec, Option

_WIDTH = 80
_FORMS: dict[type, str] = {BrokerIds: "11,12", ReplicaAssignment: "11:12,12:13", OffsetOrTime: "offset|time|-2h"}


def print_help(words: Sequence[str]) -> int:
    """Explain a command of this release, and return the exit status. No server is asked."""
    words = with_declared_name(words)
    lines = help_lines(words)
    if not lines:
        complain(usage_fault(" ".join(words)) or "")
        return USAGE
    if (spec := find_spec(words)) is not None:
        lines += _flag_lines(spec)
    if sys.stdout is not None and sys.stdout.isatty():
        lines = [wrap_line(line, shutil.get_terminal_size().columns) for line in lines]
    Output().write("".join(f"{line}\n" for line in lines))
    return DONE


def _flag_lines(spec: CommandSpec) -> Iterator[str]:
    flags = [_usage(flag, option) for flag, option in flags_of(spec).items()]
    if takes_configs(spec):
        flags.append(f"{CONFIG} KEY=VALUE")
    if flags:
        yield from ("", "The options can also be written as flags:", *_fill(flags))
    if takes_configs(spec):
        yield "Kafka's .ms and .bytes configs accept units, such as 7d and 10GiB."
    if spec.option("user") is not None:
        yield "The option user= has no flag, because --user is your own login."
    if spec.paged:
        yield "Without limit= and after=, yakt prints all pages, or says that rows are missing."
    yield from ("", "Flags of every command:")
    yield from _fill([*(f"{flag} {option.form}" for flag, option in CONNECTION_OPTIONS.items()), *FORMAT_OPTIONS])


def _usage(flag: str, option: Option) -> str:
    if is_switch(option):
        return flag
    return f"{flag} {'30s' if is_duration(option) else _FORMS.get(type(option.type), option.type.form)}"


def _fill(flags: Sequence[str]) -> Iterator[str]:
    """Arrange the flags in lines, without separating a flag from its value."""
    text = "  ".join(flag.replace(" ", "\0") for flag in flags)
    for line in textwrap.wrap(text, _WIDTH - 2, break_on_hyphens=False, break_long_words=False):
        yield "  " + line.replace("\0", " ")
