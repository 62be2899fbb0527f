"""Keeps secrets from a port that has not shown that it speaks the line protocol without TLS. Pure.

A user who forgets `--ca` connects without TLS to a port that wants it. That port refuses the first line, but by then
the line has crossed the network in the clear. So both kinds of connection send `PROBE` before a secret, unless the port
has already answered something with OK. Any answer is not enough, because a port with TLS answers with a plain ERR.

If the port refuses the probe, the secret is not sent, and the caller receives that refusal as the reply.
"""

from collections.abc import Sequence

from yakt.client.lines import end_word
from yakt.metadata.secret_text import may_hold_secret

PROBE = ("PING", "")
"""An HTTP port answers only after a blank line, which a line port ignores."""
PROBE_S = 6.0
"""How long a connection waits for the answer to the probe."""


class PlainPort:
    """What one connection knows of its port."""

    def __init__(self, *, has_tls: bool) -> None:
        self.takes_secrets = has_tls

    def needs_probe(self, lines: Sequence[str]) -> bool:
        """Whether these lines must wait for the port's OK."""
        return not self.takes_secrets and any(map(may_hold_secret, lines))

    def note(self, received: Sequence[bytes]) -> None:
        """Learn from lines that have arrived together."""
        if self.takes_secrets or not received:
            return
        try:
            self.takes_secrets = end_word(received[-1]) == "ok"
        except ValueError:  # The line only starts like JSON. Whoever reads the reply reports that.
            return
