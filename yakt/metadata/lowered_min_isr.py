"""The spelling of a min.insync.replicas that the controller has stored for a move; see `controller.move_min_isr`.

Kafka ignores leading zeros, so they can tell any later controller that the value is not a user's. A second config
could not do that, because Kafka's controllers refuse to alter a topic that has an unknown one.
"""

import re

_ZEROS = "000"
_LOWERED = re.compile(rf"{_ZEROS}[1-9][0-9]*")
LOWERED_NOTE = (
    "While new replicas are copied, the controller lowers the min ISR of all partitions of their topic. "
    "To get it back, let that reassignment finish, or cancel it."
)


def lowered_value(min_isr: int) -> str:
    """The text that the controller stores, such as `0001`."""
    return f"{_ZEROS}{min_isr}"


def is_lowered(value: str | None) -> bool:
    """Whether a topic's min.insync.replicas has the controller's spelling. None stands for a value that is not set."""
    return value is not None and _LOWERED.fullmatch(value) is not None
