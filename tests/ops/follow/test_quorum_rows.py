"""Which of Kafka's voters count, by its answer to DescribeQuorum."""

import pytest

from yakt.kafka.messages import cluster
from yakt.ops.follow.quorum_rows import quorum_answer, voter_reports

NOW_MS = 1_800_000_000_000


def voter(node, end=100, fetched_ago=300, caught_up_ago=300):
    fetched, caught_up = (-1 if ago is None else NOW_MS - ago for ago in (fetched_ago, caught_up_ago))
    return cluster.DescribeQuorumReplicaState(
        node, log_end_offset=end, last_fetch_timestamp=fetched, last_caught_up_timestamp=caught_up
    )


@pytest.mark.parametrize(
    ("third", "problem"),
    [
        (voter(3), None),
        (voter(3, end=90, caught_up_ago=800), None),
        (voter(3, fetched_ago=14_000, caught_up_ago=14_000), "node 3 has not fetched from Kafka's leader for 14"),
        (voter(3, end=-1, fetched_ago=None, caught_up_ago=None), "has not fetched from Kafka's leader in this epoch"),
        (voter(3, end=10, caught_up_ago=60_000), "node 3 is lagging"),
        (voter(3, end=10, caught_up_ago=None), "node 3 is lagging"),
    ],
)
def test_a_voter_that_is_silent_or_far_behind_does_not_count(third, problem):
    quorum = cluster.DescribeQuorumPartitionResult(leader_id=1, current_voters=(voter(1, 100, 0, 0), voter(2), third))
    response = cluster.DescribeQuorumResponse(topics=(cluster.DescribeQuorumTopicResult("", (quorum,)),))
    answer = quorum_answer(response, 0, 1)
    reports = voter_reports(answer.rows)
    assert (reports[1], reports[2], answer.pairs["tolerates"]) == (None, None, int(problem is None))
    assert reports[3] is None if problem is None else problem in reports[3].text
