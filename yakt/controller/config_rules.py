"""Checks the rules between the configs of a topic or a group, with the defaults that this cluster has."""

from collections.abc import Mapping
from functools import partial

from yakt.errors import RefusedError
from yakt.image.state import State
from yakt.metadata.broker_properties import defaults_of
from yakt.metadata.config_keys import check_rules
from yakt.metadata.rows import BROKER_CONFIG
from yakt.metadata.settings import ControllerSettings


def check_together(
    state: State, settings: ControllerSettings, kind: str, before: Mapping[str, str], after: Mapping[str, str]
) -> list[str]:
    """Return the warnings of a change whose single values are valid. Raises RefusedError if they do not go together.

    A conflict that only a dynamic default causes is a warning, because Kafka's controller checks only against
    its own properties, and accepts the change.
    """
    check = partial(check_rules, kind, before, after, has_tiered_storage=settings.tiered_storage)
    try:
        check(defaults=defaults_of(settings.broker_properties, state.configs_set(BROKER_CONFIG, "")))
    except RefusedError as conflict:
        try:
            check(defaults=defaults_of(settings.broker_properties, {}))
        except RefusedError:
            raise conflict from None
        return [f"this conflicts with a default of the cluster (CONFIG GET broker/): {conflict.message}"]
    return []
