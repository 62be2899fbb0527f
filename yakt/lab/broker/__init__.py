"""Simulated brokers that speak Kafka's protocol, for the tests of Kafka programs. README.md says how they work."""
