"""The real `ports.Hosts`: calls the functions of `scripts/` in each host's root shell, and reads their answers."""

import base64
import secrets
import shlex
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from typing import TypeVar

from yakt.console.output import complain
from yakt.install.__main__ import WARNING
from yakt.metadata.printable import printable
from yakt.ops.apply import releases, script_input
from yakt.ops.apply.facts import Directory, Found, Process, Service
from yakt.ops.apply.goal import Goal, Release, Server, Setup
from yakt.ops.apply.journal_excerpt import excerpt
from yakt.ops.apply.plan import Switch
from yakt.ops.apply.ports import StoppedError
from yakt.ops.apply.setups import setup_of
from yakt.ops.apply.ssh import FACT, SSH, RootShell, ShellError
from yakt.ops.apply.wheels import Wheels
from yakt.ops.directory import broker_files
from yakt.ops.directory.installation import NODE, Role

PARALLEL_MAX = 64
ANSWER_S = 120.0
"""The limit for a login or an inspection. Only a hung disk takes longer."""
_UPLOAD_BYTES = 1 << 20
_LOGIN_PAUSES_S = (0.5, 1.0, 2.0, 4.0)
_SAME_MACHINE = "ssh leads to the same machine as for "
"""The words of scripts/session.sh for a lock that this run holds under another name."""
_T = TypeVar("_T")


class SshHosts:
    """A host is locked from its first inspection until `close`. One that was lost is not contacted again."""

    def __init__(self, goal: Goal, wheels: Wheels | None, timeout_s: float) -> None:
        self._goal = goal
        self._wheels = wheels
        self._timeout_s = timeout_s
        self._run_id = secrets.token_hex(8)
        self._threads = ThreadPoolExecutor(PARALLEL_MAX)
        self._shells: dict[str, RootShell] = {}
        self._unreachable: dict[str, str] = {}

    def close(self) -> None:
        """End all connections. A switch that has begun goes on."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        for shell in list(self._shells.values()):
            shell.close()

    def inspect(self, servers: Sequence[Server]) -> tuple[dict[Server, Found], dict[str, str]]:
        by_host = defaultdict(list)
        for server in servers:
            by_host[server.host].append(server)
        found: dict[Server, Found] = {}

        def inspect_host(host: str) -> None:
            try:
                if host not in self._shells:
                    self._log_in(host)
                found.update({server: self._inspect(server) for server in by_host[host]})
            except ShellError as exc:
                self._unreachable[host] = " ".join(str(exc).splitlines()[-3:]).removesuffix(".")

        # A broker's former name may lead to the same machine, whose lock must go to the present name.
        hosts = by_host.keys() - self._unreachable.keys()
        present = {server.host for server in self._goal.servers}
        self._in_parallel(inspect_host, hosts & present)
        self._in_parallel(inspect_host, hosts - present)
        return found, dict(sorted(self._unreachable.items()))

    def prepare(self, switches: Sequence[Switch]) -> None:
        self._in_parallel(self._prepare, switches)

    def switch(self, servers: Sequence[Server]) -> None:
        def launch(server: Server) -> None:
            try:
                self._run(server, self._switch_command(server, "launch"))
            except StoppedError as exc:
                raise StoppedError(str(exc), server) from None

        self._in_parallel(launch, servers)

    def restart_command(self, brokers: Sequence[Server]) -> list[str]:
        """The command of a roll. It goes by id, because a broker can advertise a name that ssh does not know."""
        hosts = " ".join(f"{broker.id}) host={shlex.quote(broker.host)};;" for broker in brokers)
        remote = shlex.quote(f"sudo -n {self._switch_command(brokers[0], 'launch_and_watch')}")
        return [
            "sh",
            "-c",
            f'case $1 in {hosts} *) exit 1;; esac; exec {shlex.join(SSH)} -- "$host" {remote}',
            "sh",
            "{id}",
        ]

    def process(self, server: Server) -> Process:
        [state] = _facts(self._run(server, "state=$(process_state)", 'fact process "$state"'))["process"]
        return Process(state)

    def retire(self, server: Server, *, stops_service: bool) -> None:
        self._run(server, "retire_service" if stops_service else "", server.role.delete_key(server.id))

    def hold(self, brokers: Sequence[Server]) -> dict[Server, str]:
        failures = {}

        def stop(broker: Server) -> None:
            try:
                self._run(broker, "hold_service")
            except StoppedError as exc:
                failures[broker] = str(exc)

        self._in_parallel(stop, brokers)
        return failures

    def start_inputs(self, broker: Server) -> str:
        return "".join(_facts(self._run(broker, 'fact inputs "$(start_inputs | sha256sum)"'))["inputs"])

    def create_reserves(self, servers: Sequence[Server]) -> None:
        def create(server: Server) -> None:
            if said := self._run(server, script_input.reserve_command(self._goal, server)).strip():
                complain(printable(f"yakt: warning: {server}: {said}"))

        self._in_parallel(create, servers)

    def journal(self, server: Server) -> str:
        """The last lines that the server has logged, without those that tell nothing about a failure."""
        return excerpt(self._run(server, "show_journal"))

    def _log_in(self, host: str) -> None:
        """A jump host drops logins beyond its MaxStartups, which is ten at once by default, so those are repeated."""
        script = script_input.session_script(host, self._run_id, min(self._timeout_s, ANSWER_S / 2))
        for pause_s in (*_LOGIN_PAUSES_S, None):
            shell = self._shells[host] = RootShell(host)
            try:
                shell.load(script, ANSWER_S)
            except ShellError as exc:
                shell.close()
                twin = str(exc).partition(_SAME_MACHINE)[2]
                if twin in self._shells and self._roles_at(twin).isdisjoint(self._roles_at(host)):
                    self._shells[host] = self._shells[twin]
                    return
                if pause_s is None or "_exchange_identification" not in str(exc):
                    raise
                time.sleep(pause_s)
            else:
                return

    def _roles_at(self, host: str) -> set[Role]:
        """The roles under this name, and under all others that share its shell. A machine can have each only once."""
        servers = (*self._goal.servers, *self._goal.departures)
        return {server.role for server in servers if self._shells.get(server.host) is self._shells[host]}

    def _inspect(self, server: Server) -> Found:
        ask = partial(self._shells[server.host].run, timeout_s=ANSWER_S)
        variables = script_input.for_server(self._goal, server, self._run_id)
        if server.role == NODE and self._wheels is not None and self._wheels.offers:
            variables += f"\n{self._wheels.script_variables()}"
        facts = _facts(ask(f"{variables}\ninspect_server"))
        files = {
            path: _text(encoded) for path in script_input.files_of(self._goal, server) for encoded in facts[str(path)]
        }
        setup = setup_of(server.role, files)

        # The installed settings may be those of an earlier server on this host.
        own = setup.directories if setup.id == server.id else ()
        paths = list(dict.fromkeys([*self._goal.servers.get(server, Setup()).directories, *own]))
        calls = (shlex.join(["inspect_directory", str(number), path]) for number, path in enumerate(paths))
        facts |= _facts(ask("\n".join(calls)))

        release = "".join(facts["release"]).split()
        return Found(
            process=Process(facts["process"][0]),
            service=Service(facts["service"][0]),
            setup=setup,
            directories={path: _directory(facts, number) for number, path in enumerate(paths)},
            is_stale=bool(facts["stale"]),
            has_unread_settings=bool(facts["unread"]),
            has_machine_record=bool(facts["record"]),
            has_stray_process=bool(facts["stray"]),
            loops_without_settings=bool(facts["loops"]),
            has_own_start_steps=bool(facts["steps"]),
            release=Release(release[0], release[-1]) if release else None,
            replaced_packages=facts["replaced"],
            declined_packages=facts["declined"],
            unfit_wheels=facts["unfit"],
            kafka_version="".join(facts["kafka"][:1]),
            missing_files=facts["missing"],
            newer_own_files=facts["newer"],
            has_noexec_temporary_directory=bool(facts["noexec"]),
            lacks=facts["lacks"],
        )

    def _prepare(self, switch: Switch) -> None:
        server = switch.server
        self._run(server, *script_input.staging_commands(self._goal, switch, self._run_id))
        if switch.needs_release and self._wheels is not None:
            self._stage_release(server, self._wheels)
        self._run(server, script_input.for_switch(self._goal, switch), script_input.check_command(server))

    def _stage_release(self, node: Server, wheels: Wheels) -> None:
        variables = wheels.script_variables()
        output = self._run(node, variables, wheels.choose_command())
        if not _facts(output)["venv"]:
            for path in (wheels.main, *wheels.dependencies):
                with path.open("rb") as file:
                    while piece := file.read(_UPLOAD_BYTES):
                        self._run(node, script_input.stage_file(f"wheels/{path.name}", "root", piece))
            output = self._run(node, variables, wheels.build_command())

        facts = _facts(output)
        warnings = [line.removeprefix(WARNING) for line in output.splitlines() if line.startswith(WARNING)]
        warnings += map(releases.describe_declined, facts["declined"])
        if facts["lowered"]:
            warnings.append(releases.describe_lowered(facts["lowered"]))
        for warning in warnings:
            complain(printable(f"{WARNING}{node}: {warning}"))

    def _switch_command(self, server: Server, function: str) -> str:
        return f"sh {script_input.stage_of(server, self._run_id)}/switch {function}"

    def _run(self, server: Server, *commands: str) -> str:
        script = "\n".join([script_input.for_server(self._goal, server, self._run_id), *commands])
        try:
            return self._shells[server.host].run(script, self._timeout_s)
        except ShellError as exc:
            raise StoppedError(f"{server}: {exc}") from None

    def _in_parallel(self, work: Callable[[_T], None], items: Iterable[_T]) -> None:
        """Finish all items, and then raise the first failure."""
        futures = [self._threads.submit(work, item) for item in items]
        wait(futures)
        for future in futures:
            future.result()


def _facts(output: str) -> defaultdict[str, list[str]]:
    """The values by name. Other lines are warnings of ssh or systemd."""
    facts = defaultdict(list)
    for line in output.splitlines():
        if line.startswith(FACT):
            name, _, value = line.removeprefix(FACT).partition(" ")
            facts[name].append(value)
    return facts


def _directory(facts: defaultdict[str, list[str]], number: int) -> Directory:
    meta = facts[f"meta{number}"]
    return Directory(
        inode="".join(facts[f"inode{number}"]),
        meta=broker_files.properties_in(_text(meta[0])) if meta else None,
        has_metadata_log=bool(facts[f"metadata{number}"]),
        has_partitions=bool(facts[f"partitions{number}"]),
        stray_directory="".join(facts[f"stray{number}"][:1]),
    )


def _text(encoded: str) -> str:
    try:
        return base64.b64decode(encoded, validate=True).decode(errors="surrogateescape")
    except ValueError:
        raise ShellError("other output of the host has garbled a file") from None
