"""`yakt reassign`: drain, fill and balance the brokers of a Kafka cluster with the fewest moves.

Data flows in one direction. A source reads an `Assignment` from a cluster or from files. The planner, which is pure,
turns it into a `Plan`. The plan is stored in the JSON format of kafka-reassign-partitions.sh. The executor carries it
out through the brokers. No node imports anything of this package, and the quorum stores nothing for it.
"""
