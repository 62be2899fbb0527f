"""Passwords in brokers' configs: in the log for brokers, and shown to nobody."""

import pytest

from yakt.image import describe
from yakt.image.image import MetadataImage
from yakt.metadata.codec import decode, encode, shown_record
from yakt.metadata.records import ConfigRecord
from yakt.metadata.redaction import is_secret
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.queries.in_words import in_words


@pytest.mark.parametrize(
    "key",
    [
        "ssl.keystore.password",
        "ssl.key.password",
        "listener.name.internal.ssl.truststore.password",
        "sasl.jaas.config",
        "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config",
        "ssl.keystore.key",
        "my.plugin.secret",
        "sasl.oauthbearer.assertion.private.key.passphrase",
        "rsm.config.storage.aws.secret.access.key",
        "listener.name.a.my.plugin.token",
        "listener.name.a.plugin.log.dirs",
        "SSL.KEY.PASSWORD",
    ],
)
def test_a_password_of_a_brokers_configs_is_shown_to_nobody(key: str) -> None:
    check_is_hidden(ConfigRecord(BROKER_CONFIG, "1", key, "hunter2"))


def test_a_password_that_another_value_has_swallowed_is_shown_to_nobody() -> None:
    check_is_hidden(ConfigRecord(BROKER_CONFIG, "1", "ssl.keystore.type", "JKS ssl.key.password=hunter2"))


def check_is_hidden(record: ConfigRecord) -> None:
    image = MetadataImage()
    changes = image.replay(0, 1, 0, [record])
    told = [
        repr(shown_record(record)),
        *[in_words(change) or "" for change in changes],
        *[
            repr(describe.config((BROKER_CONFIG, "1"), value))
            for value in image.configs.get((BROKER_CONFIG, "1")) or ()
        ],
    ]
    assert len(told) == 3
    for one in told:
        assert "[redacted]" in one
        assert "hunter2" not in one
    assert decode(encode(record)) == record, "brokers need it"


@pytest.mark.parametrize(
    "key",
    [
        "log.retention.ms",
        "password.encoder.iterations",
        "leader.replication.throttled.rate",
        "listener.name.a.ssl.keystore.type",
        "listener.name.a.plain.sasl.server.callback.handler.class",
    ],
)
def test_what_is_no_password_is_shown(key: str) -> None:
    assert not is_secret(BROKER_CONFIG, key)
    assert not is_secret(TOPIC_CONFIG, "ssl.keystore.password")
