"""The leader's longest pause during a large command, and during its dry run.

Three nodes have three made-up brokers, each with the given number of replicas. Another process asks the leader PING
without a pause, so its longest wait is the longest time for which the leader has served nobody. Times are in ms. The
ratio is that of the longest dry run to the real command.
"""

import argparse
import multiprocessing
import socket
import statistics
import tempfile
import time
from pathlib import Path
from urllib.request import Request, urlopen

from tests.bench.quorums import yakt_quorum
from tests.support.polling import eventually
from tests.support.releases import SOURCES, check_out
from yakt.client import BlockingClient

BROKERS = (11, 12, 13)
TOPIC_PARTITIONS = 5000
COMMANDS = (
    "BROKER FENCE 11",
    "BROKER HEARTBEAT 11 shutdown=true",
    "BROKER UNREGISTER 11",
    "BROKER DEMOTE 11",
    "TOPIC CREATE new partitions=9999 replication=3",
    "TOPIC DELETE t0",
)
WAYS = ("leader", "follower", "http")
LONG = "timeout=120000"


def ping(address, is_ready, is_done, longest_s):
    with socket.create_connection(address) as connection:
        is_ready.set()
        while not is_done.is_set():
            start = time.perf_counter()
            connection.sendall(b"PING\n")
            connection.recv(4096)
            longest_s.value = max(longest_s.value, time.perf_counter() - start)
            time.sleep(0.001)


def longest_pause_ms(node, work):
    is_ready, is_done, longest_s = multiprocessing.Event(), multiprocessing.Event(), multiprocessing.Value("d")
    process = multiprocessing.Process(target=ping, args=(node, is_ready, is_done, longest_s))
    process.start()
    is_ready.wait()
    try:
        work()
    finally:
        is_done.set()
        process.join()
    return longest_s.value * 1000


def send(address, line):
    """Read the reply without parsing its rows, which would take a core from the nodes."""
    with socket.create_connection(address) as connection, connection.makefile("rb") as reply:
        connection.sendall(f"{line} {LONG}\n".encode())
        last = next(text for text in reply if not text.startswith(b"-"))
    assert last.startswith(b"OK"), (line, last)


def delete_broker(address, query):
    url = f"http://{address[0]}:{address[1]}/v1/brokers/11?{LONG}{query}"
    with urlopen(Request(url, method="DELETE")) as response:
        response.read()


def addresses(text):
    return [("127.0.0.1", int(one.rpartition(":")[2])) for one in text.split(",")]


def measure(sources, replicas, command, ways):
    """The pauses of the dry run by each way, and then of the real command, in a new cluster."""
    with (
        tempfile.TemporaryDirectory() as directory,
        yakt_quorum(sources, Path(directory), None, for_crowds=True) as quorum,
        BlockingClient(quorum.options["lines"], timeout=120) as client,
    ):
        eventually(lambda: client.ask("TOPIC LIST"))
        for broker in BROKERS:
            client.ask("BROKER REGISTER", broker, host="h", port=broker, session=3_600_000, alive=True)
        for number in range(replicas // TOPIC_PARTITIONS):
            client.ask("TOPIC CREATE", f"t{number}", partitions=TOPIC_PARTITIONS, replication=3)

        lines = addresses(quorum.options["lines"])
        for address in lines:
            send(address, "SNAPSHOT CREATE wait=true")  # Otherwise one would be written during a measurement.
        index = client.ask("QUORUM SHOW").pairs["leader"] - 1
        leader, http = lines[index], addresses(quorum.options["http"])[index]
        dry_runs = {
            "leader": lambda: send(leader, f"{command} check=true"),
            "follower": lambda: send(lines[index - 1], f"{command} check=true"),
            "http": lambda: delete_broker(http, "&check=true"),
        }
        pauses = {way: longest_pause_ms(leader, dry_runs[way]) for way in ways}
        pauses["forwarder"] = longest_pause_ms(lines[index - 1], dry_runs["follower"])
        return pauses | {"real": longest_pause_ms(leader, lambda: send(leader, command))}


def main(words=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--replicas", type=int, nargs="+", default=[30_000, 100_000])
    parser.add_argument("--commands", nargs="+", default=COMMANDS, choices=COMMANDS, metavar="LINE")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--release", metavar="COMMIT", help="measure this commit instead of the working tree")
    arguments = parser.parse_args(words)

    print("| replicas | command | real | dry run | through a follower | over HTTP | ratio | that follower's pause |")
    with tempfile.TemporaryDirectory() as directory:
        sources = check_out(arguments.release, Path(directory)) if arguments.release else SOURCES
        for replicas in arguments.replicas:
            for command in arguments.commands:
                ways = WAYS if "UNREGISTER" in command else WAYS[:2]
                rounds = [measure(sources, replicas, command, ways) for _ in range(arguments.rounds)]
                medians = {way: statistics.median(one[way] for one in rounds) for way in rounds[0]}
                cells = [f"{medians[way]:.0f}" if way in medians else "" for way in ("real", *WAYS)]
                ratio = max(medians[way] for way in ways) / medians["real"]
                cells += [f"{ratio:.2f}", f"{medians['forwarder']:.0f}"]
                print(f"| {replicas:,} | `{command}` | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
