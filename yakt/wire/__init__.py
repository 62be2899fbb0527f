"""Encoding and decoding of Kafka's types, of record batches, and of length-prefixed frames. Does no I/O. Pure."""
