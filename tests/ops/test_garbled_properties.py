"""Only stray secrets are removed from properties."""

import pytest

from yakt.ops.garbled_properties import parse_without_stray_secrets
from yakt.storage.properties import parse


@pytest.mark.parametrize(
    "line",
    [
        "port=9092",
        "ssl.key.location=/etc/PRIVATE-KEY-2.pem",
        "config.providers.passwords.class=a.FileConfigProvider",
        "config.providers.db.password-file.param.allowed.paths=/etc",
        "config.providers.client.secrets.class=a.FileConfigProvider",
        "listener.name.password_auth.plain.sasl.jaas.config=a required;",
        "listener.name.passwordless.oauth.issuer=a",
        "confluent.license=",
        "strimzi.authorization.foo bar",
        "Security.protocol=SSL",
        "sasl.oauthbearer.extensions=a.secret=1",
        "sasl.oauthbearer.token.endpoint.url=https://a/b?client.secret=1",
        "sasl.username=${file:/etc/sasl.password:user}",
    ],
)
def test_harmless_properties_stay_as_java_reads_them(line):
    assert parse_without_stray_secrets(line) == parse(line)


def test_the_rest_of_a_key_that_is_commented_out_is_named_by_its_line():
    text = "a.b=1\\\r\n2\r\n#ssl.keystore.key=\\\r\n MIIEvQ \\\r\n IBADAN==\r\n"
    assert parse_without_stray_secrets(text) == {"a.b": "12", "the property in line 4": ""}


def test_the_name_of_a_plug_ins_secret_that_runs_into_its_value_is_named_by_its_line():
    assert parse_without_stray_secrets("rsm.config.secret.keyS3CRET=x") == {"the property in line 1": ""}


@pytest.mark.parametrize("start", ["listener.name.passwords.ssl.key", "config.providers.passwords.param"])
def test_a_password_that_follows_a_chosen_name_is_still_found(start):
    assert parse_without_stray_secrets(f"{start}.passwordS3CRET") == {"the property in line 1": ""}
