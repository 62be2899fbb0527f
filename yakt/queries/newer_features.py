"""Finds the features that could be upgraded, since a cluster keeps its levels until somebody asks for others."""

from collections.abc import Container, Sequence

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.min_isr import elr_may_lower_min_isr
from yakt.image.state import State
from yakt.metadata.answers import Pairs
from yakt.metadata.features import ELR_VERSION, KRAFT_VERSION, SUPPORTED, supported_levels
from yakt.metadata.records import BrokerFeature, ControllerFeature


def upgrade_advice(state: State, voters: Container[int], min_isr: int | None) -> Pairs:
    """The `hint` of FEATURE LIST, and a `warning` if it leaves out ELR.

    `min_isr` is min.insync.replicas in the brokers' files, or None if that is unknown.
    """
    levels = newer_levels(state, [row.features for row in state.brokers.rows()], voters)
    pairs: Pairs = {}
    if ELR_VERSION in levels and elr_may_lower_min_isr(state, min_isr):
        del levels[ELR_VERSION]
        pairs["warning"] = (
            f"{ELR_VERSION}=1 is not suggested yet. It replaces each broker's own {MIN_INSYNC_REPLICAS} with one value "
            "for the cluster, so fewer replicas might acknowledge a write. First run CONFIG SET broker/ "
            f"{MIN_INSYNC_REPLICAS}=N with the highest value in the brokers' files and dynamic configs (1 if they have "
            "none), and then FEATURE LIST again."
        )
    if levels:
        pairs["hint"] = " ".join(["FEATURE SET", *(f"{name}={level}" for name, level in levels.items())])
    return pairs


def newer_levels(state: State, of_brokers: Sequence[Sequence[BrokerFeature]], voters: Container[int]) -> dict[str, int]:
    """The highest level of each feature that all brokers and voters support, where it is above the present one.

    Empty without brokers, as nobody knows which ones will come. kraft.version is left out: it is about how brokers find
    the nodes.
    """
    if not of_brokers:
        return {}
    registered: list[Sequence[BrokerFeature | ControllerFeature]] = [
        *of_brokers,
        *(row.record.features for row in state.controllers.rows() if row.record.controller_id in voters),
    ]
    found = {}
    for name, ours in SUPPORTED.items():
        row = state.features.get(name)
        highest = min(ours.most, *(supported_levels(features, name).most for features in registered))
        if name != KRAFT_VERSION and highest > (0 if row is None else row.level):
            found[name] = highest
    return found
