"""What one tenant's requests cost among many tenants, beside Kafka: `python -m tests.bench.tenants`.

A tenant has a password, a quota, five topics with three configs each, and twenty ACLs. Each system is a single
controller that enforces ACLs, and three simulated brokers forward the writes. The systems take turns. Times are the
controller's CPU time, and Kafka's are without its compiler threads.
"""

import argparse
import compileall
import random
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median

from tests.bench.quorums import KAFKA, kafka_quorum, yakt_quorum
from tests.bench.tenants import load
from tests.bench.tenants.controller import ADMIN, Controller
from tests.support.releases import SOURCES, check_out

STEPS = 10
"""The tenants are created in this many turns. The small cluster gets only the first."""
ROUND_S = 0.3
YAKT_SETTINGS = f"""
controller.broker_session_timeout_ms = 3600000
access = {{ allow_without_acl = true, super_users = ["User:{ADMIN}"] }}
"""
KAFKA_SETTINGS = {
    "broker.session.timeout.ms": "3600000",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "super.users": f"User:{ADMIN}",
}
GROWTH_MAX, ACLS_TO_KAFKA_MAX, CREATION_TO_KAFKA_MAX, MEMORY_MAX, PAUSE_MAX_MS = 3, 0.25, 1.5, 1.1, 100


def start(arguments: argparse.Namespace, stack: ExitStack) -> dict[str, Controller]:
    def directory() -> Path:
        return Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.directory)))

    trees = {"small": SOURCES, "large": SOURCES}
    if arguments.before:
        trees["before"] = check_out(arguments.before, directory())
    quorums = {}
    for name, sources in trees.items():
        compileall.compile_dir(sources / "yakt", quiet=1)
        quorums[name] = yakt_quorum(sources, directory(), None, nodes=(1,), more=YAKT_SETTINGS)
    if not arguments.no_kafka:
        quorums["kafka"] = kafka_quorum(directory(), None, "1g", nodes=(1,), more=KAFKA_SETTINGS)
    return {name: Controller(stack.enter_context(quorum), stack) for name, quorum in quorums.items()}


def used_s(controller: Controller) -> float:
    return controller.cpu_s() - controller.compiler_s()


def create_tenants(systems: dict[str, Controller], step: int, batch: int) -> dict[str, list[float]]:
    """Returns the CPU seconds of each turn."""
    turns = {name: [] for name in systems}
    for first in range(0, STEPS * step, step):
        for name, controller in systems.items():
            if name != "small" or first == 0:
                before_s = used_s(controller)
                load.create(controller, range(first, first + step), batch)
                turns[name].append(used_s(controller) - before_s)
    return turns


def wait_until_idle(controller: Controller) -> None:
    """A quiet node indexes its log, which must not count as the cost of a request."""
    controller.lines.ask_line(f"HISTORY user/{load.name_of(0)} limit=1000 timeout=120000")
    for _ in range(30):
        before_s = controller.cpu_s()
        time.sleep(2)
        if controller.cpu_s() - before_s < 0.04:
            return
    print("The node has not become idle, so its figures are too high.")


def request_ms(controller: Controller, request: load.Load, choose: Callable[[], int]) -> float:
    before_s = used_s(controller)
    until = time.monotonic() + ROUND_S
    count = 0
    while count < 3 or time.monotonic() < until:
        request(controller, load.name_of(choose()))
        count += 1
    return 1000 * (used_s(controller) - before_s) / count


def medians_ms(systems: dict[str, Controller], request: load.Load, step: int, rounds: int) -> dict[str, float]:
    """One more round comes first, to warm the systems."""
    chance = random.Random(0)
    figures = {name: [] for name in systems}
    for _ in range(1 + rounds):
        for name, controller in systems.items():
            tenants = step if name == "small" else STEPS * step
            figures[name].append(request_ms(controller, request, partial(chance.randrange, tenants)))
    return {name: median(values[1:]) for name, values in figures.items()}


def print_row(title: str, figures: dict[str, float], **limits: float) -> None:
    """A limit is on the pause, or on the ratio of the large cluster's figure to that of the named system."""
    cells = [f"{figures[name]:.2f}" if name in figures else "" for name in ("small", "large", "kafka", "before")]
    judged = {name: figures["large"] / figures[name] for name in ("small", "kafka", "before") if name in figures}
    cells += [f"{judged[name]:.3f}" if name in judged else "" for name in ("small", "kafka", "before")]
    judged["pause"] = figures.get("pause", 0)
    cells.append(f"{figures['pause']:.0f}" if "pause" in figures else "")
    missed = [f"  MISSED: {name} > {limit}" for name, limit in limits.items() if judged.get(name, 0) > limit]
    print(f"{title:36}{''.join(f'{cell:>9}' for cell in cells)}{''.join(missed)}", flush=True)


def measure(systems: dict[str, Controller], step: int, rounds: int, batch: int) -> None:
    large = systems["large"]
    headings = (step, STEPS * step, "Kafka", "before", "growth", "/ Kafka", "/ before", "pause")
    print(f"{'CPU ms, by the number of tenants':36}{''.join(f'{heading:>9}' for heading in headings)}")

    turns = create_tenants(systems, step, batch)
    del turns["small"]
    print_row("create all tenants, s", {name: sum(turns[name]) for name in turns}, kafka=CREATION_TO_KAFKA_MAX)
    print_row("  the second half of them, s", {name: sum(turns[name][STEPS // 2 :]) for name in turns})

    nodes = {name: controller for name, controller in systems.items() if name != "kafka"}
    for node in nodes.values():
        load.REQUESTS["create and delete a topic"](node, load.name_of(0))  # An index may be built at its first use.
        wait_until_idle(node)
    print_row("memory, MB", {name: node.memory_mb() for name, node in nodes.items()}, before=MEMORY_MAX)

    # Reads come first, so that both clusters' tenants have equally long histories.
    for title, request in reversed(load.REQUESTS.items()):
        names = ("small", "large", "kafka") if title in load.KAFKA_REQUESTS else ("small", "large")
        pause_ms = 1000 * large.longest_pause_s(partial(request, large, load.name_of(0)))
        figures = medians_ms({name: systems[name] for name in names if name in systems}, request, step, rounds)
        limits = {"kafka": ACLS_TO_KAFKA_MAX} if title in load.ACL_REQUESTS else {}
        print_row(title, {**figures, "pause": pause_ms}, small=GROWTH_MAX, pause=PAUSE_MAX_MS, **limits)
    for title, scan in load.SCANS.items():
        print_row(title, {"pause": 1000 * large.longest_pause_s(partial(scan, large, ""))}, pause=PAUSE_MAX_MS)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--tenants", type=int, default=10_000, help="in the large cluster (default: 10000)")
    parser.add_argument("--rounds", type=int, default=3, help="(default: 3)")
    parser.add_argument("--batch", type=int, default=1, help="tenants that one request creates (default: 1)")
    parser.add_argument("--before", metavar="COMMIT", help="also create the tenants with this commit, for its memory")
    parser.add_argument("--no-kafka", action="store_true", help=f"leave out Kafka {KAFKA}")
    parser.add_argument("--directory", help="where the data goes (default: the temporary directory)")
    arguments = parser.parse_args()
    began = time.monotonic()
    with ExitStack() as stack:
        systems = start(arguments, stack)
        measure(systems, max(1, arguments.tenants // STEPS), arguments.rounds, arguments.batch)
        if kafka := systems.get("kafka"):
            print(f"Compiling was {kafka.compiler_s() / kafka.cpu_s():.0%} of Kafka's CPU time, and is not counted.")
    took_s = time.monotonic() - began
    print(f"The run took {took_s:.0f} s. The load used {time.process_time() / took_s:.0%} of a core.")


if __name__ == "__main__":
    main()
