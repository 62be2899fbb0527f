"""Hosts with a real systemd, sshd and sudo. Each is a container of systemd-nspawn with its own address and users."""

import os
import signal
import subprocess
import sysconfig
from contextlib import contextmanager
from pathlib import Path

from tests.lifecycle.root_directory import ADDRESSES, OPERATOR_ID, create_keys, create_root
from tests.lifecycle.sandbox import VARIABLES, child_of, running_sandbox
from tests.machines import host as machine
from tests.support.polling import eventually
from tests.support.releases import SOURCES
from yakt.lab.dev.releases import cache_directory
from yakt.storage.format import RESERVE

COMMAND_S = 600
_PACKAGES = Path(sysconfig.get_path("purelib")).resolve()
_SERVICE = """\
[Unit]
StartLimitIntervalSec=0
[Service]
User={name}
ExecStart={command}
SuccessExitStatus=143
Restart={restart}
RestartSec=5s
[Install]
WantedBy=multi-user.target
"""


class Hosts:
    """`hosts[name]` boots a host when it is first named. All hosts see `shared` as /mnt. `umask` is the operator's."""

    def __init__(self, directory, sandbox, bytecode):
        self.directory = directory
        self.sandbox = sandbox
        self.bytecode = bytecode
        self.shared = directory / "shared"
        self.umask = 0o022
        self.created = {}

    def __getitem__(self, name):
        if name not in self.created:
            self.created[name] = Host(self, name)
            self.created[name].boot()
        return self.created[name]

    def boot(self, *names):
        """The hosts of these names. Until a test names a host, ssh cannot reach it."""
        return [self[name] for name in names]


class Host:
    """`root` and `home` are the host's directories as the test sees them: without /tmp, /run and added volumes."""

    def __init__(self, hosts, name):
        self.name = name
        self.root = hosts.directory / name
        self.home = self.root / "home/operator"
        self.shared = hosts.shared
        self._hosts = hosts
        self._container = None
        self._systemd_pid = None

        create_root(self.root, hosts.directory / "keys")
        hosts.sandbox.run(f"""
            ip netns add {name}
            ip link add name to-{name} up master bridge0 type veth peer name eth0 netns {name}
            ip -n {name} address add {ADDRESSES[name]}/24 dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up
        """)

    def run(self, script, **options):
        """Run a script as the operator, in the home directory, up to the first command that fails."""
        return self._run_as(OPERATOR_ID, script, umask=self._hosts.umask, **options)

    def sudo(self, script, **options):
        """Run a script as root."""
        return self._run_as(0, script, umask=0o022, **options)

    def command(self, script, user_id=OPERATOR_ID):
        """The words that run a script on this host, for a test that needs its status or runs it in the background."""
        assert self._systemd_pid is not None, f"{self.name} is down"
        namespaces = ["--mount", "--net", "--pid", "--uts", "--ipc", "--cgroup", "--root", "--wd"]
        enter = ["nsenter", f"--target={self._systemd_pid}", *namespaces, f"--setuid={user_id}", f"--setgid={user_id}"]
        variables = VARIABLES | {"HOME": "/home/operator" if user_id else "/root"}
        environment = ["/usr/bin/env", "-i", *(f"{name}={value}" for name, value in variables.items())]
        return [*enter, *environment, "timeout", str(COMMAND_S), "bash", "-eo", "pipefail", "-c", f"cd\n{script}"]

    def journal(self, unit):
        return self.sudo(f"journalctl --sync; journalctl --output cat --unit {unit}")

    def has_timed_out(self, unit):
        return "timeout" in self.sudo(f"systemctl show --property=Result {unit}")

    def add_user(self, name):
        self.sudo(f"id {name} || useradd --system --user-group {name}")

    def add_service(self, name, command, *, restart="no"):
        """Create a user and a unit of this name. The unit is neither enabled nor started."""
        self.add_user(name)
        unit = _SERVICE.format(name=name, command=command, restart=restart)
        self.sudo(f"cat > /etc/systemd/system/{name}.service; systemctl daemon-reload", input=unit)

    def add_volume(self, path, *, mebibytes):
        """Mount an empty file system, which is in memory, and keeps its files when the host is killed."""
        self._hosts.sandbox.run(f"mount --mkdir -t tmpfs -o size={mebibytes}m,mode=755 tmpfs {self.root}{path}")

    def boot(self):
        """Start the host, and wait until it accepts ssh. Its other services may still be starting."""
        assert self._systemd_pid is None, f"{self.name} is running"
        sandbox = self._hosts.sandbox
        cgroups = " ".join(f"{cgroup}/{self.name}" for cgroup in sandbox.cgroups)
        script = f"""
            for cgroup in {cgroups}; do mkdir -p $cgroup-$$; echo $$ > $cgroup-$$/cgroup.procs; done
            exec systemd-nspawn --quiet --directory={self.root} --machine={self.name} --register=no --keep-unit \
                --console=passive --resolv-conf=off --timezone=off --link-journal=no \
                --network-namespace-path=/run/netns/{self.name} \
                --bind-ro=/usr --bind-ro={SOURCES} --bind-ro={cache_directory()} --bind-ro={_PACKAGES}:/srv/packages \
                --bind={self.root}/local:/usr/local --bind={self.shared}:/mnt \
                --bind={self._hosts.bytecode}:/srv/bytecode --boot systemd.unit=multi-user.target > {self.root}.console
        """
        self._container = subprocess.Popen(sandbox.command(script), stdin=subprocess.DEVNULL, env=VARIABLES)
        self._systemd_pid = eventually(self._find_systemd, ignoring=(ValueError, OSError))
        self.sudo("systemctl start ssh")

    def kill(self):
        """End all processes at once. Unlike a power cut, this keeps what they have not synced."""
        os.kill(self._systemd_pid, signal.SIGKILL)
        self.wait_until_down()

    def wait_until_down(self):
        self._container.wait(COMMAND_S)
        self._systemd_pid = None

    def _find_systemd(self):
        assert self._container.poll() is None, f"{self.name} does not boot"
        pid = child_of(child_of(self._container.pid))
        return pid if Path(f"/proc/{pid}/root/run/systemd/private").exists() else None

    def _run_as(self, user_id, script, **options):
        return machine.run(*self.command(script, user_id), **options)


@contextmanager
def running_hosts(directory, bytecode):
    """Hosts in a network without a route out. They keep compiled Python in `bytecode`, which tests can share."""
    create_keys(directory / "keys")
    cache_directory().mkdir(parents=True, exist_ok=True)
    for writable in (directory / "shared", bytecode):
        writable.mkdir(exist_ok=True)
        writable.chmod(0o777)

    created = {}
    try:
        with running_sandbox() as sandbox:
            hosts = Hosts(directory, sandbox, bytecode)
            created = hosts.created
            yield hosts
    finally:
        for host in created.values():
            host.wait_until_down()
            (host.root / RESERVE).unlink(missing_ok=True)  # It is large, and pytest keeps the directory.
