"""How a finding of CHECK is broken into the lines of a terminal."""

import io

from yakt.console.dialect import Dialect
from yakt.console.findings import show_finding
from yakt.console.styled_output import StyledOutput


def test_a_command_in_the_advice_of_a_finding_stays_in_one_line_at_every_width():
    finding = {
        "severity": "risk",
        "code": "brokers_degraded",
        "problem": "Nodes report brokers that run, but do not serve.",
        "consequence": "Their partitions have fewer working replicas.",
        "advice": "The partitions that broker 11 leads may take no writes; see EXPLAIN broker/11.",
    }
    for width in range(40, 121):
        screen = io.StringIO()
        show_finding(StyledOutput(screen, width=width), Dialect(options={"--server": "n1:7201"}), finding)
        assert "`yakt explain broker/11 --server n1:7201`" in screen.getvalue(), width
