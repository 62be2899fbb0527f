"""Without automatic demotion, EXPLAIN names the degraded broker, and its advice ends the outage."""

import re

import attrs
import pytest
import trio

from tests.bench.crashes.cluster import PARTITIONS, REPLICAS, STEP_S, TOPIC
from tests.bench.degraded.cluster import YAKT, degradable_cluster, with_short_timeouts
from tests.bench.degraded.faults import Fault
from tests.kafka.lab.releases import NEWEST

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
MANUAL = attrs.evolve(with_short_timeouts(YAKT), controller_settings={})
SIGNS = {Fault.CUT_OFF: "dropped", Fault.LISTENER: "unreachable", Fault.DISK: "stalled", Fault.DATA_DISK: "dropped"}
UNCLEAN = re.compile(
    r"no remedy is free of loss.*which of brokers? (\d+).*type (PARTITION LEADER \S+ to=ID unclean=true)", re.S
)


async def explain(cluster, subject):
    text = "\n".join(row["text"] for row in await cluster.rows(f"EXPLAIN {subject}"))
    print(f"> EXPLAIN {subject}\n{text}", flush=True)
    return text


def remedy_in(text):
    if found := re.search(r"^Type: (BROKER DEMOTE \d+)$", text, re.M):
        return found[1]
    found = UNCLEAN.search(text)
    assert found, text
    return found[2].replace("ID", found[1])


async def follow_advice(cluster, broker_id, fault):
    """Cause the fault, and type what EXPLAIN advises until the producers write. Returns the typed lines."""
    led = [one for one in PARTITIONS if REPLICAS[one][0] == broker_id]
    cluster.degrade(broker_id, fault)
    await cluster.wait(f"BROKER SHOW {broker_id}", lambda rows: SIGNS[fault] in rows[0].get("signs", ()))
    if fault is Fault.CUT_OFF:
        await cluster.wait(f"TOPIC SHOW {TOPIC}", lambda rows: all(len(rows[one]["isr"]) == 1 for one in led))
    if fault is Fault.DISK:
        await cluster.wait(f"EXPLAIN broker/{broker_id}", lambda rows: "may still serve" not in str(rows))
    for subject in (f"broker/{broker_id}", *(f"{TOPIC}:{one}" for one in PARTITIONS)):
        text = await explain(cluster, subject)
        assert set(re.findall(r"Broker (\d+) (?:is|was) (?:stalled|unreachable|dropped)", text)) == {str(broker_id)}, (
            text
        )
        assert set(re.findall(r"Type: (?:EXPLAIN broker/|BROKER \w+ )(\d+)", text)) <= {str(broker_id)}, text

    typed = []
    with trio.fail_after(STEP_S):
        while still_led := await cluster.rows(f"PARTITION LIST topic={TOPIC} leader={broker_id}"):
            typed.append(remedy_in(await explain(cluster, f"{TOPIC}:{still_led[0]['partition']}")))
            assert len(typed) <= len(led) + 1, typed
            await cluster.rows(typed[-1])
    print(fault, typed)
    await read_back_and_heal(cluster, broker_id)
    return typed


async def read_back_and_heal(cluster, broker_id):
    audit = await cluster.audit(without=broker_id)  # This waits until the producers write again.
    assert not audit.lost, audit
    await cluster.heal()
    audit = await cluster.audit()
    assert not audit.lost, audit
    assert not cluster.suspicions().demoted, "a broker was demoted automatically"


async def without_eligible_leader_replicas(directory):
    async with degradable_cluster(MANUAL, directory) as cluster:
        typed = await follow_advice(cluster, 11, Fault.CUT_OFF)
        assert all("unclean=true" in line for line in typed), typed
        # In these faults, the leader also remains alone in the ISR if it has just appended a record.
        for broker_id, fault in ((12, Fault.LISTENER), (11, Fault.DISK), (13, Fault.DATA_DISK)):
            await follow_advice(cluster, broker_id, fault)


async def with_eligible_leader_replicas(directory):
    async with degradable_cluster(attrs.evolve(MANUAL, releases=[NEWEST] * 3), directory) as cluster:
        await cluster.rows("CONFIG SET broker/ min.insync.replicas=1")
        await cluster.rows("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        typed = await follow_advice(cluster, 11, Fault.CUT_OFF)
        assert typed == ["BROKER DEMOTE 11"], typed

        cluster.degrade(12, Fault.VANISHED)
        await cluster.wait("BROKER SHOW 12", lambda rows: rows[0]["fenced"])
        for subject in ("broker/12", f"{TOPIC}:1"):
            text = await explain(cluster, subject)
            assert re.search(r"[Bb]roker 12\b.* fenced", text), text
            assert "DEMOTE" not in text, text
        await read_back_and_heal(cluster, 12)


@pytest.mark.parametrize("scenario", [without_eligible_leader_replicas, with_eligible_leader_replicas])
def test_following_the_advice_ends_each_outage_and_loses_no_record_with_acks_all(isolated, scenario):
    isolated(scenario)
