"""Finds the brokers whose `node.id` is the id of a voter, and says what to do about them. Pure.

Such a broker is only reported, and never refused: in a dynamic quorum, it serves its partitions while another voter
leads. Brokers that were registered with BROKER REGISTER do not follow the metadata log, so they may have any id.
"""

from yakt.image.state import State
from yakt.metadata.by_hand import is_kafka_broker
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.raft.statistics import Statistics

RECENT_S = 30.0
"""Seconds after its last fetch for which a broker is reported. A broker that keeps exiting may never register."""


def brokers_with_voter_ids(state: State, statistics: Statistics, cluster_id: str) -> list[int]:
    """The ids of voters under which a broker has fetched recently, or is unfenced. `statistics` are the leader's."""
    since = statistics.now - RECENT_S
    namesakes = [observer for observer in statistics.observers if observer.is_namesake]
    fetching = {broker.id for broker in namesakes if broker.last_fetch is not None and broker.last_fetch >= since}
    return [
        voter.id for voter in statistics.voters if voter.id in fetching or _is_unfenced(state, voter.id, cluster_id)
    ]


def _is_unfenced(state: State, broker_id: int, cluster_id: str) -> bool:
    broker = state.brokers.get(broker_id)
    return broker is not None and not broker.fenced and is_kafka_broker(broker, cluster_id)


def voter_id_reason(broker_id: int) -> Reason:
    """The reason of HEALTH about one such broker. A broker's replicas are assigned to its id."""
    return Reason(
        ReasonCode.BROKER_HAS_VOTER_ID,
        f"broker {broker_id} has the node.id of voter {broker_id}, and can exit when that voter becomes the active "
        "controller: if the broker has no data, give it an unused node.id and format it again, and if it has "
        f"registered, run BROKER UNREGISTER {broker_id}; otherwise add a node with an unused id by QUORUM ADD, and "
        f"then run QUORUM REMOVE id={broker_id}",
    )
