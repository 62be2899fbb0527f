"""Only an exact entry excuses a test, and only a test that ran on YAKt counts as passed. These tests need no Java."""

import re

import pytest
from msgspec.structs import replace

from tests.kafka.suite.catalog import select
from tests.kafka.suite.jars import find_jars
from tests.kafka.suite.report import Report
from tests.kafka.suite.results import Attempt, Result, Results
from tests.kafka.suite.verdicts import KNOWN, Known, Verdict, judge, load_known
from yakt.errors import ConfigError

METHOD = "kafka.TopicTest#testCreate"
PASSED = Result("[test-template-invocation:#2]", "passed", nodes=1, brokers=3)
OTHER_WORDS = "line 7: expected: <No such topic.> but was: <topic t-81 does not exist>"
FAILED = replace(PASSED, outcome="failed", failures=(OTHER_WORDS,))
LISTED = Known("different wording", "YAKt names the topic.", [OTHER_WORDS.replace("81", "…")])


@pytest.mark.parametrize(
    ("evidence", "verdict"),
    [
        ({}, Verdict.PASSED),
        ({"inspected": ("socketServer",)}, Verdict.PASSED),
        ({"inspected": ("socketServer", "metadataCache")}, Verdict.OBSERVED),
        ({"id": "[test-template:testUncleanLeaderElectionEnabledClassic()]"}, Verdict.OBSERVED),
        ({"id": "[test-template:testUncleanLeaderElectionInvalidTopicOverride()]"}, Verdict.PASSED),
        ({"nodes": 0}, Verdict.UNPROVEN),
        ({"brokers": 0}, Verdict.UNPROVEN),
        ({"kafka_led": True}, Verdict.KAFKA_LED),
        ({"outcome": "skipped"}, Verdict.FAILED),
    ],
)
def test_a_pass_counts_only_with_evidence(evidence, verdict):
    assert judge(replace(PASSED, **evidence), None) == verdict


@pytest.mark.parametrize(
    "failures",
    [
        (),
        (OTHER_WORDS.replace("does not exist", "exists"),),
        (OTHER_WORDS.replace("81", "81 or its leader"),),
        (OTHER_WORDS.replace("line 7", "line 9"),),
        (f"{OTHER_WORDS}, from IOException",),
        (OTHER_WORDS, "line 8: expected: <3> but was: <2>"),
    ],
)
def test_an_entry_excuses_no_other_failure_of_its_test(failures):
    assert judge(FAILED, LISTED) == Verdict.WORDING
    assert judge(replace(FAILED, failures=failures), LISTED) == Verdict.FAILED


@pytest.mark.parametrize(
    ("result", "listed_name", "is_as_expected"),
    [(FAILED, f"{METHOD}[2]", True), (FAILED, METHOD, False), (PASSED, f"{METHOD}[2]", False)],
)
def test_a_test_must_be_listed_by_name_exactly_if_it_fails(tmp_path, result, listed_name, is_as_expected):
    results = Results(tmp_path)
    results.add(Attempt(METHOD, [result], on_kafka={FAILED.id: FAILED}), {})
    report = Report([METHOD], results, {listed_name: LISTED})
    assert report.is_as_expected == is_as_expected
    assert (METHOD in report.summary()) != is_as_expected


def test_a_resumed_run_reports_earlier_failures_and_missing_methods(tmp_path):
    for result in (FAILED, PASSED):
        Results(tmp_path).add(Attempt(METHOD, [result]), {})
    report = Report([METHOD, "kafka.TopicTest#testDelete"], Results(tmp_path), {})
    assert not report.is_as_expected
    assert f"in an earlier attempt, FAILED: {METHOD}[2]" in report.in_full()
    assert "not run: kafka.TopicTest#testDelete" in report.in_full()


@pytest.mark.parametrize("release", [file.stem for file in sorted(KNOWN.glob("*.toml"))])
def test_each_entry_names_one_test_with_a_reason_and_its_failures(release):
    for name, entry in load_known(release).items():
        assert re.fullmatch(r"[\w.]+(\$\w+)?#\w+(\[\d+\])?", name)  # Java puts $ before a nested class.
        assert entry.reason
        assert entry.failures


def test_a_mistyped_name_is_an_error():
    assert select({METHOD: 1, "kafka.OtherTopicTest#testCreate": 2}, ["TopicTest"]) == {METHOD: 1}
    with pytest.raises(ConfigError, match="no integration test TopicsTest: did you mean TopicTest"):
        select({METHOD: 1}, ["TopicTest", "TopicsTest"])


@pytest.mark.parametrize(("release", "advice"), [("4.4", "three numbers"), ("3.8.1", "use a release of")])
def test_an_unknown_release_is_refused_before_any_download(release, advice):
    with pytest.raises(ConfigError, match=advice):
        find_jars(release)
