"""`yakt completion bash`, `zsh` or `fish`: a script that completes `yakt` commands when Tab is pressed.

The script calls the same command again, with the line as it was typed so far, and gets the words that fit. They are the
subcommands with their options, the commands of the line protocol, and the topics and brokers that the cluster knows.
"""

import argparse
from collections.abc import Iterator, Sequence

from yakt import system
from yakt.cli import ON_WINDOWS, SUBCOMMANDS, is_for_server, load_subcommand, subcommand_first
from yakt.console.command_words import split_options
from yakt.console.completion import NAMES_TIMEOUT_S, complete_line
from yakt.console.connection_options import ConnectionOptions
from yakt.console.exit_status import DONE
from yakt.errors import YaktError
from yakt.line.completion import Suggestion
from yakt.line.program_options import CONNECTION_OPTIONS, FORMAT_OPTIONS, OptionError
from yakt.metadata.answers import Row

BASH = """\
# Completion of yakt in bash. Save it as ~/.local/share/bash-completion/completions/yakt, or run
#   source <(yakt completion bash)
_yakt() {
    local word
    COMPREPLY=()
    while IFS= read -r word; do
        COMPREPLY+=("$word")
    done < <("${COMP_WORDS[0]}" completion bash --line "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
}
complete -o nospace -o default -F _yakt yakt
"""
ZSH = """\
#compdef yakt
# Completion of yakt in zsh. Save it as _yakt in a directory of $fpath, or run after compinit
#   source <(yakt completion zsh)
_yakt() {
    local -a found
    found=("${(@f)$("${words[1]}" completion zsh --line "${(j: :)words[1,CURRENT]}" 2>/dev/null)}")
    if [[ -n "$found" ]]; then compadd -Q -S '' -- "${found[@]}"; else _files; fi
}
if [[ "${funcstack[1]}" = _yakt ]]; then _yakt "$@"; else compdef _yakt yakt; fi
"""
FISH = """\
# Completion of yakt in fish. Save it as ~/.config/fish/completions/yakt.fish, or run
#   yakt completion fish | source
complete -c yakt -f -a '(yakt completion fish --line (commandline -cp | string collect) 2>/dev/null)'
complete -c yakt -F -n '__fish_seen_subcommand_from serve check-config snapshot recover open'
"""
SCRIPTS = {"bash": BASH, "zsh": ZSH, "fish": FISH}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt completion`."""
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.epilog = """\
to try it in this shell:
  bash   source <(yakt completion bash)
  zsh    source <(yakt completion zsh)
  fish   yakt completion fish | source
The first lines of each script say where to save it."""
    parser.add_argument("shell", choices=SCRIPTS, help="the shell that the script is for")
    parser.add_argument("--line", help=argparse.SUPPRESS)


def run(arguments: argparse.Namespace) -> int:
    """Print the script, or, when it calls with `--line`, the words that fit."""
    if arguments.line is None:
        print(SCRIPTS[arguments.shell], end="")
        return DONE
    for candidate in complete_arguments(arguments.line.partition(" ")[2]):
        print(_format(arguments.shell, arguments.line, candidate))
    return DONE


def complete_arguments(text: str) -> list[Suggestion]:
    """Suggest completions for the last word of a `yakt` command line."""
    words = text.split()
    last = "" if not words or text[-1].isspace() else words.pop()
    if not words:
        first = [*SUBCOMMANDS, "help", *(one.text.lower() for one in complete_line(last.upper(), _no_names))]
        return [Suggestion(f"{word.strip()} ", len(last)) for word in dict.fromkeys(first) if word.startswith(last)]
    if words[0].startswith("--") and (name := subcommand_first(words)[0]) in SUBCOMMANDS:
        words = words[words.index(name) :]
    if words[0] == "open" and len(words) > 1 and not last.startswith("-") and words[-1] not in ("--line", "--http"):
        command = [word for word in words[2:] if not word.startswith("-")]
        if not command:
            return [
                one for one in complete_arguments(last) if one.text.strip() not in {*SUBCOMMANDS} - {"log", "snapshot"}
            ]
        return complete_line(" ".join([*command, last]), _no_names)  # to load the files would take too long
    if words[0] in SUBCOMMANDS and not is_for_server([*words, last]):
        found = list(_options_of(words[0], words))
        if words == ["snapshot"]:  # some of its commands ask a server
            found += [one.text.strip().lower() for one in complete_line(f"SNAPSHOT {last.upper()}", _no_names)]
        return [Suggestion(f"{word} ", len(last)) for word in dict.fromkeys(found) if word.startswith(last)]
    try:
        return _complete_for_server(words, last)
    except OptionError:  # a connection option is wrong, or its value is being typed
        return []


def _complete_for_server(words: Sequence[str], last: str) -> list[Suggestion]:
    """Complete a line of the protocol, with the names that the cluster knows. Raises OptionError."""
    items, options = split_options(words)
    if last.startswith("-") and "=" not in last:
        own = [
            Suggestion(f"{flag} ", len(last))
            for flag in (*FORMAT_OPTIONS, *CONNECTION_OPTIONS)
            if flag.startswith(last)
        ]
        return complete_line(" ".join([*items, last]), _no_names) + own
    if not items:
        return complete_arguments(last)
    connection = ConnectionOptions(options)
    login = connection.find_login()  # Completion cannot prompt for a password.
    with connection.create_client(login, NAMES_TIMEOUT_S) as client:

        def ask(line: str) -> Sequence[Row]:
            try:
                return client.ask_line(f"{line} read=local").rows
            except (YaktError, UnicodeError):  # The word that is being typed may not be valid UTF-8.
                return ()

        return complete_line(" ".join([*items, last]), ask)


def _no_names(_line: str) -> Sequence[Row]:
    return ()


def _options_of(name: str, words: Sequence[str]) -> Iterator[str]:
    """The options of a subcommand, or what can follow the last one, if that is a choice."""
    if system.is_windows() and name not in ON_WINDOWS:
        return
    _, parser = load_subcommand(name, SUBCOMMANDS[name])
    for action in parser._actions:  # there is no public way to list them
        if isinstance(action, argparse._SubParsersAction) and len(words) > 1 and words[1] in action.choices:
            parser, words = action.choices[words[1]], words[1:]
    actions = parser._actions
    before = next((action for action in actions if words[-1] in action.option_strings and action.nargs != 0), None)
    if before is None:
        yield from (
            option for action in actions for option in action.option_strings if action.help != argparse.SUPPRESS
        )
    if before is None and len(words) == 1:
        before = next((action for action in actions if not action.option_strings), None)
    if before is not None and before.choices is not None:
        yield from map(str, before.choices)


def _format(shell: str, line: str, candidate: Suggestion) -> str:
    """A candidate as the script of that shell needs it."""
    last = "" if line[-1:].isspace() else line.split()[-1]
    word = last[: len(last) - candidate.replaces] + candidate.text
    if shell == "bash":  # bash replaces only what follows the last = or :
        return word[max(last.rfind("="), last.rfind(":")) + 1 :]
    if shell == "fish":  # fish adds the space itself
        return f"{word.rstrip()}\t{candidate.hint}"
    return word
