"""Serves the log to observers that are not peers, such as Kafka's brokers. Start reading at `fetches`."""
