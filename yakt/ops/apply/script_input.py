"""The variables and functions that the shell scripts in `scripts/` are given. Every name and path is quoted here."""

import base64
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from importlib import resources
from pathlib import Path

from yakt.ops.apply.checks import stores
from yakt.ops.apply.goal import Goal, Server, Setup
from yakt.ops.apply.plan import Switch
from yakt.ops.directory import broker_files, installation
from yakt.ops.directory.formats import decoded
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.paths import RESERVE_SCRIPT
from yakt.ops.directory.templates import reserve_script

RUN = Path("/run/yakt-apply")


def stage_of(server: Server, run_id: str) -> Path:
    """Where one run keeps a server's new files."""
    return RUN / f"stage-{run_id}" / server.role.unit


def files_of(goal: Goal, server: Server) -> list[Path]:
    """The files that a run compares and installs. A server that has left has only those of its role."""
    return [*server.role.files(server.id), *goal.servers.get(server, Setup()).own_paths]


def session_script(host: str, run_id: str, switch_wait_s: float) -> str:
    """Load all functions into a root shell, and lock its host."""
    variables = _variables({"RUN": RUN, "RUN_ID": run_id, "HOST": host, "SWITCH_WAIT_S": int(switch_wait_s)})
    return "\n".join([variables, *_scripts("common", "session", "inspect", "release", "prepare"), "open_session"])


def for_server(goal: Goal, server: Server, run_id: str) -> str:
    """The lines that precede every call about this server."""
    role = server.role
    stage = stage_of(server, run_id)
    wanted = goal.servers.get(server, Setup())
    variables = {
        "CLUSTER_ID": goal.cluster_id,
        "ROLE": role.name,
        "UNIT": role.unit,
        "UNIT_FILE": role.unit_file,
        "SOFTWARE": role.software,
        "EXTRAS": installation.EXTRAS,
        "STATE": role.state,
        "SETTINGS": role.settings,
        "FILES": _list(files_of(goal, server)),
        "OWN_FILES": _list(wanted.own_paths),
        "NEEDED_FILES": _list(_needed_from_host(wanted)),
        "READ_AT_START": role.settings if role == NODE else _list(role.files(server.id)),
        "MACHINE_RECORD": installation.machine_record(server.id),
        "RETIRED": role.retired_mark,
        "RUN": RUN,
        "STAGE": stage,
        "STAMP": RUN / f"{role.unit}.started",
    }
    format_storage = installation.format_storage(goal.cluster_id, str(stage / broker_files.FILE), only_new=True)
    functions = {
        "create_node_user": installation.CREATE_NODE_USER,
        "link_programs": installation.LINK_PROGRAMS,
        "write_machine_record": installation.write_machine_record(goal.cluster_id, server.id),
        "disable_service": role.disable,
        "format_storage": f"runuser -u {BROKER.unit} -- {BROKER.software}/bin/{format_storage}",
    }
    return "\n".join([_variables(variables), *(f"{name}() {{ {body}; }}" for name, body in functions.items())])


def for_switch(goal: Goal, switch: Switch) -> str:
    """The variables that describe a switch."""
    wanted = goal.servers[switch.server]
    port = re.search(r":([1-9][0-9]{0,4})\s*(,|$)", wanted.properties.get("listeners", ""))
    return _variables(
        {
            "ACTION": switch.action,
            "CHANGED_FILES": _list(switch.files),
            "NEEDS_RELEASE": "yes" if switch.needs_release else "",
            "NEEDS_MACHINE_RECORD": "yes" if switch.needs_machine_record else "",
            "NEW_DIRECTORIES": _list(switch.new_directories),
            "KEPT_DIRECTORIES": _list(path for path in wanted.directories if path not in switch.new_directories),
            "DROPPED_DIRECTORIES": _list(switch.dropped_directories),
            "PORT": port[1] if port else "",
        }
    )


def staging_commands(goal: Goal, switch: Switch, run_id: str) -> Iterator[str]:
    """Stage the server's files, and the script `switch`, whose argument is the function to run."""
    server = switch.server

    # A node is checked with the files that it will run with, so a path whose file stays must not lead to the stage.
    files = {path: text for path, text in goal.servers[server].files.items() if path not in switch.kept_files}
    texts = {_staged_name(path): text for path, text in files.items()}
    if server.role == NODE:
        texts["checked-node.toml"] = _with_staged_keys(files, stage_of(server, run_id))
    else:
        texts[BROKER.unit_file.name] = _packaged(BROKER.unit_file.name)

    yield "begin_stage"
    for name, text in texts.items():
        # The server's user must not be able to change what root will run.
        owner = "root" if name == server.role.unit_file.name else server.role.unit
        yield stage_file(name, owner, text.encode(errors="surrogateescape"))
    inputs = [for_server(goal, server, run_id), for_switch(goal, switch)]
    script = "\n".join(["set -e", *inputs, *_scripts("common", "inspect", "switch"), '"$1"\n'])
    yield stage_file("switch", "root", script.encode())


def check_command(server: Server) -> str:
    """The command that checks the staged files."""
    return f"check_{server.role.name}"


def reserve_command(goal: Goal, server: Server) -> str:
    """The command that gives the server's volumes their reserves, with the script that the printed steps run too."""
    return shlex.join(["sh", "-c", reserve_script(), RESERVE_SCRIPT, *goal.servers[server].directories])


def stage_file(name: str, owner: str, content: bytes) -> str:
    """The command that appends to a staged file."""
    return shlex.join(["stage_file", name, owner, base64.b64encode(content).decode()])


def _needed_from_host(wanted: Setup) -> list[str]:
    """The key stores, trust stores and keytabs that a broker's settings name, and that the directory lacks."""
    paths = stores.named_stores(wanted.properties) | stores.named_keytabs(wanted.properties)
    plain_paths = {path for path in paths if path.startswith("/") and "${" not in path and path.isprintable()}
    return sorted(path for path in plain_paths if Path(path) not in wanted.files)


def _staged_name(path: Path) -> str:
    """The stage has no subdirectories. `staged` in scripts/common.sh gives the same name."""
    return path.name if path == NODE.unit_file else "%".join(path.parts[3:])


def _with_staged_keys(files: Mapping[Path, str], stage: Path) -> str:
    text = decoded(files[NODE.settings])
    for path in files:
        text = re.sub(rf"""(?<=["']){re.escape(str(path))}(?=["'])""", str(stage / _staged_name(path)), text)
    return text


def _variables(values: Mapping[str, object]) -> str:
    return "\n".join(f"{name}={shlex.quote(str(value))}" for name, value in values.items())


def _list(items: Iterable[object]) -> str:
    return "\n".join(map(str, items))


def _scripts(*names: str) -> list[str]:
    return [_packaged(f"scripts/{name}.sh") for name in names]


@cache
def _packaged(name: str) -> str:
    return resources.files("yakt.ops.apply").joinpath(name).read_text("utf-8")
