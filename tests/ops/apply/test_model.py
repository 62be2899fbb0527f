"""No run does harm, wherever it is interrupted, and one more run finishes the work. `model` asserts the former."""

import random
from itertools import count

import pytest

from tests.ops.apply.model import Copy, World, interrupt
from yakt.ops.directory.installation import BROKER, NODE
from yakt.ops.directory.ledger import Ledger


def edit(role):
    return lambda directory: directory.edits.update({role: f"{directory.edits[role]}+"})


def move_node(directory):
    directory.add_node()
    directory.remove_node(min(directory.nodes))


TASKS = {
    "edit the nodes": edit(NODE),
    "edit the brokers": edit(BROKER),
    "renew": lambda directory: setattr(directory, "renewal", directory.renewal + 1),
    "upgrade": lambda directory: setattr(directory, "release", directory.release + 1),
    "rotate": Copy.rotate,
    "add a node": Copy.add_node,
    "move a node": move_node,
    "add a broker": lambda directory: directory.brokers.update(
        {max(directory.brokers) + 1: f"c{len(directory.brokers)}"}
    ),
    "add a disk": lambda directory: setattr(directory, "log_dirs", f"{directory.log_dirs} /{len(directory.log_dirs)}"),
}


def at_step(world, number, action):
    steps = count()
    world.at_step = lambda: next(steps) == number and action()


def finish(world, directory, **options):
    world.end_faults()
    assert world.apply(directory, **options) == ""
    world.assert_matches(directory)


@pytest.mark.slow
@pytest.mark.parametrize("task", ["set up", "move a broker", *TASKS])
def test_a_run_can_be_interrupted_at_every_step(task):
    for step in count():
        world, directory, options = World(), Copy(), {}
        if task != "set up":
            finish(world, directory)
        if task in TASKS:
            TASKS[task](directory)
        elif task == "move a broker":
            directory.move_broker(13)
            options = {"empty_disk": ["b3x"]}

        at_step(world, step, interrupt)
        problem = world.apply(directory, **options)
        finish(world, directory, **options)
        if problem != "stopped: interrupted":
            break
    assert (problem, world.actions) == ("", [])


def add_fault(world, chance):
    server = chance.choice(list(world.units))
    match chance.randrange(7):
        case 0 | 1:
            world.crash(server)
        case 2:
            world.no_ssh.add(server.host)
        case 3:
            world.no_line_port.add(server.host)
        case 4:
            world.cut_off.add(server)
        case 5 if server.id in {*world.voters, *world.registered}:
            world.unmount(server)
            if chance.random() < 0.5:
                world.start(server)


def fail_during_a_wait(world, chance):
    """No gate can see a failure that follows it, so servers fail only while the run waits for something."""
    ticks = count()
    moment = chance.randrange(12)
    world.tick = lambda: (next(ticks) == moment and add_fault(world, chance), World.tick(world))


def run_with_faults(world, directory, chance):
    for _ in range(chance.randrange(3)):
        add_fault(world, chance)
    fail_during_a_wait(world, chance)
    host = chance.choice(list(world.units)).host
    at_step(world, chance.randrange(150), chance.choice([interrupt, lambda: world.no_ssh.add(host)]))

    skipped = [host for host in sorted({*world.no_ssh, host}) if chance.random() < 0.5]
    world.apply(directory, skip=skipped)
    del world.tick


@pytest.mark.parametrize(
    "seeds",
    [
        range(3),
        pytest.param(range(3, 20), marks=pytest.mark.slow),
        pytest.param(range(20, 600), marks=pytest.mark.before_release),
    ],
    ids=str,
)
def test_faults_and_old_copies_do_no_harm_and_the_next_run_finishes(seeds):
    for seed in seeds:
        print("seed", seed)
        chance = random.Random(seed)
        world, directory = World(), Copy()
        old_copies = [directory.clone()]
        finish(world, directory)
        for _ in range(5):
            old_copies.append(directory.clone())
            for task in {chance.choice(["rotate", "upgrade"]): 0, chance.choice(list(TASKS)): 0}:
                TASKS[task](directory)
            for _ in range(3):
                run_with_faults(world, chance.choice([directory, directory, chance.choice(old_copies)]), chance)
                if chance.random() < 0.5:
                    world.end_faults()
            finish(world, directory)

        # Not even an operator who has lost the ledger, and overwrites everything, does harm.
        forced = chance.choice(old_copies)
        forced.ledger = Ledger()
        for server in chance.sample(list(world.units), chance.choice([0, len(world.units)])):
            world.crash(server)
        world.apply(forced, overwrite=[server.host for server in world.units])
