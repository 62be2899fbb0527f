"""Sets up the machines of a bootstrap run, and takes their disks away, for a while or for ever."""

from typing import NamedTuple

from yakt.batch import Voter, Voters
from yakt.ids import NodeId, ReplicaKey
from yakt.lab.sim.disk import SimulatedDisk
from yakt.lab.sim.faults import FaultInjector
from yakt.lab.sim.lineages import SimulatedLineage
from yakt.lab.sim.node import SimulatedNode

MISSING_MAX_S = 4.0
"""A missing disk is mounted after at most this long."""


class Directory(NamedTuple):
    """A data directory that its node cannot see at the moment."""

    lineage: SimulatedLineage
    disk: SimulatedDisk
    key: ReplicaKey


class Machines:
    """The files and disks of all nodes."""

    def __init__(self, faults: FaultInjector) -> None:
        self.faults = faults
        self.nodes = faults.nodes
        self.scheduler = faults.scheduler
        self.parameters = faults.parameters
        self.is_first_day = True
        """Whether all files are right, and each node has had the disk from `set_up` all the time."""
        self._initial_controllers: dict[NodeId, ReplicaKey] = {}
        self._unmounted: dict[NodeId, Directory] = {}
        self._covered: dict[NodeId, Directory] = {}
        """What each node has written below its mount point. It finds that again when the disk is missing again."""

    def start(self) -> None:
        """Set the machines up, perhaps with wrong files, and schedule the faults of their disks."""
        self.set_up()
        random = self.scheduler.random
        for node in self.nodes.values():
            if random.random() < self.parameters.wrong_files:
                node.voters = self._draw_file(node)
                node.log(f"has the voters {node.voters} in its configuration")
                self.is_first_day = False
        self.faults.schedule(self.parameters.unmount_every, self._reboot_without_disks)
        self.faults.schedule(self.parameters.format_every, self._replace_disks)

    def _draw_file(self, node: SimulatedNode) -> tuple[NodeId, ...]:
        """Return wrong `voters`. Most omit a single voter, since a cluster can start in spite of that."""
        random = self.scheduler.random
        if random.random() < 0.3:
            return self.faults.draw_file(node)
        omitted = random.choice(node.voters)
        return tuple(voter for voter in node.voters if voter != omitted) or node.voters

    def set_up(self) -> None:
        """Give all nodes correct files and new disks, and delete what their machines remember."""
        voters = self.faults.repairs.voters
        self._initial_controllers = {voter: self.nodes[voter].next_key for voter in voters}
        for node in self.nodes.values():
            node.crash("to be set up")
            node.voters = voters
            node.machine_remembers = False
            node.replace_disk(disk=self._format(node, node.next_key))
        self.is_first_day = True

    def _format(self, node: SimulatedNode, key: ReplicaKey) -> SimulatedDisk:
        """Return a disk as the first day's script leaves it. `--no-initial-controllers` names no voters."""
        formatting = self.parameters.formatting
        is_standalone = formatting == "all-standalone" or (
            formatting == "standalone" and node.id == self.parameters.standalone_node
        )
        disk = SimulatedDisk()
        if self._is_initial_controller(node):
            disk.formatted = self._voters_record(*self._initial_controllers.values())
        elif is_standalone and node.id in self._initial_controllers:
            disk.formatted = self._voters_record(key)
        return disk

    def _is_initial_controller(self, node: SimulatedNode) -> bool:
        return self.parameters.formatting == "initial-controllers" and node.id in self._initial_controllers

    @staticmethod
    def _voters_record(*keys: ReplicaKey) -> Voters:
        return Voters(tuple(Voter(key.id, key.directory_id, ()) for key in keys))

    def _choose_nodes(self) -> list[SimulatedNode]:
        """Return one, some or all of the nodes whose disks are mounted."""
        random = self.scheduler.random
        nodes = [node for node in self.nodes.values() if node.id not in self._unmounted]
        random.shuffle(nodes)
        return nodes[: random.choice((1, 1, 2, len(nodes)))]

    def _replace_disks(self) -> None:
        for node in self._choose_nodes():
            self._replace_disk(node)

    def on_bootstrap(self, leader: SimulatedNode) -> None:
        """Perhaps have a first leader lose its disk while its first record is spreading."""
        random = self.scheduler.random
        if random.random() < self.parameters.lose_first_leader:
            spreading = 10 * (self.parameters.delay + self.parameters.flush)
            self.scheduler.after(random.random() * spreading, self._replace_disk, leader)

    def _replace_disk(self, node: SimulatedNode) -> None:
        """Replace a disk, and run the first day's script on it. Sometimes the whole machine is new."""
        if self.faults.is_stopped or node.id in self._unmounted:
            return
        self.is_first_day = False
        node.crash("and its disk is lost")
        if self.scheduler.random.random() < 0.3:
            node.machine_remembers = False
        if self._is_initial_controller(node):
            self._format_with_same_id(node)
        else:
            node.replace_disk(disk=self._format(node, node.next_key))

    def _format_with_same_id(self, node: SimulatedNode) -> None:
        """`--initial-controllers` dictates the directory id, so to the other nodes, the disk has been rolled back."""
        assert node.disk.formatted is not None
        node.move_to(node.lineages.bootstrapped_by(node.key, node.disk))
        node.roll_back(self._format(node, node.key))

    def _reboot_without_disks(self) -> None:
        self.is_first_day = False
        for node in self._choose_nodes():
            node.crash("and boots without its disk")
            self._unmounted[node.id] = Directory(node.lineage, node.disk, node.key)
            if node.id in self._covered:
                node.move_to(*self._covered.pop(node.id))
            else:
                node.replace_disk()
            self.scheduler.after(self.scheduler.random.random() * MISSING_MAX_S, self.mount, node)

    def mount(self, node: SimulatedNode) -> None:
        """Give a node its disk back, if that is missing. A real node exits when its directory changes."""
        if node.id in self._unmounted:
            node.crash("because its disk is mounted")
            self._covered[node.id] = Directory(node.lineage, node.disk, node.key)
            node.move_to(*self._unmounted.pop(node.id))
            node.log("has its disk back")
