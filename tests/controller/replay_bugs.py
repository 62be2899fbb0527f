"""Runs the controller without its workarounds for the bugs in Kafka's replay, to show what they prevent."""

from unittest.mock import patch

from yakt.controller.replay_bugs import Workarounds


def without_workarounds():
    """A context manager."""
    return patch.object(Workarounds, "records_before", return_value=())
