"""Kafka's wire protocol, for unmodified brokers and Kafka's tools. See README.md in this directory.

Pure, except for the modules that serve connections.
"""
