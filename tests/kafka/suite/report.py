"""Turns the attempts of a run into lines for people."""

from collections import Counter

import attrs

from tests.kafka.suite.verdicts import UNEXPECTED, Verdict, judge


@attrs.frozen
class Judged:
    """One test of one attempt."""

    name: str
    verdict: Verdict
    details: list[str]

    def __str__(self):
        return "\n    ".join([f"{self.verdict}: {self.name}", *self.details])


def judge_attempt(attempt, known):
    tests = []
    for result in attempt.on_yakt:
        name = attempt.name_of(result)
        verdict = judge(result, known.get(name))
        details = [f"listed: {known[name].reason}"] if name in known else []
        if verdict in UNEXPECTED:
            details += [f"{result.outcome}: {failure}" for failure in result.failures]
            details.append(f"after {result.seconds:.0f} s, at a load average of {attempt.load}")
        if repeated := attempt.on_kafka.get(result.id):
            details.append(f"on Kafka's controller: {repeated.outcome}")
        tests.append(Judged(name, verdict, details))
    return tests


def unexpected(tests):
    return [test for test in tests if test.verdict in UNEXPECTED]


class Report:
    """The last attempt at each method counts. Unexpected results of earlier attempts are reported too."""

    def __init__(self, methods, results, known):
        self.tests = []
        self.earlier = []
        self.not_run = []
        for method in methods:
            attempts = [judge_attempt(attempt, known) for attempt in results.attempts[method]]
            if not attempts:
                self.not_run.append(method)
                continue
            self.tests += attempts.pop()
            self.earlier += [test for tests in attempts for test in unexpected(tests)]

    @property
    def is_as_expected(self):
        return not self.not_run and not unexpected(self.tests)

    def summary(self):
        """The unexpected results, and the counts."""
        return "\n".join([*map(str, unexpected(self.tests)), "", *self._counts()])

    def in_full(self):
        """Every test that did not simply pass, and the counts."""
        tests = sorted(self.tests, key=lambda test: (test.verdict, test.name))
        lines = [str(test) for test in tests if test.verdict != Verdict.PASSED]
        lines += [f"in an earlier attempt, {test}" for test in self.earlier]
        lines += [f"not run: {method}" for method in self.not_run]
        return "\n".join([*lines, "", *self._counts(), ""])

    def _counts(self):
        verdicts = Counter(test.verdict for test in self.tests)
        counts = {verdict: verdicts[verdict] for verdict in Verdict}
        counts["tests in all"] = len(self.tests)
        counts["unexpected results in earlier attempts"] = len(self.earlier)
        counts["methods have not run"] = len(self.not_run)
        return [f"{count:5} {label}" for label, count in counts.items() if count]
