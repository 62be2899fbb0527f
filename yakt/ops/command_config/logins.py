"""Chooses the login from the `sasl.*` properties, and from the JAAS file if those name nobody."""

from collections.abc import Mapping

from yakt.kafka.client import Login, SaslUser
from yakt.kafka.jaas import jaas_options
from yakt.kafka.sasl import PLAIN
from yakt.logger import logger
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS
from yakt.ops.command_config.jaas_file import JAAS_FILE, client_options, jaas_path, shown_path
from yakt.ops.command_config.kerberos import GSSAPI, kerberos_login
from yakt.ops.command_config.oauth import OAUTHBEARER, oauth_login
from yakt.ops.command_config.options import Options

MECHANISMS = (PLAIN, *SCRAM_MECHANISMS.values(), GSSAPI, OAUTHBEARER)
_CHOICE = f"{', '.join(MECHANISMS[:-1])} or {MECHANISMS[-1]}"
_JAAS = "sasl.jaas.config"
_INSTEAD_OF_JAAS_FILE = (_JAAS, "sasl.username", "sasl.password", "sasl.kerberos.keytab", "sasl.oauthbearer.client.id")
_OF_OTHER_MECHANISMS = frozenset({"password", "sasl.password", "sasl.oauthbearer.token.endpoint.url"})
_CLOUDS = {
    "aws_": "AWS IAM",
    "software.amazon.": "AWS IAM",
    "com.google.": "Google Cloud IAM",
    "azure": "an Azure identity",
    "com.azure.": "an Azure identity",
    "com.microsoft.": "an Azure identity",
    "com.oracle.bmc.": "Oracle Cloud IAM",
}
"""The logins of cloud providers, by the start of a value of one of `_CLOUD_KEYS`."""
_CLOUD_KEYS = (
    "sasl.mechanism",
    "sasl.login.callback.handler.class",
    "sasl.client.callback.handler.class",
    "sasl.oauthbearer.metadata.authentication.type",
)
_NAMEABLE_OPTIONS = (
    *("tokenauth", "clientId", "clientSecret", "unsecuredLoginStringClaim_sub", "oauth.audience", "oauth.scope"),
    *("useKeyTab", "keyTab", "useTicketCache", "ticketCache", "renewTGT", "serviceName", "isInitiator"),
)
"""The only JAAS options that a warning names. Any other word could be the rest of a badly quoted password."""
_CURLY_QUOTES = ("\u201c", "\u201e", *(quote.encode().decode("latin-1") for quote in "\u201c\u201e"))


def login_of(properties: Options) -> Login:
    """Raises ValueError and CredentialsError, whose messages have no secret."""
    mechanism = properties.get("sasl.mechanism", GSSAPI).upper()
    if mechanism not in (PLAIN, *SCRAM_MECHANISMS.values()):
        _refuse_clouds(properties.data)  # This does not count as a use of the handlers.
    if mechanism not in MECHANISMS:
        raise ValueError(f"the mechanism {mechanism[:40]!r} is not supported: set sasl.mechanism to {_CHOICE}")
    path = jaas_path() if properties.keys().isdisjoint(_INSTEAD_OF_JAAS_FILE) else None
    source = _JAAS if path is None else f"the section KafkaClient of {shown_path(path)}"
    options = Options(jaas_options(properties.get(_JAAS, "")) if path is None else client_options(path, mechanism))
    login = _login(mechanism, properties, options, source)
    unknown = "an unknown name, which is not shown because it may be part of a value (check the quotes)"
    options.warn_of_unread(source, dict.fromkeys(options.keys() - _NAMEABLE_OPTIONS, unknown))
    return login


def _login(mechanism: str, properties: Mapping[str, str], options: Options, source: str) -> Login:
    if mechanism == OAUTHBEARER:
        return oauth_login(properties, options)
    if mechanism != GSSAPI:
        return _user(mechanism, properties, options, source)
    is_for_another = not _OF_OTHER_MECHANISMS.isdisjoint((*options, *properties))
    if is_for_another and "sasl.mechanism" not in properties:
        raise ValueError(
            f"sasl.mechanism is missing, and the login is not for its default, GSSAPI: set it to {_CHOICE}"
        )
    return kerberos_login(properties, options)


def _refuse_clouds(properties: Mapping[str, str]) -> None:
    for key in _CLOUD_KEYS:
        value = properties.get(key, "")
        for start, cloud in _CLOUDS.items():
            if value.lower().startswith(start):
                raise ValueError(
                    f"logins with {cloud} are not supported ({key}={value[:100]}): use a listener that takes a "
                    "password, a client certificate, or a token from a token endpoint"
                )


def _user(mechanism: str, properties: Mapping[str, str], options: Options, source: str) -> SaslUser:
    """A user with a password. `source` says where the JAAS `options` are from."""
    name = options.get("username") or properties.get("sasl.username", "")
    password = options.get("password") or properties.get("sasl.password", "")
    if not name or not password:
        has_jaas = _JAAS in properties or source != _JAAS
        if not has_jaas and (name or password):
            raise ValueError(f"sasl.{'password' if name else 'username'} is missing or empty: add it")
        raise ValueError(
            f'{source} names no user: it has to end with username="…" password="…"; outside of any comment'
            + ("" if has_jaas else f". For a JAAS file, export KAFKA_OPTS=-D{JAAS_FILE}=FILE")
        )
    if password.startswith(_CURLY_QUOTES):
        raise ValueError('the password is in curly quotes, as inserted by word processors: write password="…"')
    for key, value in (("username", name), ("password", password)):
        if value.endswith("\n"):
            logger.warning(
                f"the {key} in {source} ends in a newline, which is sent as a part of it: if a placeholder "
                "reads it from a file, remove the newline from that file"
            )
    is_token = mechanism != PLAIN and options.get("tokenauth", "").lower() == "true"
    return SaslUser(mechanism, name, password, f"{_JAAS} of --command-config" if source == _JAAS else source, is_token)
