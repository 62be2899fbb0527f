"""Waits for what a real broker does without telling anybody."""

import time

from tests.kafka.lab.cluster import WAIT_S


def wait_until(holds):
    """Poll for something of which no event tells, such as a file that another process writes."""
    end = time.monotonic() + WAIT_S
    while not holds():
        assert time.monotonic() < end
        time.sleep(0.1)
