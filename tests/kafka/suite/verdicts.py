"""Judges results by their evidence, and by the list of known results in known/."""

import re
import tomllib
from enum import StrEnum
from pathlib import Path

import attrs

KNOWN = Path(__file__).with_name("known")
_ADDRESS_PARTS = {"config", "socketServer"}
"""A test reads these parts of a controller only to find its id and port, which are the node's."""
_READS_GLOBAL_METRICS = re.compile(r":(testKRaftControllerMetrics\(|testUncleanLeaderElection(Enabled|Disabled))")
"""These tests find the observer's metrics in the registry of the whole JVM, where the brokers' metrics are too."""


class Verdict(StrEnum):
    PASSED = "passed"
    OBSERVED = "passed, but reads Kafka's observer"
    UNPROVEN = "passed, but no broker registered with YAKt"

    WORDING = "different wording"
    DIFFERENT = "different on purpose"
    UNSUPPORTED = "unsupported"
    NOT_APPLICABLE = "not applicable"

    FAILED = "FAILED"
    OUTDATED = "PASSED, BUT LISTED"
    KAFKA_LED = "KAFKA'S CONTROLLER LED"


UNEXPECTED = {Verdict.FAILED, Verdict.OUTDATED, Verdict.KAFKA_LED}
PASSES = {Verdict.PASSED, Verdict.OBSERVED, Verdict.UNPROVEN}


@attrs.frozen
class Known:
    """Why one test does not pass, and exactly how it fails."""

    verdict: Verdict = attrs.field(converter=Verdict, validator=attrs.validators.in_({*Verdict} - UNEXPECTED - PASSES))
    reason: str
    failures: list[str]
    """In each text, `…` stands for one word or number that changes from run to run."""

    def explains(self, failures):
        patterns = [re.escape(text).replace("…", r"[\w-]+") for text in self.failures]
        return len(patterns) == len(failures) and all(map(re.fullmatch, patterns, failures))


def load_known(release):
    """The known results by test. A release without a file has none."""
    file = KNOWN / f"{release}.toml"
    groups = tomllib.loads(file.read_text(encoding="utf-8"))["group"] if file.exists() else []
    return {
        name: Known(group["verdict"], group["reason"], failures)
        for group in groups
        for name, failures in group["tests"].items()
    }


def judge(result, listed):
    """`listed` is the test's entry among the known results, or None."""
    if result.kafka_led:
        return Verdict.KAFKA_LED
    if result.outcome != "passed":
        return listed.verdict if listed and listed.explains(result.failures) else Verdict.FAILED
    if listed:
        return Verdict.OUTDATED

    # A pass says something about YAKt only if the test's cluster ran on it.
    if not (result.nodes and result.brokers):
        return Verdict.UNPROVEN
    if set(result.inspected) - _ADDRESS_PARTS or _READS_GLOBAL_METRICS.search(result.id):
        return Verdict.OBSERVED
    return Verdict.PASSED
