"""Runs test methods on YAKt in several JVMs, and repeats each failed test on Kafka's controller."""

import os

import msgspec
import trio

from tests.kafka.suite.jvm import ROOT, Jvm, JvmError
from tests.kafka.suite.results import Attempt, Result


async def run_methods(jars, methods, results, *, jobs=1, source=ROOT, on_attempt=lambda attempt: None):
    """Add an attempt at each method to `results`. `methods` has JUnit's ids by name."""
    waiting = iter(methods.items())

    async def work():
        with Jvm(jars, source) as jvm:
            for name, method_id in waiting:
                attempt, logs = await _attempt(jvm, name, method_id)
                results.add(attempt, logs)
                on_attempt(attempt)

    async with trio.open_nursery() as nursery:
        for _ in range(jobs):
            nursery.start_soon(work)


async def _attempt(jvm, name, method_id):
    on_yakt = await _run(jvm, "yakt", method_id)
    failed = [result for result in on_yakt if result.outcome == "failed"]
    logs = {"yakt": jvm.output(), "kafka": ""} if failed else {}

    on_kafka = {}
    for result in failed:
        # A failure in the setup of a class has the id of the whole class.
        test_id = result.id if result.id.startswith(method_id) else method_id
        repeated = await _run(jvm, "kafka", test_id)
        on_kafka[result.id] = next((test for test in repeated if test.outcome == "failed"), repeated[0])
        logs["kafka"] += jvm.output()
    return Attempt(name, on_yakt, on_kafka, round(os.getloadavg()[0], 1)), logs


async def _run(jvm, controller, test_id):
    """Returns at least one result."""
    try:
        rows = await jvm.ask(f"{controller} {test_id}")
    except JvmError as exc:
        return [Result(test_id, "failed", (str(exc),))]
    return msgspec.convert(rows, list[Result]) or [Result(test_id, "failed", ("JUnit ran no test",))]
