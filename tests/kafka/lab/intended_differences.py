"""The differences between YAKt's tables and Kafka's that are intended, each with its reason.

A pattern has to match a whole difference as `compare_release` words it. Keep patterns narrow: a wide one would also
hide what a later release adds.
"""

import re

_BROKER = "dynamic broker config"
INTENDED = {
    r"feature metadata\.version: lacks levels 7 to 18": "a cluster is upgraded to 3.7-IV4 before it is migrated",
    r"API 1 Fetch: lacks versions 4 to 12": "brokers of 3.9 and later fetch the metadata log with version 17 or later",
    r"API 50 DescribeUserScramCredentials: missing": "Kafka's controllers list it, but have no handler for it",
    r"API (52 Vote|53 BeginQuorumEpoch|54 EndQuorumEpoch): missing": "nodes elect a leader by their own protocol",
    r"API 60 DescribeCluster: lacks version 0": "version 0 can only ask for brokers, which a controller refuses",
    r"API 62 BrokerRegistration: lacks versions 0 to 3": "only brokers before 3.9 need them",
    rf"{_BROKER} (listeners|listener\.security\.protocol\.map|max\.connections\.per\.ip\.overrides|metric\.reporters): "
    r"refuses '.*'": "Kafka declares any text, but a broker parses it when it applies the value",
    rf"{_BROKER} log\.(flush\.interval|roll\.jitter|roll)\.ms: refuses '(-\d+|0)'": (
        "the value would break the rule of the topic config whose default it is"
    ),
    rf"{_BROKER} (log\.cleaner\.threads|log\.retention\.ms|max\.connections|max\.connection\.creation\.rate): "
    r"refuses ' ?0 ?'": "Kafka declares that 0 is valid, but a running broker refuses it",
    rf"{_BROKER} config\.providers: accepts '.*,.*'": "a running broker accepts empty items despite the declaration",
    rf"{_BROKER} log\.cleaner\.dedupe\.buffer\.size: refuses ' ?(-\d+|\d) ?'": (
        "a running broker needs more than 1 MiB for each cleaner thread"
    ),
}


def reason_for(difference: str) -> str | None:
    """Why a difference is intended; None if it is not."""
    return next((reason for pattern, reason in INTENDED.items() if re.fullmatch(pattern, difference)), None)
