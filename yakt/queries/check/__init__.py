"""CHECK: what will hurt a cluster later, compared with `yakt.metadata.recommended`. Pure.

The metadata is only half of the input. The rest is in the files of nodes and brokers, and each source knows other parts
of those: see `facts.Facts`. Each subject has a module that turns both into findings. Where an input is missing, that
module says so with an `Unchecked` finding, and assumes no default.

People paste the advised commands into running clusters, all at once and from the top. So no command may stop writes,
or undo the command of another finding. Nor may it set off a bug of the cluster's release: `retention_reset` and
`outages` describe two such dangers.
"""

from collections.abc import Iterator, Sequence

from yakt.image.state import State
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.findings import CODES, Finding, Note, Risk, Unchecked
from yakt.metadata.queries import CheckCluster
from yakt.queries.check import brokers, features, health, nodes, outages, retention_reset
from yakt.queries.check.access import AccessSurvey
from yakt.queries.check.facts import Facts
from yakt.queries.check.topic_findings import TopicFindings
from yakt.queries.check.topics import TopicSurvey

_SEVERITIES = {Risk: "risk", Unchecked: "unchecked", Note: "note"}


class Check:
    """One check of a state that does not change meanwhile. Exhaust `work_out`, and then call `answer`."""

    def __init__(self, state: State, facts: Facts, question: CheckCluster) -> None:
        self._state = state
        self._facts = facts
        self._question = question
        self._survey = TopicSurvey(state, facts, question.examples)
        self._access = AccessSurvey(state, facts, question.examples)

    def work_out(self, topics: Sequence[str]) -> Iterator[None]:
        """Look at these topics and the ACLs, and yield about every millisecond, so that other work can run."""
        yield from self._survey.work_out(topics)
        if self._facts.sees_cluster and self._facts.is_at_node:
            yield from self._access.work_out()

    def answer(self, further: Sequence[Finding] = ()) -> Answer:
        """The findings, the worst first, and the verdict. `further` are those that only the caller can make."""
        ignore = self._question.ignore
        found = sorted([*self._findings(), *further], key=lambda finding: CODES.index(finding.code))
        shown = [outages.guarded(finding, self._survey, self._facts) for finding in found if finding.code not in ignore]

        risks = [finding.code.value for finding in shown if isinstance(finding.code, Risk)]
        unchecked = [finding.code.value for finding in shown if isinstance(finding.code, Unchecked)]
        pairs: Pairs = {
            "safe": not risks and not unchecked,
            "risks": risks,
            "unchecked": unchecked,
            "ignored": [finding.code.value for finding in found if finding.code in ignore],
            "scope": ["features", "topics", *(["quorum", "access"] if self._facts.is_at_node else [])],
            "offset": self._facts.offset,
        }
        return Answer(pairs, [self._row(finding) for finding in shown])

    def _findings(self) -> Iterator[Finding]:
        state, facts = self._state, self._facts
        topics = TopicFindings(self._survey, facts)
        yield from topics.findings()

        # The advice for ELR sets the cluster's min ISR too, and must not lower it again.
        is_min_isr_raised = topics.raises_default_min_isr and Risk.MIN_ISR_ONE not in self._question.ignore
        yield from features.findings(self._survey, facts, is_min_isr_raised=is_min_isr_raised)

        if facts.sees_cluster:
            yield from brokers.findings(state, facts)
            yield from retention_reset.findings(state, facts)
        if facts.sees_cluster and facts.is_at_node:
            yield from nodes.findings(state, facts)
            yield from health.findings(facts)
            yield from self._access.findings()
        yield from self._limits()

    def _limits(self) -> Iterator[Finding]:
        facts = self._facts
        if facts.doubts:
            problem = "What the servers have reported may be incomplete or out of date."
            yield Finding(Unchecked.STATE_UNKNOWN, problem, "Any risk may be missing.", _sentences(facts.doubts))

        # The text is always the same, so that it tells nothing about what is hidden.
        if facts.was_denied or self._survey.has_hidden_topics or not facts.sees_settings:
            yield Finding(
                Unchecked.NOT_PERMITTED,
                "This user may not describe everything.",
                "Hidden topics, configs and servers were not checked.",
                "Use a login with DESCRIBE and DESCRIBE_CONFIGS on the cluster and on all topics.",
            )

        if facts.is_at_node:
            problem = "The brokers' own files were not checked."
            consequence = "They set the brokers' authorizer, logins, timeouts and default replication factor."
        else:
            problem = "The quorum, access and the controllers' own files were not checked."
            consequence = "Only a node of a running YAKt quorum can check those."
        yield Finding(Note.OUT_OF_SCOPE, problem, consequence)

    def _row(self, finding: Finding) -> Row:
        pairs: Pairs = {
            "severity": _SEVERITIES[type(finding.code)],
            "code": finding.code.value,
            "count": finding.count,
            "examples": list(finding.examples[: self._question.examples]),
            "problem": finding.problem,
            "consequence": finding.consequence,
            "advice": finding.advice,
            "commands": list(finding.commands),
        }
        return Row("finding", pairs)


def _sentences(clauses: Sequence[str]) -> str:
    """The first few clauses. A damaged directory can have any number."""
    return " ".join(f"{clause[:1].upper()}{clause[1:]}." for clause in clauses[:5])
