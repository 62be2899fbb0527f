"""One simulated cluster with its clients, faults and checks, and the result of a run."""

from collections.abc import Mapping

import attrs

from yakt.ids import NodeId
from yakt.lab.sim import full_node, state_machine
from yakt.lab.sim.aimed_faults import AimedFaults
from yakt.lab.sim.bootstrap.checks import BootstrapChecks
from yakt.lab.sim.bootstrap.machines import Machines
from yakt.lab.sim.checker import WritesOf
from yakt.lab.sim.clients import Reader, SimulatedClient, Writer
from yakt.lab.sim.core_node import CoreNode
from yakt.lab.sim.faults import FaultInjector
from yakt.lab.sim.lineages import Lineages
from yakt.lab.sim.network import Network
from yakt.lab.sim.node import UPTIME_S, SimulatedNode
from yakt.lab.sim.operator import Operator
from yakt.lab.sim.parameters import Parameters
from yakt.lab.sim.repairs import Repairs
from yakt.lab.sim.scheduler import Scheduler, Trace

MODES: Mapping[str, tuple[type[SimulatedNode], WritesOf]] = {
    "fast": (CoreNode, state_machine.writes_of),
    "full": (full_node.FullNode, full_node.writes_of),
}
"""What the nodes run: in fast mode the Raft core alone, in full mode the driver, controller and image too."""


@attrs.frozen(kw_only=True)
class Outcome:
    """The result of one run. Two runs of the same seed have equal results."""

    seed: int
    parameters: Parameters
    events: int
    seconds: float
    """Simulated time."""
    epochs: int
    """The number of epochs that had a leader. This field and the next four describe the final main lineage."""
    committed: int
    """The number of committed records."""
    acknowledged: int
    """The number of acknowledged writes."""
    refused: int
    """Writes that were refused for certain."""
    reads: int
    fingerprint: int
    """The next random number of the run. It differs as soon as anything in two runs differed."""
    excuses: tuple[str, ...] = ()
    """The reason for each time that the run was spared a check."""
    acknowledged_during_faults: int = 0
    """The writes that any lineage acknowledged while faults were injected, which excludes the breaks."""
    leaders_during_faults: int = 0
    """The most leaders that a lineage with an acknowledged write had had when the faults ended."""
    check: str | None = None
    """The invariant that was violated, `crash` for any other exception, or None."""
    message: str = ""

    def line(self, events: int, mode: str) -> str:
        """The failure, the parameters, and the command that replays the run."""
        command = f"yakt sim --mode {mode} --seed {self.seed} --nodes {self.parameters.nodes} --events {events} --trace"
        return f"seed {self.seed}: {self.message} | {self.parameters.line()} | replay: {command}"


class Simulation:
    """A cluster, ready to `start`."""

    def __init__(self, seed: int, parameters: Parameters, trace: Trace | None = None, mode: str = "fast") -> None:
        if mode == "fast":
            parameters = attrs.evolve(parameters, writes_max=1)
        self.seed = seed
        self.parameters = parameters
        self.scheduler = Scheduler(seed, trace)
        voters = tuple(NodeId(number) for number in range(1, parameters.nodes + 1))
        spares = tuple(NodeId(parameters.nodes + number) for number in range(1, parameters.spares + 1))
        node_class, writes_of = MODES[mode]
        self.lineages = Lineages(voters, writes_of)
        self.nodes: dict[NodeId, SimulatedNode] = {
            each: node_class(each, self.scheduler, parameters, voters, self.lineages, self._node_crashed)
            for each in voters + spares
        }
        self.network = Network(self.scheduler, parameters, dict(self.nodes))
        self.operator = Operator(self.scheduler, self.nodes, self.lineages)
        self.repairs = Repairs(self.operator, voters)
        self.faults = FaultInjector(self.scheduler, parameters, self.nodes, self.network, self.repairs)
        self.aimed_faults = AimedFaults(self.faults)
        self.machines = Machines(self.faults)
        watcher = BootstrapChecks(self.machines) if parameters.is_about_bootstrap else None
        nodes = list(self.nodes.values())
        kinds: list[type[SimulatedClient]] = [Writer] * parameters.writers + [Reader] * parameters.readers
        self.clients = [
            kind(number, self.scheduler, parameters, nodes, self.lineages) for number, kind in enumerate(kinds)
        ]
        for node in nodes:
            node.watcher = watcher
            node.on_step = self.aimed_faults.on_step if parameters.strikes else None
            node.network = self.network
            node.clock_rate = 1 + self.scheduler.random.uniform(-parameters.clock_skew, parameters.clock_skew)
            earliest, latest = (UPTIME_S - 10, UPTIME_S) if parameters.has_long_uptime else (0, 1000)
            node.clock_start = self.scheduler.random.uniform(earliest, latest)

    def _node_crashed(self, node: SimulatedNode) -> None:
        self.faults.node_crashed(node)

    def start(self) -> None:
        """Start the nodes, the clients and the faults."""
        if self.parameters.is_about_bootstrap:
            self.machines.start()
        for node in self.nodes.values():
            node.start()
        for client in self.clients:
            client.start()
        self.faults.start()
        self.aimed_faults.start()

    def resume_faults(self, parameters: Parameters) -> None:
        """Go on with the faults after they have been stopped. The nodes that are down start again."""
        self.log("goes on with the faults")
        self.set_parameters(parameters)
        self.network.block(frozenset())
        for node in self.nodes.values():
            node.resume()
            if node.is_shutting_down:
                node.crash("at the end of a clean shutdown")
            if not node.is_up:
                self.faults.restart(node)
        self.faults.start()
        self.aimed_faults.start()

    def set_parameters(self, parameters: Parameters) -> None:
        """Change the conditions. What has begun under the old ones is not changed."""
        self.parameters = parameters
        self.network.parameters = self.faults.parameters = parameters
        for node in self.nodes.values():
            node.parameters = parameters
        for client in self.clients:
            client.parameters = parameters

    def log(self, what: str) -> None:
        """Add a line to the trace, if there is one."""
        self.scheduler.log("sim", what)

    def finish(self, check: str | None = None, message: str = "") -> Outcome:
        """The result of the run."""
        checker, answers = self.lineages.main.checker, self.lineages.main.answers
        return Outcome(
            seed=self.seed,
            parameters=self.parameters,
            events=self.scheduler.events,
            seconds=self.scheduler.now,
            epochs=len(checker.leaders),
            committed=checker.committed_end - checker.start.offset,
            acknowledged=answers.acknowledged,
            refused=answers.refused,
            reads=answers.answered,
            fingerprint=self.scheduler.random.getrandbits(64),
            excuses=self.lineages.excuses,
            check=check,
            message=message,
        )
