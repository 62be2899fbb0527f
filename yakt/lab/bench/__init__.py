"""`yakt bench`: measures a cluster, three nodes within one process, or the controller with many partitions."""
