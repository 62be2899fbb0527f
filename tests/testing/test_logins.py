"""The listener that `client_config()` chooses for a user and a mechanism."""

import pytest

from yakt.lab.broker.authorizer import CLASS_NAME, STANDARD_AUTHORIZER
from yakt.testing.logins import Logins

ALL = ("PLAINTEXT", "SSL", "SASL_SSL")
NO_CERTIFICATES = {"ssl.client.auth": "none"}


@pytest.mark.parametrize(
    ("protocols", "settings", "user", "mechanism", "chosen"),
    [
        (ALL, {}, None, None, "PLAINTEXT"),
        (ALL, {}, "alice", None, "SSL"),
        (ALL, NO_CERTIFICATES, "alice", None, "SASL_SSL"),
        (ALL, {}, None, "PLAIN", "SASL_SSL"),
        (ALL[:2], {}, "alice", "PLAIN", "SSL"),
        (["PLAINTEXT"], {}, None, "PLAIN", "PLAINTEXT"),
        (["SSL"], NO_CERTIFICATES, "alice", None, "SSL"),
    ],
)
def test_the_default_is_the_first_listener_that_uses_what_was_given(protocols, settings, user, mechanism, chosen):
    assert Logins(protocols, ["admin", "alice"], settings).choose(None, user, mechanism).protocol == chosen


@pytest.mark.parametrize("protocol", ["PLAINTEXT", "SSL"])
def test_a_user_who_would_be_anonymous_is_refused_only_with_an_authorizer(protocol):
    assert Logins(ALL, ["alice"], NO_CERTIFICATES).choose(protocol, "alice", None).protocol == protocol
    enforcing = Logins(ALL, ["alice"], {**NO_CERTIFICATES, CLASS_NAME: STANDARD_AUTHORIZER})
    assert enforcing.choose(protocol, None, None).protocol == protocol
    with pytest.raises(ValueError, match="does not authenticate"):
        enforcing.choose(protocol, "alice", None)
