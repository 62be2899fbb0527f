"""The requests that change thousands of things, on YAKt and on a warm Kafka: `python -m tests.bench.bulk --help`."""
