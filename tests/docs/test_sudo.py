"""Each `sudo` command in the manual and in YAKt's messages works for an ordinary user, also on Red Hat's systems.

The tests in tests/lifecycle type the procedures. These tests look for the two mistakes that such a user runs into.
"""

import ast
import re

import pytest

from tests.support.releases import SOURCES
from yakt.ops.directory import installation

IN_SECURE_PATH = frozenset(
    [
        "chmod",
        "chown",
        "cp",
        "du",
        "find",
        "findmnt",
        "install",
        "journalctl",
        "kill",
        "ln",
        "mkdir",
        "mount",
        "mv",
        "python3",
        "rm",
        "sh",
        "systemctl",
        "tar",
        "tee",
        "touch",
        "true",
        "useradd",
        "xargs",
    ]
)
"""The programs that sudo may be given by name. Red Hat's `secure_path` has only /sbin, /bin, /usr/sbin and /usr/bin."""
PRIVATE = r"(?:/var/lib/(?:yakt|kafka)|/etc/(?:yakt|kafka)/)"
"""The directories and files that only a service's user can read."""
_SUDO = re.compile(r"(?:^|[`']|[;|&:] |\bssh \S+ )sudo(?: -n| -u \S+)* ([^\s`']+)")


def unfound_programs(command):
    """A variable or an absolute path does not depend on `secure_path`."""
    return [name for name in _SUDO.findall(command) if name not in IN_SECURE_PATH and name[0] not in '/{"']


def denied_parts(command):
    """What the user's own shell does in a private directory before sudo runs: `cd`, a redirection or a wildcard."""
    unquoted = re.sub(r"(?:sh -c|ssh \S+) '[^']*'|'[^' ]*'", "", command)
    return re.findall(rf"\bcd {PRIVATE}\S*|[<>] ?{PRIVATE}\S*|{PRIVATE}\S*[*?]", unquoted)


def commands_of_manual():
    for page in [SOURCES / "README.md", *(SOURCES / "docs").glob("*.md")]:
        text = page.read_text(encoding="utf-8")
        blocks = re.findall(r"(?ms)^ *```(?:sh|console)\n(.*?)^ *```", text)
        yield from (line.strip().removeprefix("$ ") for block in blocks for line in block.splitlines())
        yield from re.findall(r"(?<!`)`([^`\n]+)`", text)


def commands_of_messages():
    for file in (SOURCES / "yakt").rglob("*.py"):
        source = file.read_text(encoding="utf-8")
        if "sudo " in source:
            yield from strings_in(ast.parse(source))
    yield from re.findall(r"`([^`]+)`", (SOURCES / "tools/alerts.yml").read_text(encoding="utf-8"))

    # Messages put sudo in front of these.
    role = installation.NODE
    for command in (installation.LINK_PROGRAMS, installation.CREATE_NODE_USER, role.disable, role.delete_key(1)):
        yield f"sudo {command}"


def strings_in(node):
    """The strings of some source code without its docstrings. A variable appears as `{}`."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(part.value if isinstance(part, ast.Constant) else "{}" for part in node.values)
    elif isinstance(node, ast.Constant):
        yield str(node.value)
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from strings_in(child)


@pytest.mark.parametrize(("find_commands", "count_min"), [(commands_of_manual, 80), (commands_of_messages, 30)])
def test_an_ordinary_user_can_type_each_sudo_command(find_commands, count_min):
    commands = [command for command in find_commands() if "sudo " in command]
    assert sum(len(_SUDO.findall(command)) for command in commands) >= count_min
    assert [command for command in commands if unfound_programs(command) or denied_parts(command)] == []


@pytest.mark.parametrize(
    "command",
    ["sudo yakt log DIRECTORY", "ssh n1 sudo yakt log DIRECTORY", "true && sudo -u yakt yakt check-config FILE"],
)
def test_a_program_outside_the_secure_path_is_noticed(command):
    assert unfound_programs(command) == ["yakt"]


@pytest.mark.parametrize(
    "command",
    ["cd /var/lib/yakt && sudo -u yakt true", "sudo rm /var/lib/yakt/data/old-*", "sudo cat new > /etc/yakt/node.toml"],
)
def test_a_private_path_outside_sudo_is_noticed(command):
    assert denied_parts(command)
    assert not denied_parts(f"sudo sh -c '{command}'")
