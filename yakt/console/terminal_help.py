"""Rewrites the lines of HELP for a terminal: with flags, and with examples that can be pasted. Pure.

The shell gets these lines from a node, which may be of another release. Lines that are not recognized stay as they are.
"""

import re
from collections.abc import Iterator

from yakt.console.dialect import Dialect
from yakt.console.flags import CONFIG, flag_of, flags_of, is_switch
from yakt.console.typed_values import is_duration
from yakt.line.arguments import BrokerIds, OffsetOrTime, ReplicaAssignment
from yakt.line.common_options import option_of
from yakt.line.declarations import COMMANDS
from yakt.line.help import ABOUT_HELP, ABOUT_VALUES
from yakt.line.registry import CommandSpec, Option
from yakt.quoting import shell_words

_FORMS: dict[type, str] = {BrokerIds: "11,12", ReplicaAssignment: "11:12,12:13", OffsetOrTime: "offset|time|-2h"}
_USAGE_WIDTH = 27
_BY_USAGE = {spec.usage: spec for spec in COMMANDS}


class TerminalHelp:
    """Takes the lines of one reply in their order."""

    def __init__(self, dialect: Dialect) -> None:
        self._dialect = dialect
        self._spec: CommandSpec | None = None

    def rewrite(self, line: str) -> Iterator[str]:
        """The lines to show in place of this one."""
        if line in _BY_USAGE:
            self._spec = _BY_USAGE[line]
            yield self._usage(self._spec)
        elif line == ABOUT_HELP:
            yield f"`{self._dialect.command('HELP TOPIC CREATE')}` explains one command."
        elif line == ABOUT_VALUES:
            yield 'Names are case-sensitive. Put text with spaces in double quotes: --reason "two words".'
        elif example := re.fullmatch(r"  e\.g\. (.+?)    (.*)", line):
            yield f"  e.g. {self._dialect.command(example[1])}"
            yield f"         {example[2]}"  # in the same line, it would be pasted too
        elif listed := re.fullmatch(r"([A-Z]+(?: [A-Z]+)?)(  .*)", line):
            yield listed[1].lower() + listed[2]
        elif self._spec is not None and (row := re.fullmatch(r"    ([\w.-]+)=(\S+) +(.*)", line)):
            yield from self._option_row(self._spec, *row.groups())
        else:
            yield re.sub(r"(?<= )([a-z-]+)=true\b", self._switch, self._dialect.sentence(line))

    def _switch(self, mention: re.Match[str]) -> str:
        flag = None if self._spec is None else flag_of(self._spec, mention[1])
        return flag or mention[0]

    def _usage(self, spec: CommandSpec) -> str:
        words = [] if self._dialect.at_prompt else [shell_words(self._dialect.program)]
        words.append(spec.name.lower())
        for argument in spec.arguments:
            name = argument.name.upper() + (" …" if argument.repeated else "")
            words.append(name if argument.required else f"[{name}]")
        for option in spec.options:
            if option.required:
                flag = flag_of(spec, option.key)
                words.append(f"{option.key}=" if flag is None else flag_usage(flag, option))
        if spec.free is not None and spec.free.required:
            words.append("KEY=VALUE …")
        return " ".join([*words, "[OPTION …]"] if flags_of(spec) else words)

    def _option_row(self, spec: CommandSpec, key: str, form: str, text: str) -> Iterator[str]:
        option = option_of(spec, key)
        flags = ", ".join(flag for flag, one in flags_of(spec).items() if one is option)
        if option is None or not flags:
            usage = f"{CONFIG} KEY=VALUE" if key == "config.KEY" else f"{key}={form}"
        elif is_switch(option) and text.startswith("false: "):
            usage = f"{flags}=false"
        else:
            usage = flag_usage(flags, option)
        if len(usage) > _USAGE_WIDTH:
            yield f"    {usage}"
            usage = ""
        yield f"    {usage:<{_USAGE_WIDTH}}  {self._dialect.sentence(re.sub('^(true|false): ', '', text))}"


def flag_usage(flag: str, option: Option) -> str:
    """A flag with a placeholder or an example for its value."""
    if is_switch(option):
        return flag
    return f"{flag} {'30s' if is_duration(option) else _FORMS.get(type(option.type), option.type.form)}"
