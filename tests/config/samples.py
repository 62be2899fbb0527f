"""The text of small configuration files."""

SMALL = """\
[cluster]
id = "test"
voters = [
    { id = 1, address = "10.0.0.1:7101" },
    { id = 2, address = "10.0.0.2:7101" },
]
[node]
id = 1
data = "d"
"""
OPEN = "[access]\nrequired = false\n"
"""Lets a node start with ports that other machines can reach."""
TLS = SMALL + '[tls]\ncertificate = "c.pem"\nkey = "k.pem"\nauthorities = "a.pem"\n'
