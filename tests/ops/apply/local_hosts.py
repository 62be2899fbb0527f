"""Hosts for `yakt apply` that are directories and loopback addresses of this machine, and an operator who types there.

The commands, the nodes' processes, TLS and the clock are real. `LocalHosts` takes the place of ssh and systemd, and
`StandInBroker` that of Kafka. A roll restarts the brokers in turn, without the checks of `yakt roll`.
"""

import io
import re
import shlex
import signal
import subprocess
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

from tests.support.cluster import HANGS_S
from tests.support.polling import eventually
from tests.support.stand_in_broker import StandInBroker
from yakt.cli import main
from yakt.lab.dev.cluster import serve_command
from yakt.net.address import Address
from yakt.ops.apply.facts import Directory, Found, Process, Service
from yakt.ops.apply.goal import Release
from yakt.ops.apply.plan import Action
from yakt.ops.apply.ports import NotYetError
from yakt.ops.apply.setups import setup_of
from yakt.ops.directory import broker_files
from yakt.ops.directory.installation import NODE
from yakt.storage.properties import read_properties

ADDRESSES = {name: f"127.0.0.{number}" for number, name in enumerate(("n1", "n2", "n3", "b1", "b2", "b3"), 2)}
"""The hosts of the manual's examples."""

_SSH = """ssh() {
    case "$2 $3" in
        "sudo tar") tar "$4" "hosts/$1$5" "$6" ;;
        "sudo systemctl") echo "$1 $4 $5" ;;
        *) return 1 ;;
    esac
}"""


class Host:
    """The files of one server below `root`, and its process."""

    def __init__(self, server, cluster_id):
        self.server = server
        self.root = Path("hosts", server.host).absolute()
        self.starts = 0
        self._cluster_id = cluster_id
        self._node = None
        self._broker = None

    def at(self, path):
        return self.root / Path(path).relative_to("/")

    def setup(self):
        paths = [path for path in self.server.role.files(self.server.id) if self.at(path).exists()]
        return setup_of(self.server.role, {path: self.at(path).read_text() for path in paths})

    def install(self, path, text):
        self.at(path).parent.mkdir(parents=True, exist_ok=True)
        self.at(path).touch(mode=0o600)
        self.at(path).write_text(text)

    def directory(self, path):
        meta = self.at(path) / "meta.properties"
        if not meta.exists():
            return Directory()
        return Directory(inode=path, meta=read_properties(meta), has_metadata_log=True)

    def process(self):
        if self._node is not None:
            return Process.RUNNING if self._node.poll() is None else Process.FAILED
        return Process.STOPPED if self._broker is None else Process.RUNNING

    def start(self):
        self.starts += 1
        if self.server.role == NODE:
            self._start_node()
        else:
            self._start_broker()

    def reload(self):
        self._node.send_signal(signal.SIGHUP)

    def stop(self):
        if self._node is not None:
            self._node.terminate()
            self._node.wait(HANGS_S)
        if self._broker is not None:
            self._broker.stop()
        self._node = None
        self._broker = None

    def journal(self):
        log = self.root / "journal"
        return log.read_text() if log.exists() else ""

    def _start_node(self):
        """The node runs with a copy of its settings that has this host's paths, and listens on no other address."""
        settings = self.at(NODE.settings).read_text().replace('"0.0.0.0:', f'"{self.server.host}:')
        copy = self.root / "running.toml"
        copy.write_text(settings.replace('= "/', f'= "{self.root}/'))
        earlier = len(self.journal())
        with (self.root / "journal").open("a") as log:
            self._node = subprocess.Popen(serve_command(copy), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        eventually(lambda: " serving: " in self.journal()[earlier:] or self._node.poll() is not None)

    def _start_broker(self):
        setup = self.setup()
        meta = f"node.id={self.server.id}\ncluster.id={self._cluster_id}\n"
        self.install(Path(setup.directories[0], "meta.properties"), meta)

        controllers = [Address.parse(one) for one in setup.properties["controller.quorum.bootstrap.servers"].split(",")]
        address = (self.server.host, broker_files.inter_broker_port(setup.properties))
        keys = [self.at(setup.properties[f"ssl.{store}.location"]) for store in ("keystore", "truststore")]
        self._broker = StandInBroker(self.server.id, self._cluster_id, controllers, address, keys=keys)


class LocalHosts:
    """The `ports.Hosts` and the `ports.Roller` of each run. The items are the hosts, by the manual's names."""

    def __init__(self, goal):
        self.by_address = {server.host: Host(server, goal.cluster_id) for server in goal.servers}
        self._goal = goal
        self._prepared = {}
        self._cluster = None

    def __getitem__(self, name):
        return self.by_address[ADDRESSES[name]]

    def begin_run(self, goal, cluster):
        self._goal = goal
        self._cluster = cluster

    def close(self):
        """The servers outlive a run."""
        self._prepared.clear()

    def inspect(self, servers):
        return {server: self._inspect(server) for server in servers}, {}

    def _inspect(self, server):
        host = self.by_address[server.host]
        return Found(
            process=host.process(),
            service=Service.ENABLED if host.starts else Service.MISSING,
            setup=host.setup(),
            directories={path: host.directory(path) for path in self._goal.servers[server].directories},
            has_machine_record=server.role == NODE and host.starts > 0,
            release=Release("0.11.0", ""),
        )

    def prepare(self, switches):
        self._prepared |= {switch.server: switch for switch in switches}

    def switch(self, servers):
        for server in servers:
            host = self.by_address[server.host]
            switch = self._prepared.pop(server)
            for path in switch.files:
                host.install(path, self._goal.servers[server].files[path])
            if switch.action == Action.RELOAD:
                host.reload()
            else:
                host.stop()
                host.start()

    def process(self, server):
        return self.by_address[server.host].process()

    def journal(self, server):
        return self.by_address[server.host].journal()[-2000:]

    def create_reserves(self, servers):
        """The hosts have no volumes of their own."""

    def progress(self):
        """No roll is left unfinished."""
        return {}

    def forget_other_rolls(self):
        """A roll has no file."""

    def retentions(self, brokers, *, is_patient):
        return {}, dict.fromkeys(brokers, "a stand-in has no configs")

    def roll(self, brokers, skipped_ids, expect, judge):
        for broker in brokers:
            self._restart(broker)

    def _restart(self, broker):
        def registration():
            return self._cluster.quorum().brokers[broker.id]

        earlier = eventually(registration, ignoring=NotYetError)
        self.switch([broker])
        eventually(registration, lambda now: now.epoch != earlier.epoch and not now.is_fenced, ignoring=NotYetError)


class Operator:
    """Types the manual's commands in the directory that contains `cluster`."""

    def __init__(self, hosts, monkeypatch):
        self._hosts = hosts
        self._monkeypatch = monkeypatch

    def log_in(self):
        """`. cluster/admin/env`"""
        for line in subprocess.check_output(["sh", "-c", ". cluster/admin/env; env"], text=True).splitlines():
            if line.startswith("YAKT_"):
                self._monkeypatch.setenv(*line.split("=", 1))

    def attempt(self, line):
        """The exit status of a `yakt` command, and its output in one line."""
        with redirect_stdout(io.StringIO()) as out, redirect_stderr(out):
            status = main(shlex.split(line, comments=True)[1:])
        print(f"$ {line}\n{out.getvalue()}")
        return status, " ".join(out.getvalue().split())

    def type(self, script):
        """Each command must succeed. Returns the output of the last one."""
        if not script.startswith("yakt "):
            return self._type_in_shell(script)
        for line in script.splitlines():
            status, said = self.attempt(line)
            assert status == 0, said
        return said

    def _type_in_shell(self, script):
        script = re.sub(r"\b[nb][123]\b", lambda name: ADDRESSES[name[0]], script)
        requests = subprocess.check_output(["bash", "-eo", "pipefail", "-c", f"{_SSH}\n{script}"], text=True)
        for address, verb, unit in map(str.split, requests.splitlines()):
            host = self._hosts.by_address[address]
            assert (verb, unit) == ("stop", host.server.role.unit)
            host.stop()
        return ""
