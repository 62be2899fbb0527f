"""Reads `--command-config`: a client properties file as for Kafka's tools, with its key stores and config providers."""
