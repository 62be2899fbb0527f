"""Turns the measured outages into a table. Pure."""

from collections.abc import Sequence

import attrs

from tests.bench.crashes.figures import Pause, median_and_range
from tests.bench.degraded.faults import Fault

COLUMNS = (
    "controllers",
    "fault",
    "runs",
    "Java producer",
    "librdkafka",
    "acks=1",
    "demoted",
    "lost with acks=all",
    "lost with acks=1",
)
HEADER = f"| {' | '.join(COLUMNS)} |\n{'|---' * len(COLUMNS)}|"


@attrs.frozen
class Loss:
    """The records that were acknowledged during a fault, in all partitions, and how many records the fault cost."""

    lost: int
    acknowledged: int

    def __str__(self) -> str:
        return f"{self.lost} of {self.acknowledged}"


@attrs.frozen
class Outage:
    """One fault of one broker."""

    java: Pause
    librdkafka: Pause
    acks_1: Pause
    is_demoted: bool
    lost_with_acks_all: Loss
    lost_with_acks_1: Loss


def format_row(title: str, fault: Fault, outages: Sequence[Outage]) -> str:
    cells = (
        title,
        fault.value,
        str(len(outages)),
        _format_pauses([one.java for one in outages]),
        _format_pauses([one.librdkafka for one in outages]),
        _format_pauses([one.acks_1 for one in outages]),
        f"{sum(one.is_demoted for one in outages)} of {len(outages)}",
        ", ".join(str(one.lost_with_acks_all) for one in outages),
        ", ".join(str(one.lost_with_acks_1) for one in outages),
    )
    return f"| {' | '.join(cells)} |"


def _format_pauses(pauses: Sequence[Pause]) -> str:
    """The median and the range. If a pause had not ended, a median would hide that, so all pauses are listed."""
    if len(pauses) > 1 and all(one.has_ended for one in pauses):
        return median_and_range([one.seconds for one in pauses])
    return ", ".join(map(str, pauses))
