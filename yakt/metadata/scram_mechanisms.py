"""The SCRAM mechanisms and their limits.

They stand apart from `scram`, so that a command at a terminal can use them without loading OpenSSL.
"""

SCRAM_MECHANISMS = {1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}
"""Names of the mechanisms by Kafka's number."""
DEFAULT_MECHANISM = 1
"""The mechanism of a user's first password, unless another is named."""
HASHES = {1: "sha256", 2: "sha512"}
"""The hash function of each mechanism, by Kafka's number."""
ITERATIONS_MIN = 4096
ITERATIONS_MAX = 16_384
