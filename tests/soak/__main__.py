"""Whether anything grows while a cluster runs: python -m tests.soak [--minutes 30] [--keep DIRECTORY]

Three nodes with a short retention serve simulated brokers, which run in this process. Kafka's clients write and read,
topics come and go, somebody asks about the past, and brokers and nodes are restarted in turn. Node 1 never is, so that
a slow leak shows there; it leads for a part of the time. It needs Linux, and takes about a quarter of a core.

The exit status is 0 if all figures are flat in the last two thirds of the run, and the clients never stood still.
"""

import argparse
import itertools
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from contextlib import aclosing, suppress
from pathlib import Path
from statistics import median

import attrs
import trio

from tests.soak import figures
from tests.support.cluster import steady
from tests.support.releases import SOURCES
from yakt.client.trio_client import Client, open_client
from yakt.config.settings import LogConfig
from yakt.errors import NotReachedError, RefusedError
from yakt.lab.bench.cluster import cpu_seconds_of
from yakt.lab.broker.access import Access
from yakt.lab.broker.cluster import Layout, SimulatedBrokers, open_brokers
from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.orders import read_order
from yakt.lab.dev import die_with_parent
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers

LOG = LogConfig(snapshot_bytes=256 << 10, segment_bytes=128 << 10, retention_bytes=2 << 20, retention_ms=180_000)
BROKERS = 4
BROKERS_MEMORY = 2 << 20
SAMPLES, INTERVALS, RESTARTS = 360, 15, 60
"""In a run of any length, as far as its time allows."""
SAMPLE_MIN_S, RESTART_MIN_S = 0.25, 1.0
WRITES_PER_SAMPLE = 5
TOPICS_MAX = 20
"""With more, it is the metadata itself that grows, and the figures say nothing about leaks."""
WORK = ("created", "written", "read")
"""What the clients must have done in each third of the run."""


@attrs.define(eq=False)
class Soak:
    seconds: float
    cluster: Cluster
    brokers: SimulatedBrokers
    client: Client
    samples: list[figures.Sample] = attrs.Factory(list)
    done: dict[str, int] = attrs.Factory(dict)
    """The counts of the Kafka clients."""
    restarts: int = 0
    problems: list[str] = attrs.Factory(list)

    async def run(self) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._run_clients)
            await self._until_clients_read()
            for task in (self._restart, self._watch, self._check_progress):
                nursery.start_soon(task)
            await self._measure()
            if (count := len(self.brokers.image.topics)) > TOPICS_MAX:
                self.problems.append(f"{count} topics are left: the clients have not deleted what they created")
            nursery.cancel_scope.cancel()

    async def _run_clients(self) -> None:
        servers = ",".join(str(broker.session.address) for broker in self.brokers.brokers.values())
        command = [sys.executable, die_with_parent.__file__, sys.executable, "-m", "tests.soak.clients", servers]
        with subprocess.Popen(command, cwd=SOURCES, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:  # noqa: ASYNC220
            try:
                async with trio.lowlevel.FdStream(os.dup(process.stdout.fileno())) as lines:
                    async for some in lines:  # A line is written at once, and so is read whole.
                        self.done = json.loads(some.splitlines()[-1])
            finally:
                process.kill()
        raise RuntimeError("the clients have ended")

    async def _until_clients_read(self) -> None:
        with trio.fail_after(120):
            while not self.done.get("read"):  # noqa: ASYNC110
                await trio.sleep(SAMPLE_MIN_S)

    async def _check_progress(self) -> None:
        for third in ("first", "second", "last"):
            before = self.done
            await trio.sleep(self.seconds / 3.1)
            if idle := [what for what in WORK if self.done[what] == before[what]]:
                self.problems.append(f"nothing was {' or '.join(idle)} in the {third} third of the run")

    async def _watch(self) -> None:
        while True:
            with suppress(RefusedError, NotReachedError):
                async with aclosing(self.client.watch(kind="topic")) as events:
                    async for _ in events:
                        pass
            await trio.sleep(1)

    async def _restart(self) -> None:
        brokers = itertools.cycle(self.brokers.brokers)
        for number in itertools.count():
            await trio.sleep(max(RESTART_MIN_S, self.seconds / RESTARTS))
            is_killed = number % 8 < 4
            if number % 2 == 0:
                broker = next(brokers)
                for action in ("kill" if is_killed else "stop", "start"):
                    order = read_order(f"{action} {broker}", self.brokers.settings, random.random)
                    self.brokers.obey(order)
                    await self.brokers.wait_visible(order)
            else:
                node = self.cluster.node(2 + number // 2 % 2)
                await (node.kill() if is_killed else _stop(node))
                self.cluster.start(node.id)
                await self.cluster.wait_serving(node.id)
                with suppress(RefusedError, NotReachedError):
                    await self.client.ask("QUORUM TRANSFER", to=1 + number // 2 % 3)
            self.restarts += 1

    async def _measure(self) -> None:
        began, shown, step_s = trio.current_time(), 0, max(SAMPLE_MIN_S, self.seconds / SAMPLES)
        for interval in range(1, INTERVALS + 1):
            while trio.current_time() < began + self.seconds * interval / INTERVALS or len(self.samples) == shown:
                self.samples.append(await self._sample())
                await trio.sleep(step_s)
            print(figures.format_interval(trio.current_time() - began, self.samples[shown:]), flush=True)
            shown = len(self.samples)

    async def _sample(self) -> figures.Sample:
        sample = dict(figures.of_process("the brokers", os.getpid()))
        for node in self.cluster.nodes.values():
            if node.state == "serving":
                sample |= figures.of_process(node.name, node.process.pid)
            sample |= figures.of_directory(node.name, node.config.node.data)
        with suppress(RefusedError, NotReachedError):  # a figure that is missing for long is not judged to be flat
            times = []
            for _ in range(WRITES_PER_SAMPLE):
                began = time.perf_counter()
                written = await self.client.ask("CONFIG SET", "client-metrics/soak", metrics=str(began))
                times.append((time.perf_counter() - began) * 1000)
            sample[figures.WRITE, "a client"] = median(times)
            if len(self.samples) % 5 == 0:
                await self.client.ask("BLAME", "topic/lasting")
            elif len(self.samples) % 5 == 1:
                await self.client.ask("TOPIC LIST", at=written.pairs["offset"], limit=1000)
        return sample


async def _stop(node) -> None:
    node.terminate()
    await node.wait_until("down")


async def soak(directory: Path, seconds: float) -> bool:
    """Run, and print the figures. Returns whether all is well."""
    configs = [steady(attrs.evolve(one, log=LOG)) for one in dev_configs(directory, nodes=3, base_port=0)]
    configs, ports = for_brokers(configs, BROKERS)
    layout = Layout(dict.fromkeys(ports, 0), BROKERS_MEMORY, BrokerConfig({}, BROKERS), Access())
    said: list[str] = []
    async with (
        open_cluster(configs, directory, said.append) as cluster,
        open_brokers(configs, layout, lambda line: None) as brokers,
        open_client([config.line.listen for config in configs], name="soak") as client,
    ):
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        await brokers.start(is_new=True)
        brokers.admit_clients()
        print("Medians of nodes 1, 2 and 3, and for memory and files of the brokers too:", flush=True)
        run = Soak(seconds, cluster, brokers, client)
        await run.run()
        cpu_s = cpu_seconds_of(cluster.node(1).process.pid), time.process_time()
    run.problems += [line for line in said if "unexpectedly" in line]
    run.problems += [f"{one.log_path} has a traceback" for one in cluster.nodes.values() if _has_traceback(one)]
    verdicts = figures.judge(run.samples) + [(False, problem) for problem in run.problems]
    print(*(sentence for _, sentence in verdicts), sep="\n")
    print(f"{run.restarts} restarts; clients:", ", ".join(f"{count} {what}" for what, count in run.done.items()))
    print(f"CPU time: node 1 {cpu_s[0]:.0f} s, the brokers {cpu_s[1]:.0f} s")
    is_well = all(is_good for is_good, _ in verdicts)
    print("All figures are flat." if is_well else "The soak has failed.")
    return is_well


def _has_traceback(node) -> bool:
    return "Traceback" in node.log_path.read_text()


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.soak", description=__doc__.partition("\n\n")[2])
    parser.add_argument("--minutes", type=float, default=30, help="default: 30; with fewer, caches still fill up")
    parser.add_argument("--keep", type=Path, metavar="DIRECTORY", help="a new directory, in which data and logs stay")
    arguments = parser.parse_args()
    if not 0 < arguments.minutes < float("inf"):
        parser.error(f"--minutes must be a positive number, not {arguments.minutes:g}")
    if arguments.keep:
        try:
            arguments.keep.mkdir(parents=True)
        except OSError as exc:
            parser.error(f"{arguments.keep} cannot be created: {exc.strerror}; name a new directory")
    with tempfile.TemporaryDirectory(prefix="yakt-soak-") as scratch:
        return 0 if trio.run(soak, (arguments.keep or Path(scratch)).absolute(), arguments.minutes * 60) else 1


if __name__ == "__main__":
    sys.exit(main())
