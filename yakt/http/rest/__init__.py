"""Create, read and delete brokers, topics, partitions and producers as JSON records over HTTP."""
