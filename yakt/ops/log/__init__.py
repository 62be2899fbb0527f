"""`yakt log`: reads logs and snapshots of YAKt and of Kafka without a node, and changes nothing."""
