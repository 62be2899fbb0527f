"""Measures the peak memory of a repair: `python -m tests.repair.memory 100 1000`, with sizes of the log in MB.

The log is one segment of 10 kB batches. Node 1 has lost its first half, and fetches that from node 2, which waits for a
repair itself. The measurement ends when node 1 has opened the repaired directory, before it would replay the log.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

import attrs
from msgspec.structs import replace

from tests.storage.directories import data, fill, leader_change
from yakt.config.settings import LogConfig
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.server.parts import new_uuid
from yakt.storage import format as fmt
from yakt.storage.store import open_store

REPAIR = """
import sys, time, trio
from pathlib import Path
from yakt.config.file import load_config
from yakt.server.repairing import open_or_repair
store = trio.run(open_or_repair, load_config(Path(sys.argv[1])), trio.Event(), None)
assert (store.damage.repairs, store.start_offset) == (1, 0)
print(Path("/proc/self/status").read_text(), f"{time.process_time():.1f}")
"""


def peak_mib(status):
    return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) // 1024


def measure(directory, megabytes):
    batch = data(1, 1, 1, 10_000)
    for config in dev_configs(directory, nodes=2, base_port=0):
        text = format_config(attrs.evolve(config, http=None, log=LogConfig(retention_bytes=1 << 40)))
        config.node.data.with_suffix(".toml").write_text(text)
        store = open_store(config.node.data, config.cluster.id, config.node.id, new_uuid, voters=(1, 2))
        fill(store, [leader_change(0, 1)])
        for first in range(1, 100 * megabytes, 100):
            store.append([replace(batch, base_offset=offset) for offset in range(first, first + 100)])
        store.close()
    with (directory / "node1" / fmt.segment_name(0)).open("r+b") as segment:
        segment.writelines(bytes(500_000) for _ in range(megabytes))
    (directory / "node2" / fmt.RECOVERY_POINT).write_bytes(b"")
    command = [sys.executable, "-m", "yakt", "serve", directory / "node2.toml"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as peer:
        try:
            said = subprocess.check_output([sys.executable, "-c", REPAIR, directory / "node1.toml"], text=True)
            of_peer = peak_mib(Path(f"/proc/{peer.pid}/status").read_text(encoding="utf-8"))
        finally:
            peer.terminate()
    print(f"{megabytes} MB: {peak_mib(said)} MiB and {said.split()[-1]} s of CPU time; the peer {of_peer} MiB")


if __name__ == "__main__":
    for size in sys.argv[1:]:
        with tempfile.TemporaryDirectory() as temporary:
            measure(Path(temporary), int(size))
