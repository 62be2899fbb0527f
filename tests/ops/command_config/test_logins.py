"""The choice of a login, and JAAS files. test_real_logins.py logs in at a real broker."""

import sys

import pytest

from yakt.kafka.client import SaslUser
from yakt.ops.command_config import logins
from yakt.ops.command_config.options import Options

JAAS = """
/* KafkaClient { a.PlainLoginModule required username="old" password="old"; }; */
KafkaServer { a.PlainLoginModule required username="broker" password="KafkaClient {"; };
KafkaClient
{
  a.ScramLoginModule required username=bob password="${secret}";
  a.PlainLoginModule required  // don't change this; }
    username = "alice"
    password="hunter2 }; // \\" grün";
};
Client { a.DigestLoginModule required username="zookeeper" password="other"; };
"""
PLAIN = {"sasl.mechanism": "PLAIN"}


def login_of(properties):
    return logins.login_of(Options(properties))


@pytest.fixture
def file(tmp_path, monkeypatch):
    path = tmp_path / "jaas.conf"
    path.write_text(JAAS, encoding="utf-8")
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={path}")
    return path


@pytest.mark.parametrize(
    "comments", ["  // Größe\n/* für\n * Jürgen */\n", "/*\nJürgen\n*/\n", "Other { a.B required; }; // Jürgen\n"]
)
def test_the_comments_of_a_jaas_file_may_be_in_another_encoding(file, comments):
    file.write_bytes(comments.encode("latin-1") + file.read_bytes())
    assert login_of(PLAIN).password.endswith("grün")


@pytest.mark.parametrize("comment", ["\n/* new */", " /* new\n * one */", " /* new\n */"])
def test_a_password_in_another_encoding_is_refused_even_after_a_comment(file, comment):
    text = f'KafkaClient {{ a.PlainLoginModule required username=a{comment} password="Grüße"; }};'
    file.write_bytes(text.encode("latin-1"))
    with pytest.raises(ValueError, match=r"is not in UTF-8 \(line 2\)"):
        login_of(PLAIN)


@pytest.mark.parametrize("form", ["{}", "={}", "file://{}", "'{}'"])
def test_the_client_section_gives_the_module_of_the_mechanism(file, monkeypatch, form):
    monkeypatch.setenv("KAFKA_OPTS", f"-Xmx1g -Djava.security.auth.login.config={form.format(file)} -Dsecret=pw")
    assert login_of(PLAIN) == SaslUser("PLAIN", "alice", 'hunter2 }; // " grün')
    assert login_of({"sasl.mechanism": "SCRAM-SHA-512"}) == SaslUser("SCRAM-SHA-512", "bob", "pw")


@pytest.mark.parametrize(
    "own", [{"sasl.username": "a", "sasl.password": "b"}, {"sasl.jaas.config": "m required username=a password=b;"}]
)
def test_a_login_in_the_properties_needs_no_jaas_file(file, own):
    file.unlink()
    assert login_of(PLAIN | own) == SaslUser("PLAIN", "a", "b")
    with pytest.raises(ValueError, match="of KAFKA_OPTS cannot be read"):
        login_of(PLAIN)


def test_a_truncated_jaas_file_sends_no_part_of_a_password(file):
    for size in range(JAAS.index("};\nClient"), 0, -7):
        file.write_text(JAAS[:size], encoding="utf-8")
        with pytest.raises(ValueError, match="section KafkaClient") as raised:
            login_of(PLAIN)
        assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize(
    ("key", "value", "words"),
    [
        ("sasl.mechanism", "AWS_MSK_IAM", "AWS IAM are not supported"),
        ("sasl.login.callback.handler.class", "com.google.cloud.Handler", "Google Cloud IAM are not supported"),
        ("sasl.oauthbearer.metadata.authentication.type", "azure_imds", "Azure identity are not supported"),
        ("sasl.mechanism", "GSSAPI", "pip install gssapi"),
        ("sasl.oauthbearer.token.endpoint.url", "", "url is missing"),
        ("sasl.oauthbearer.token.endpoint.url", "http://a:hunter2@127.0.0.1/", "must be a URL"),
        ("sasl.oauthbearer.token.endpoint.url", "http://127.0.0.1/", "client id is missing"),
    ],
)
def test_what_cannot_work_is_refused_by_name(monkeypatch, key, value, words):
    monkeypatch.delenv("KAFKA_OPTS", raising=False)
    monkeypatch.setitem(sys.modules, "gssapi", None)
    with pytest.raises(ValueError, match=words):
        login_of({"sasl.mechanism": "OAUTHBEARER", key: value})


@pytest.mark.parametrize("is_in_file", [False, True])
@pytest.mark.parametrize(
    "password", ["a hunter2=b", '"a"hunter2=b"', '"a" hunter2="b"', "'a' hunter2==", "a\nhunter2=b"]
)
def test_no_warning_has_part_of_a_badly_quoted_password(file, capsys, is_in_file, password):
    entry = f"a.PlainLoginModule required username=alice password={password}\n;"
    file.write_text(f"KafkaClient {{ {entry} }};")
    login_of(PLAIN if is_in_file else {**PLAIN, "sasl.jaas.config": entry})
    warning = capsys.readouterr().err
    assert "check the quotes" in warning
    assert "hunter2" not in warning


@pytest.mark.parametrize("name", ["kafka-DEV_jaas.conf", "client-DC1.jaas", "app-Db.secrets.conf"])
def test_values_in_kafka_opts_are_used_as_given_even_if_they_look_like_further_options(file, monkeypatch, name):
    path = file.rename(file.with_name(name))
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={path} -Dsecret=my-DbPassword1")
    assert login_of({"sasl.mechanism": "SCRAM-SHA-512"}) == SaslUser("SCRAM-SHA-512", "bob", "my-DbPassword1")


@pytest.mark.parametrize(("name", "mechanism"), [("auth.login.config", "PLAIN"), ("krb5.conf", "GSSAPI")])
@pytest.mark.parametrize("key", ["javax.net.ssl.keyStorePassword", "trust-store-password"])
def test_a_password_that_a_path_has_swallowed_is_not_shown(monkeypatch, name, mechanism, key):
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.{name}=a.conf,-D{key}=hunter2")
    with pytest.raises(ValueError, match=r"a.conf,-D\[redacted\] .*cannot be read"):
        login_of({"sasl.mechanism": mechanism})


@pytest.mark.parametrize("key", ["password", "trust-store-password"])
@pytest.mark.parametrize(
    "form", ["-Duser=bob,-D{}=hunter2", "'-Duser=bob -D{}=hunter2'", "-Duser=bob-D{}=hunter2", "-Duser=bob,{}=hunter2"]
)
def test_a_password_that_a_users_name_has_swallowed_is_not_shown(file, monkeypatch, form, key):
    file.write_text('KafkaClient { a.PlainLoginModule required username="${user}" password="${user}"; };')
    monkeypatch.setenv("KAFKA_OPTS", form.format(key), prepend=" ")
    login = login_of(PLAIN)
    assert "bob" in str(login)
    assert "hunter2" not in str(login)
    assert login.password.endswith("=hunter2")


def test_a_users_name_that_only_resembles_an_option_is_used_as_given(file, monkeypatch):
    file.write_text('KafkaClient { a.PlainLoginModule required username="${user}" password=pw; };')
    monkeypatch.setenv("KAFKA_OPTS", "-Duser=app-Db-secrets", prepend=" ")
    assert login_of(PLAIN) == SaslUser("PLAIN", "app-Db-secrets", "pw")


def test_a_missing_file_is_named_although_its_path_resembles_an_option(monkeypatch):
    monkeypatch.setenv("KAFKA_OPTS", "-Djava.security.auth.login.config=kafka-DC1-secrets/jaas.conf")
    with pytest.raises(ValueError, match=r"kafka-DC1-secrets/jaas\.conf"):
        login_of(PLAIN)
