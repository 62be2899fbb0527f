"""Three guests with a node each, as their operator sees them."""

from contextlib import ExitStack, closing, contextmanager

from tests.machines.data_disk import DataDisk
from tests.machines.guest import Guest, in_parallel, wait_for
from tests.machines.image import cached_image
from tests.machines.network import isolated_network


class Cluster:
    """A function of `installing` or `migrating` puts the nodes on the guests, and sets `ask`."""

    def __init__(self, network, guests, shared):
        self.network = network
        self.guests = guests
        self.shared = shared
        self.disks = []
        self.ask = None
        """`ask(guest, command)` runs `yakt COMMAND` for a guest's node, and returns the output, even of a failure."""
        self.stored = {}
        """The metadata that must survive: each text with the command that shows it."""

    def install_disks(self, *mount_points):
        self.disks = [DataDisk(*pair) for pair in zip(self.guests, mount_points, strict=True)]
        in_parallel(DataDisk.install, self.disks)

    def run(self, script):
        """The script's output on each guest."""
        return in_parallel(lambda guest: guest.run(script), self.guests)

    def service(self, name):
        """A property of the nodes' service on each guest."""
        return self.run(f"systemctl show yakt --value --property {name}")

    def wait_for_reply(self, guest, command, text):
        return wait_for(lambda: self.ask(guest, command), lambda reply: text in reply)

    def store(self):
        """Commit a value that no earlier call has stored."""
        number = len(self.stored) + 1
        principal = f"User:stored-{number}-"
        command = f"acl add topic/orders --principal {principal} --operation READ"
        self.wait_for_reply(self.guests[0], command, "OK ")
        self.stored[principal] = "acl list"

    def wait_until_whole(self):
        """Wait until every node is a working voter, and check that it has all metadata."""
        for guest in self.guests:
            self.wait_for_reply(guest, "health --voter", "ready=true")
            assert self.found_on(guest) == set(self.stored)
        self.wait_for_reply(self.guests[0], "health", "tolerates=1")

    def found_on(self, guest):
        """The part of the stored metadata that a node has."""
        replies = {command: self.wait_for_reply(guest, command, "OK ") for command in set(self.stored.values())}
        return {text for text, command in self.stored.items() if text in replies[command]}

    def lose_power(self, *, fstab_options):
        """Cut the power of all guests, and boot them. Their data disks are not there yet."""
        in_parallel(lambda disk: disk.prepare_boot(fstab_options), self.disks)
        in_parallel(Guest.cut_power, self.guests)
        in_parallel(Guest.boot, self.guests)


@contextmanager
def booted_cluster(directory, shared):
    image = cached_image()
    with isolated_network() as network, ExitStack() as stack:
        guests = [
            stack.enter_context(closing(Guest(number, network, image, directory / f"guest{number}", shared)))
            for number in (1, 2, 3)
        ]
        in_parallel(Guest.boot, guests)
        yield Cluster(network, guests, shared)
