"""Light hosts: each has its own network address, root directory and users, and reads the machine's /usr."""

import shutil
import socket
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.machines import host as machine
from tests.machines.network import address, isolated_network

ADMIN = "admin"
NAMES = (ADMIN, "n1", "n2", "n3", "n4", "n5", "b1", "b2", "b3", "shop")
COMMAND_S = 600
_HERE = Path(__file__).parent
_VARIABLES = {
    "PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/home/operator",
    "LANG": "C.UTF-8",
    "PIP_NO_INDEX": "1",
}


class Host:
    """`root` and `home` are the host's directories as the test sees them. All hosts see `shared` as /mnt."""

    def __init__(self, directory, name):
        self.name = name
        self.umask = 0o022
        self.shared = directory / "shared"
        self.root = directory / name
        self.home = self.root / "home/operator"
        self.pid_file = self.shared / f"{name}.pid"

    def run(self, script, **options):
        """Run a script in the operator's home directory, up to the first command that fails."""
        enter = ("nsenter", "--target", self.pid_file.read_text(), "--mount", "--net", "--pid", "--root", "--wd")
        shell = ("timeout", COMMAND_S, "bash", "-eo", "pipefail", "-c", f"cd\n{script}")
        return machine.run(*enter, *shell, env=_VARIABLES, umask=self.umask, **options)

    def add_service(self, name, command):
        """Create a user and a unit of this name."""
        self.run(f"useradd --system --user-group {name}")
        (self.root / f"etc/systemd/system/{name}.service").write_text(f"User={name}\nExecStart={command}\n")


@contextmanager
def running_hosts(directory, readable):
    """The hosts by name, in a network without a route out. They can read the machine's directories in `readable`."""
    (directory / "shared").mkdir(mode=0o755)
    hosts = {name: Host(directory, name) for name in NAMES}
    addresses = {name: address(number) for number, name in enumerate(NAMES, 1)}
    names = f"127.0.0.1 localhost {socket.gethostname()}\n" + "".join(f"{addresses[name]} {name}\n" for name in NAMES)
    with isolated_network() as network, ExitStack() as running:
        for name, host in hosts.items():
            pid = running.enter_context(_boot(host, readable)).stdout.readline().strip()
            assert pid, f"{name} did not boot"
            host.pid_file.write_text(pid)
            (host.root / "etc/hosts").write_text(names)

            network.run("ip", "link", "add", "name", name, "type", "veth", "peer", "name", "eth0", "netns", pid)
            network.run("ip", "link", "set", "dev", name, "master", "bridge0", "up")
            host.run(f"ip link set lo up; ip link set eth0 up; ip address add {addresses[name]}/24 dev eth0")
        yield hosts


def _boot(host, readable):
    shutil.copytree(_HERE / "stand_ins", host.root / "local-bin")
    # The stand-in for ssh must see the processes of the other hosts.
    own_processes = () if host.name == ADMIN else ("--pid", "--fork")
    command = ["unshare", "--mount", "--net", *own_processes, "bash", _HERE / "boot.sh", host.root, host.shared]
    return subprocess.Popen(
        [*command, *readable], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=_VARIABLES, umask=0o022
    )
