"""What `yakt topic create --help` prints: the protocol's HELP, with the flags that stand for the options."""

import shutil
import sys
import textwrap
from collections.abc import Iterator, Mapping, Sequence

from yakt.console.exit_status import DONE, USAGE
from yakt.console.flags import CONFIG, flags_of, takes_configs, with_declared_name
from yakt.console.invocation import find_dialect
from yakt.console.output import Output, complain, wrap_line
from yakt.console.printing import is_for_person
from yakt.console.terminal_help import TerminalHelp, flag_usage
from yakt.console.translation import find_spec
from yakt.line.grammar import usage_fault
from yakt.line.help import help_lines
from yakt.line.program_options import CONNECTION_OPTIONS, FORMAT_OPTIONS
from yakt.line.registry import CommandSpec

_WIDTH = 80


def print_help(words: Sequence[str], options: Mapping[str, str], source: Sequence[str] = ()) -> int:
    """Explain a command of this release, and return the exit status. No server is asked.

    At a terminal, the examples repeat the program's `options`, or the `source` of `yakt open`.
    """
    words = with_declared_name([word for word in words if not word.startswith("-") and word.lower() != "help"])
    lines = help_lines(words)
    if not lines:
        complain(usage_fault(" ".join(words)) or "")
        return USAGE
    spec = find_spec(words)
    if is_for_person() and FORMAT_OPTIONS.keys().isdisjoint(options):
        terminal_help = TerminalHelp(find_dialect(options, source))
        lines = [rewritten for line in lines for rewritten in terminal_help.rewrite(line)]
    elif spec is not None:
        lines += _flag_lines(spec)
    if spec is not None:
        lines += _notes(spec)
    if sys.stdout is not None and sys.stdout.isatty():
        lines = [wrap_line(line, shutil.get_terminal_size().columns) for line in lines]
    Output().write("".join(f"{line}\n" for line in lines))
    return DONE


def _flag_lines(spec: CommandSpec) -> Iterator[str]:
    flags = [flag_usage(flag, option) for flag, option in flags_of(spec).items()]
    if takes_configs(spec):
        flags.append(f"{CONFIG} KEY=VALUE")
    if flags:
        yield from ("", "The options can also be written as flags:", *_fill(flags))


def _notes(spec: CommandSpec) -> Iterator[str]:
    if takes_configs(spec):
        yield "Kafka's .ms and .bytes configs accept units, such as 7d and 10GiB."
    if spec.option("user") is not None:
        yield "The option user= has no flag, because --user is your own login."
    if spec.paged:
        yield "Without limit= and after=, yakt prints all pages, or says that rows are missing."
    yield from ("", "Flags of every command:")
    yield from _fill([*(f"{flag} {option.form}" for flag, option in CONNECTION_OPTIONS.items()), *FORMAT_OPTIONS])


def _fill(flags: Sequence[str]) -> Iterator[str]:
    """Arrange the flags in lines, without separating a flag from its value."""
    text = "  ".join(flag.replace(" ", "\0") for flag in flags)
    for line in textwrap.wrap(text, _WIDTH - 2, break_on_hyphens=False, break_long_words=False):
        yield "  " + line.replace("\0", " ")
