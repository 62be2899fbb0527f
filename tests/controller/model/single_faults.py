"""Compares what each single lasting fault costs on YAKt, as `yakt init` configures it, and under Kafka's rules.

With several faults, luck decides which rules do better. With one fault, a remedy must not be worse than doing nothing.
The model has no crash detection, so a crashed broker keeps its session on both sides.
"""

from itertools import product
from typing import NamedTuple

from tests.controller.model.controller import TICK_S
from tests.controller.model.history import History, Setup, Step, ViolationError
from tests.controller.model.kafka_rules import KafkaController
from tests.controller.model.world import World

FAULT_S = 120
SINGLE_FAULTS = {
    "kill": "crash",
    "power_off": "vanished machine",
    "pause": "pause",
    "stall": "hung metadata disk",
    "hang_data": "hung data disk",
    "hang": "all disks hung",
    "fail_directory": "failed data disk",
    "block": "unreachable listener",
    "hide": "blocked probes",
    "cut": "cut off from brokers",
    "isolate": "cut off from controllers",
    "delay": "delayed ISR changes",
    "slow": "slow follower",
}
"""The steps, with their descriptions."""
SIZES = ((3, 2), (3, 1), (2, 2), (2, 1))
"""Pairs of the number of replicas and min ISR."""
LAGS_S = (10, 30)
"""The recommended replica.lag.time.max.ms, and the default."""


class Cost(NamedTuple):
    """What a fault costs in one partition, for acks=all and for acks=1: lost records, and seconds without writes."""

    lost_all: int
    lost_1: int
    outage_all_s: int
    outage_1_s: int


MARGIN = Cost(lost_all=0, lost_1=1, outage_all_s=TICK_S, outage_1_s=TICK_S)
"""How much more a fault may cost on YAKt, in any partition. Two controllers can notice the same event in neighbouring
ticks, and a tick has one record. A cost that grows with the fault's length is far above that.
"""


def single_fault_history(setup, fault, broker_id):
    return History(setup, (Step(fault, broker_id, is_hurried=True), Step("load", FAULT_S)))


def recommended_setup(**given):
    return Setup(auto_demotion=1, preferred_interval_s=300, **given)


def histories_with(fault):
    """The fault at a leader, at a follower, and at a broker that is both, in each kind of cluster."""
    for (replicas, min_isr), elr, lag_s in product(SIZES, (1, 0), LAGS_S):
        setup = recommended_setup(replicas=replicas, min_isr=min_isr, elr=elr, lag_s=lag_s)
        yield single_fault_history(setup, fault, 11)
        yield single_fault_history(setup, fault, 12)
        yield single_fault_history(setup._replace(partitions=replicas), fault, 11)


def is_single_fault(history):
    """Demoting on `dropped` is known to cost records with acks=1, so it is neither recommended nor compared."""
    match history.steps:
        case (Step(name=fault), Step(name="load")):
            return fault in SINGLE_FAULTS and not history.setup.on_dropped
    return False


def costs_in(world):
    """The cost in each partition, after a history has run."""
    costs = []
    for ledger in world.ledgers:
        lost = ledger.count_lost()
        costs.append(Cost(lost["all"], lost["1"], ledger.outage_s["all"], ledger.outage_s["1"]))
    return costs


def costs_on(controller_class, history):
    world = World(history.setup, controller_class)
    world.run(history.steps)
    return costs_in(world)


def check_single_fault(history, world):
    """Raise ViolationError unless YAKt, on which the history has run in `world`, did about as well as Kafka's rules."""
    faulty = history.steps[0].number
    if any(metadata.signs.keys() - {faulty} for metadata in world.versions):
        raise ViolationError("a single fault gives a healthy broker a sign")

    for on_yakt, on_kafka in zip(costs_in(world), costs_on(KafkaController, history), strict=True):
        for name, cost, kafkas_cost, margin in zip(Cost._fields, on_yakt, on_kafka, MARGIN, strict=True):
            if cost > kafkas_cost + margin:
                raise ViolationError(f"a single fault costs more than under Kafka's rules ({name})")
