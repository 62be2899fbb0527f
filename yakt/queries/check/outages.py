"""Withholds the commands that change a min ISR while that could leave a partition without a leader.

With eligible leader replicas (KIP-966), an offline partition has an empty ISR, and only its ELR says who may lead next.
Kafka's controllers clear the ELR whenever min.insync.replicas is set, so the partition stays offline when its broker
returns. A node keeps the ELR of offline partitions, but nothing else that is checked tells whose controllers it has.
"""

from msgspec.structs import replace

from yakt.controller import eligible_leaders
from yakt.metadata.findings import Finding, Risk
from yakt.queries.check.advice import changes_min_isr
from yakt.queries.check.facts import Facts
from yakt.queries.check.topics import TopicSurvey

_WITHHELD = (
    "There are no commands now, because a partition is offline or under min ISR, or its state is unknown. When a min "
    "ISR is set, Kafka's controllers clear the eligible leader replicas, and an offline partition then gets no leader "
    "when its broker returns. Check again after the outage."
)
_CAUTION = "Do not run the commands while a partition is offline."


def guarded(finding: Finding, survey: TopicSurvey, facts: Facts) -> Finding:
    """The finding as it may be shown. All of its commands go or stay together, because they depend on one another."""
    if facts.is_at_node or not finding.commands:
        return finding

    clears_elr = eligible_leaders.is_enabled(survey.state) and any(map(changes_min_isr, finding.commands))
    # Once the commands of this finding have run, those of the later findings clear the ELR too.
    enables_elr = finding.code is Risk.ELR_OFF
    if not (clears_elr or enables_elr):
        return finding

    if survey.has_outage or facts.may_hide_outage:
        return replace(finding, advice=_WITHHELD, commands=())
    # An outage can start after the check, and files show a past state.
    return replace(finding, advice=f"{finding.advice} {_CAUTION}")
