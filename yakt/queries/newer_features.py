"""Finds the features that could be upgraded, since a cluster keeps its levels until somebody asks for others."""

from collections.abc import Sequence

from yakt.image.state import State
from yakt.metadata.features import KRAFT_VERSION, SUPPORTED, supported_levels
from yakt.metadata.records import BrokerFeature, ControllerFeature


def newer_levels(state: State) -> dict[str, int]:
    """The highest level of each feature that all brokers and controllers support, where it is above the present one.

    Empty without brokers, as nobody knows which ones will come. kraft.version is left out: it is about how brokers find
    the nodes.
    """
    if not len(state.brokers):
        return {}
    voters = None if state.voters is None else {voter.id for voter in state.voters.voters}
    registered: list[Sequence[BrokerFeature | ControllerFeature]] = [
        *(row.features for row in state.brokers.rows()),
        *(
            row.record.features
            for row in state.controllers.rows()
            if voters is None or row.record.controller_id in voters
        ),
    ]
    found = {}
    for name, ours in SUPPORTED.items():
        row = state.features.get(name)
        highest = min(ours.most, *(supported_levels(features, name).most for features in registered))
        if name != KRAFT_VERSION and highest > (0 if row is None else row.level):
            found[name] = highest
    return found
