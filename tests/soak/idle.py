"""The memory of a node that idles for a week: python -m tests.soak.idle [--hours 168] [--release COMMIT]

A real node writes NoOps without pauses. After each hour's worth, it takes a snapshot and updates its history index.
That is 1.2 million commits, so set TMPDIR=/dev/shm. It needs Linux.
"""

import argparse
import sys
import tempfile
from pathlib import Path

import trio

from tests.soak import figures
from tests.support.cluster import ok
from tests.support.polling import until
from tests.support.releases import SOURCES, check_out
from yakt.controller.active import IDLE_S
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs

NO_OPS_PER_HOUR = int(3600 / IDLE_S)
HURRIED_NODE = """
import math, sys
sys.path.insert(0, sys.argv.pop(1))
from yakt import cli
from yakt.controller import active

def create_observed(controller, *arguments, create=active.ActiveController.__init__, **options):
    create(controller, *arguments, **options)
    controller.note_observer(math.inf)

active.ActiveController.__init__ = create_observed
active.IDLE_S = 1e-6
sys.exit(cli.main())
"""


async def measure(directory, sources, hours):
    def command(config_path):
        return [sys.executable, "-c", HURRIED_NODE, str(sources), "serve", str(config_path)]

    configs = dev_configs(directory, nodes=1, base_port=0)
    async with open_cluster(configs, directory, lambda line: None, command=command) as cluster:
        cluster.start(1)
        await cluster.wait_serving()
        node = cluster.node(1)
        await ok(node, "CONFIG SET client-metrics/idle metrics=a")
        sizes = []
        for hour in range(1, hours + 1):
            await wait_for_offset(node, hour * NO_OPS_PER_HOUR)
            await ok(node, "SNAPSHOT CREATE wait=true timeout=60000")
            await ok(node, "HISTORY client-metrics/idle timeout=60000")
            sizes.append(figures.of_process(node.name, node.process.pid)[figures.MEMORY, node.name])
            if hour in (1, hours) or hour % 24 == 0:
                print(f"hour {hour}: {sizes[-1]:.1f} MiB, {sizes[-1] / sizes[0]:.3f} of the first", flush=True)


async def wait_for_offset(node, offset):
    await until(lambda: ok(node, "STATUS"), lambda status: status.pairs["high_watermark"] >= offset)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.soak.idle", description=__doc__.partition("\n\n")[2])
    parser.add_argument("--hours", type=int, default=168, help="default: 168")
    parser.add_argument("--release", metavar="COMMIT", help="measure this release instead of the working tree")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="yakt-idle-") as data, tempfile.TemporaryDirectory() as released:
        sources = check_out(arguments.release, Path(released)) if arguments.release else SOURCES
        trio.run(measure, Path(data), sources, arguments.hours)


if __name__ == "__main__":
    main()
