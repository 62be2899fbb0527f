"""Measures how clients recover from an injected error, or on a real broker from the error's cause.

    python -m tests.lab.broker.recovery.measure simulated|real groups|transactions|all-errors… [CLIENT…]

`groups` prints each consumer's longest time between two commits, which is TICK_S if nothing fails. A star marks a
consumer that had to be replaced. `all-errors` does that for every error of a commit, with librdkafka only.
`transactions` prints the time from the failing call to the next commit, with a star if that needed a new producer.
"open" means that the failed producer has left a transaction that blocked consumers until then.
"""

import os
import select
import subprocess
import sys
import threading
import time
from collections import defaultdict
from contextlib import ExitStack, contextmanager
from itertools import pairwise
from pathlib import Path

from tests.lab.broker import parties
from tests.lab.broker.records import encoded
from tests.lab.broker.wire import Wire
from tests.lab.dev.running import running
from tests.support.polling import eventually
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker import apis
from yakt.lab.broker.messages import groups
from yakt.lab.dev.releases import find_release
from yakt.testing import KafkaCluster

VERSION = "4.3.1"
HERE = Path(__file__).parent
TICK_S = 1
WATCH_S = 58
"""Longer than every client's default session."""
ANSWER_S = 240
"""On a busy machine, a JVM needs minutes to compile and start a client."""
CLIENTS = ("confluent-kafka", "java", "kafka-python", "aiokafka")
GROUP_ERRORS = {
    "classic/OffsetCommit": "UNKNOWN_MEMBER_ID ILLEGAL_GENERATION REBALANCE_IN_PROGRESS NOT_COORDINATOR",
    "classic/Heartbeat": "UNKNOWN_MEMBER_ID ILLEGAL_GENERATION REBALANCE_IN_PROGRESS FENCED_INSTANCE_ID",
    "classic/JoinGroup": "UNKNOWN_MEMBER_ID GROUP_MAX_SIZE_REACHED",
    "classic/SyncGroup": "UNKNOWN_MEMBER_ID ILLEGAL_GENERATION",
    "consumer/OffsetCommit": "UNKNOWN_MEMBER_ID STALE_MEMBER_EPOCH",
    "consumer/ConsumerGroupHeartbeat": "UNKNOWN_MEMBER_ID FENCED_MEMBER_EPOCH FENCED_INSTANCE_ID GROUP_ID_NOT_FOUND",
}
GROUP_CAUSES = {"classic/cause": "removal rebalance", "consumer/cause": "removal"}
TRANSACTION_ERRORS = {
    "EndTxn": "PRODUCER_FENCED INVALID_TXN_STATE INVALID_PRODUCER_ID_MAPPING CONCURRENT_TRANSACTIONS",
    "Produce": "INVALID_PRODUCER_EPOCH INVALID_TXN_STATE UNKNOWN_PRODUCER_ID",
}
TRANSACTION_CAUSES = {"EndTxn": "successor", "Produce": "successor"}


def cases_of(table):
    return [f"{place}/{error}" for place, errors in table.items() for error in errors.split()]


@contextmanager
def started(client, python, java, *arguments):
    command = [sys.executable, "-P", python, client]
    if client == "java":
        command = find_release(VERSION, print).command(str(java))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    with subprocess.Popen([*command, *arguments], text=True, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def disturb(cluster, address, group):
    protocol, api, error, _ = group.split("/")
    if cluster is not None:
        cluster.fail(api=api, error=error, group=group)
        if api in ("JoinGroup", "SyncGroup"):
            cluster.fail(api="Heartbeat", error="REBALANCE_IN_PROGRESS", group=group)
        return
    with Wire(address) as wire, Wire(address) as visitor:
        if error == "removal":
            described = wire.group(group) if protocol == "classic" else parties.described(wire, group)
            member_id = described.members[0].member_id
        else:  # Another member joins and leaves.
            assignor = wire.group(group).protocol_data
            protocols = (groups.JoinGroupRequestProtocol(assignor, parties.join_request(group).protocols[0].metadata),)
            member_id = visitor.ask(apis.JOIN_GROUP, parties.join_request(group, protocols=protocols)).member_id
            visitor.send(apis.JOIN_GROUP, parties.join_request(group, member_id, protocols=protocols))
            eventually(lambda: len(wire.group(group).members) == 2)
        left = wire.ask(apis.LEAVE_GROUP, groups.LeaveGroupRequest(group, members=(groups.MemberIdentity(member_id),)))
        assert left.members[0].error_code == 0


def measure_groups(cluster, address, cases, clients):
    times = defaultdict(list)

    def listen(process):
        for line in process.stdout:
            times[tuple(line.split())].append(time.monotonic())

    def tick_until(holds):
        with Wire(address) as wire:
            eventually(
                lambda: wire.produce("ticks", encoded(b"tick"))[0] == 0 and holds(), within_s=ANSWER_S, pause_s=TICK_S
            )

    names = []
    with ExitStack() as stack:
        for client in clients:
            own = [f"{case}/{client}" for case in cases if case.startswith("classic") or client in CLIENTS[:2]]
            names += own
            process = stack.enter_context(
                started(client, HERE / "consumers.py", HERE / "Consumers.java", address, *own)
            )
            threading.Thread(target=listen, args=(process,), daemon=True).start()
        tick_until(lambda: all(times[name, "committed"] for name in names))
        for name in names:
            disturb(cluster, address, name)
        start = time.monotonic()
        tick_until(lambda: time.monotonic() > start + WATCH_S)
        end = time.monotonic()

    def cell(name):
        commits = [start, *(at for at in times[name, "committed"] if start < at < end), end]
        longest, until = max((later - earlier, later) for earlier, later in pairwise(commits))
        return f"{'>' * (until == end)}{longest:.1f}{'*' * bool(times[name, 'replaced'])}" if name in names else "-"

    for case in cases:
        print(case, *(cell(f"{case}/{client}") for client in clients), sep=" | ", flush=True)


def measure_transaction(cluster, wire, actor, case, name):
    def succeeds(*lines):
        for line in lines:
            print(line, file=actor.stdin, flush=True)
            if not select.select([actor.stdout], [], [], ANSWER_S)[0]:
                raise TimeoutError(line.split()[0])
            if not actor.stdout.readline().startswith("ok"):
                return False
        return True

    api, error = case.split("/")
    begin, send, commit = "begin p", "send p out value", "commit p"
    assert succeeds(f"init p {name}", begin, send)
    other = parties.Producer(wire, wire, name)
    if cluster is None:
        assert parties.patiently(other.init) == 0
    else:
        cluster.fail(api=api, error=error)
    start = time.monotonic()
    note = ""
    rest = (send, commit) if api == "Produce" else (commit,)
    if not succeeds(*rest) and not succeeds("abort p", begin, send, commit):
        note = "* open" if other.described().transaction_state == "Ongoing" else "*"
        assert succeeds(f"init p {name}", begin, send, commit)
    return f"{time.monotonic() - start:.1f}{note}"


def measure_transactions(cluster, address, cases, clients):
    """The cases run one after another, because `fail` cannot choose a producer."""
    for client in clients:
        left = list(cases)
        while left:
            with (
                started(client, HERE.parent / "actors.py", HERE.parent / "Actor.java", address) as actor,
                Wire(address) as wire,
            ):
                try:
                    while left:
                        case = left.pop(0)
                        result = measure_transaction(cluster, wire, actor, case, f"{client}-{len(left)}")
                        print(case, client, result, sep=" | ", flush=True)
                except TimeoutError as exc:
                    print(case, client, f"{exc} hangs", sep=" | ", flush=True)


def main(brokers, *parts):
    clients = [client for client in CLIENTS if client in parts] or CLIENTS
    with ExitStack() as stack:
        if brokers == "real":
            flags = "--brokers=1", f"--kafka-version={VERSION}", "--topic=ticks", "--topic=out"
            cluster = None
            address = stack.enter_context(running(*flags, path=os.environ["PATH"])).address
        else:
            cluster = stack.enter_context(KafkaCluster(1, topics=["ticks", "out"]))
            address = cluster.bootstrap_servers
        if "groups" in parts:
            print("case", *clients, sep=" | ")
            measure_groups(cluster, address, cases_of(GROUP_ERRORS if cluster else GROUP_CAUSES), clients)
        if "all-errors" in parts and cluster:
            cases = [f"classic/OffsetCommit/{code.name}" for code in ErrorCode if code]
            measure_groups(cluster, address, cases, CLIENTS[:1])
        if "transactions" in parts:
            measure_transactions(
                cluster, address, cases_of(TRANSACTION_ERRORS if cluster else TRANSACTION_CAUSES), clients
            )


if __name__ == "__main__":
    main(*sys.argv[1:])
