"""One line of the protocol from the command line: `yakt topic create orders partitions=6 --server 127.0.0.1:7201`.

This module knows no command: the server does. Only when no server can be reached, or an outcome is unknown, is the
grammar asked what the line means, so that a command starts in tens of milliseconds.
"""

import json
import re
import sys
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from yakt.client.blocking_connection import BlockingConnection
from yakt.client.exit_status import DONE, NOT_REACHED, TROUBLE, UNKNOWN, USAGE, VERDICTS, status_of_end
from yakt.client.lines import end_word
from yakt.client.login import Login, ask_login
from yakt.client.output import Output, complain, printable_line
from yakt.client.servers import Routing, find_servers
from yakt.client.tls import find_tls
from yakt.line.requests import line_of_arguments, looks_like_flag
from yakt.metadata.printable import printable
from yakt.net.address import Address

if TYPE_CHECKING:
    import ssl

PASSWORD = "password="
"""Without a value, the password is asked for."""
PAUSE_S = 0.1
"""The pause before the servers are asked again, after one has said that a retry may succeed."""
SILENCE_S = 3.0
"""After this time without a line, the node is asked whether it is still there."""
PATIENCE_S = 5.0
"""How long to keep retrying: as long as a server itself waits for a leader."""
_NEEDS = {
    "--server": "an address, HOST:PORT",
    "--user": "the name of a user",
    "--ca": "a file with the trusted certificate authorities",
    "--cert": "a file with your certificate",
    "--key": "a file with the key of your certificate",
}


class UsageError(Exception):
    """The command-line arguments are invalid."""


class _Command(NamedTuple):
    line: str
    servers: tuple[Address, ...]
    as_json: bool
    tls: "ssl.SSLContext | None" = None
    login: Login | None = None


def run(words: Sequence[str]) -> int:
    """Send the line that these words make to the first server that answers, and print the reply. Returns the exit
    status.
    """
    if words[0].lower() == "help" or not {"-h", "--help"}.isdisjoint(words):
        return _help([word for word in words if not word.startswith("-") and word.lower() != "help"])
    try:
        command = _read(words)
    except (UsageError, ValueError) as exc:
        complain(f"yakt: {exc}")
        return USAGE
    output = Output()
    status = _ask(command, output)
    if output.failure is not None:
        complain(f"yakt: the reply could not be written: {output.failure.strerror}")
        return status or TROUBLE
    return status


def _read(words: Sequence[str]) -> _Command:
    """Parse the arguments. Raises UsageError, or ValueError for an invalid address."""
    items: list[str] = []
    options: dict[str, str] = {}
    as_json = False
    rest = iter(words)
    for word in rest:
        if word == "--json":
            as_json = True
        elif (name := word.partition("=")[0]) in _NEEDS:
            options[name] = word.partition("=")[2] if "=" in word else next(rest, "")
            if not options[name] or ("=" not in word and looks_like_flag(options[name])):
                raise UsageError(f"{name} needs {_NEEDS[name]}")
        elif word == "--":
            items += [word, *rest]
        else:
            items.append(word)
    if not items:
        raise UsageError("a command is missing; yakt help lists them")
    if any(looks_like_flag(item) or item.lower() == "describe" for item in items):
        from yakt.client.translation import translate_words

        items = translate_words(items)
    items = [f"{PASSWORD}{json.dumps(_read_password())}" if item == PASSWORD else item for item in items]
    tls = find_tls(options.get("--ca"), options.get("--cert"), options.get("--key"))
    servers, login = find_servers(options.get("--server", "")), ask_login(options.get("--user", ""))
    return _Command(line_of_arguments(items), servers, as_json, tls, login)


def _read_password() -> str:
    """Prompt for the password, or read it from standard input, to keep it out of shell history and process lists."""
    if sys.stdin.isatty():
        import getpass

        return getpass.getpass("password: ")
    return sys.stdin.readline().removeprefix("\ufeff").rstrip("\r\n")


def _ask(command: _Command, output: Output) -> int:
    """Ask the servers in turn until one answers, and return the exit status."""
    deadline = time.monotonic() + PATIENCE_S
    routing = Routing(command.servers)
    problems: dict[Address, str] = {}
    refusal: bytes | None = None
    while True:
        is_worthwhile = False
        for server in routing.in_turn():
            try:
                connection = _connect(server, command)
            except OSError as exc:
                problems[server] = exc.strerror or str(exc)
                routing.failed(server)
                continue
            with connection:
                end = _relay(connection, command, output)
            if end is None:
                problems[server] = "connection lost before the reply"
                if not _is_safe_to_repeat(command.line):
                    complain(
                        f"yakt: the connection to {server} was lost before the reply; the command may have been "
                        "carried out"
                    )
                    return UNKNOWN
                if output.has_written:
                    complain(f"yakt: the connection to {server} was lost before the end of its reply")
                    return NOT_REACHED
            elif _is_to_be_repeated(command, end):
                refusal = end
            else:
                return _finish(command, end, output)
            routing.failed(server)
            is_worthwhile = True
        if not is_worthwhile or time.monotonic() > deadline:
            break
        time.sleep(PAUSE_S)
    if refusal is not None:
        return _finish(command, refusal, output)
    fault = _usage_fault(command.line)
    if fault is not None:
        complain(fault)
        return USAGE
    told = "; ".join(f"{server}: {problem}" for server, problem in problems.items())
    complain(f"yakt: no server answers ({told})")
    return NOT_REACHED


def _connect(server: Address, command: _Command) -> BlockingConnection:
    """Connect to a server. With TLS, the first reply shows whether it accepts our certificate. Raises OSError."""
    connection = BlockingConnection(server, tls=command.tls)
    if command.tls is not None:
        try:
            connection.send("PING")
            connection.receive_lines(time.monotonic() + SILENCE_S)
        except BaseException:
            connection.close()
            raise
    return connection


def _relay(connection: BlockingConnection, command: _Command, output: Output) -> bytes | None:
    """Print the lines of the reply as they come, but for the last, which is returned; None if the server was lost.

    A watch has no last line. It ends when nobody reads its events any more.
    """
    is_watch = re.match(r"(@\S+ )?watch\b", command.line, re.IGNORECASE) is not None
    greeting = ["HELLO 1 format=json"] if command.as_json else []
    if command.login is not None:
        greeting.append(command.login.line)
    due = len(greeting)
    try:
        connection.send(*greeting, command.line)
        while output.is_open or not is_watch:
            for line in _receive(connection, command):
                word = end_word(line)
                if due:
                    due -= 1
                    if word == "err":
                        return line  # the login failed, so the reply to the command is of no use
                elif word == "err" or (word == "ok" and not is_watch):
                    return line
                else:
                    output.write(f"{printable_line(line.removeprefix(b'  '))}\n")  # spaces mark text for people
    except OSError:
        return None
    return b"OK"


def _receive(connection: BlockingConnection, command: _Command) -> list[bytes]:
    """Wait for lines. A node that is silent, and does not answer a PING either, hangs: that raises TimeoutError."""
    while True:
        try:
            return connection.receive_lines(time.monotonic() + SILENCE_S)
        except TimeoutError:
            with BlockingConnection(connection.address, tls=command.tls) as other:
                other.send("PING")
                other.receive_lines(time.monotonic() + SILENCE_S)


def _is_to_be_repeated(command: _Command, end: bytes) -> bool:
    """Whether a node refused because it has just lost its leadership; nothing was applied, and others may accept it."""
    if b"NOT_LEADER" not in end or "forward=false" in command.line:
        return False
    from yakt.client.replies import parse_line

    pairs = parse_line(end).pairs
    return pairs.get("retry") is True and pairs.get("applied") != "maybe"


def _finish(command: _Command, end: bytes, output: Output) -> int:
    """Print the last line of the reply, and return the corresponding exit status."""
    text = printable_line(end)
    if end_word(end) == "ok" or command.as_json:
        output.write(f"{text}\n")
    else:
        complain(text)
    if end_word(end) == "ok" and not any(key in text for key in (*VERDICTS, "warning")):
        return DONE  # the common case, which avoids the time to import the parser
    from yakt.client.replies import parse_line

    line = parse_line(end)
    if line.kind == "ok" and "warning" in line.pairs:  # standard output often goes to a program, or nowhere
        complain(f"yakt: warning: {printable(str(line.pairs['warning']))}")
    return status_of_end(line)


# The grammar takes a tenth of a second to import, so it is asked only where it is needed.


def _help(words: Sequence[str]) -> int:
    """Print what HELP says of a command in this release; no server is asked."""
    from yakt.line.help import help_lines

    lines = help_lines(words)
    if not lines:
        complain(_usage_fault(" ".join(words)) or "")
        return USAGE
    Output().write("".join(f"{line}\n" for line in lines))
    return DONE


def _usage_fault(line: str) -> str | None:
    """What is wrong with the line, as far as this release knows."""
    from yakt.line.grammar import usage_fault

    return usage_fault(line)


def _is_safe_to_repeat(line: str) -> bool:
    from yakt.line.grammar import is_safe_to_repeat

    return is_safe_to_repeat(line)
