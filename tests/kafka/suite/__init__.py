"""Runs Apache Kafka's published integration tests with YAKt as their controller. README.md explains how."""
