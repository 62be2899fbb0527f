"""YAKt, Kafka and etcd on long links."""
