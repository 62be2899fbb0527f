"""Reads the file that Kafka's tools take as --command-config: whether to use TLS, and as whom to log in."""

import re
from collections.abc import Mapping
from pathlib import Path

from yakt.errors import YaktError
from yakt.kafka.client import ClientSettings
from yakt.logger import logger
from yakt.metadata.rows import PROTOCOLS
from yakt.metadata.secret_text import without_secrets
from yakt.net.pem_files import CredentialsError
from yakt.ops.command_config.config_providers import provided
from yakt.ops.command_config.jaas_file import warn_of_system_properties
from yakt.ops.command_config.key_stores import java_truststore, tls_context
from yakt.ops.command_config.logins import login_of
from yakt.ops.command_config.options import Options
from yakt.ops.garbled_properties import parse_without_stray_secrets
from yakt.storage.properties import read_file

_PROTOCOL = "security.protocol"
_OF_TLS = ("ssl.", "enable.ssl.")
_OF_SASL = ("sasl.", "https.ca.")
_OF_LOGINS = (*_OF_TLS, *_OF_SASL, "enable.sasl.", "oauth.", "security.providers")
_OF_LIBRDKAFKA = {
    "sasl.mechanisms": "sasl.mechanism",
    "ssl.ca.location": "ssl.truststore.location",
    "ssl.ca.pem": "ssl.truststore.certificates",
    "ssl.key.pem": "ssl.keystore.key",
    "ssl.certificate.pem": "ssl.keystore.certificate.chain",
}
_ONLY_LIBRDKAFKA = (
    *_OF_LIBRDKAFKA,
    "sasl.username",
    "sasl.password",
    "ssl.key.location",
    "ssl.certificate.location",
    "sasl.kerberos.keytab",
    "sasl.oauthbearer.client.id",
)
_KEY_OF_LIBRDKAFKA = re.compile(rf"(?m)(?:^|\r)(?:{'|'.join(map(re.escape, _ONLY_LIBRDKAFKA))})[ \t=:]".encode())
_LITERAL_LINE = re.compile(
    r"(?m)^(?:sasl\.(?:username|kerberos\.keytab|oauthbearer\.client\.(?:id|secret))"
    r"|sasl\.oauthbearer\.extensions(?=.*\\,)"
    r"|(?:sasl|ssl\.\w+)\.(?:password|location))[ \t]*=.*"
)
"""The lines of a file for librdkafka in which a backslash is an ordinary character."""
_CREDENTIALS = (
    "sasl.username",
    "sasl.password",
    "sasl.oauthbearer.client.id",
    "sasl.oauthbearer.client.secret",
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
)
_UNICODE_ESCAPE = re.compile(r"\\u[0-9A-Fa-f]{4}")


def load_client_settings(path: Path) -> ClientSettings:
    """Read the file, and the keystores and truststores that it names. Raises YaktError."""
    try:
        properties = {key: value.strip() for key, value in _read(path).items()}
        protocol = (provided(properties, _PROTOCOL) if _PROTOCOL in properties else "PLAINTEXT").upper()
        if _is_quoted(protocol):
            raise ValueError("security.protocol is in quotes, which would be part of the value: remove them all")
        if protocol not in PROTOCOLS:
            raise ValueError(f"security.protocol is {protocol[:40]!r}: choose one of {', '.join(PROTOCOLS)}")
        _warn_of_likely_mistakes(path, properties)
        return _settings(path, properties, protocol)
    except (ValueError, CredentialsError) as exc:
        raise YaktError(f"{without_secrets(str(path))}: {exc}") from None


def _settings(path: Path, properties: Mapping[str, str], protocol: str) -> ClientSettings:
    has_tls = protocol.endswith("SSL")
    has_sasl = protocol.startswith("SASL_")
    in_use = (_OF_TLS if has_tls else ()) + (_OF_SASL if has_sasl else ())
    values = {key: value for key, value in properties.items() if key.startswith(_OF_LOGINS)}
    values |= {key: provided(properties, key) for key in values if key.startswith(in_use)}
    spellings = {java: key for key, java in _OF_LIBRDKAFKA.items() if key in values and java not in values}
    for java, key in spellings.items():
        values[java] = values.pop(key)
    options = Options(values)
    tls = None
    if has_tls:
        warn_of_system_properties(r"javax\.net\.ssl\.keyStore", "set ssl.keystore.location")
        warn_of_system_properties(r"jdk\.tls\..*|.*\.checkRevocation", "only ssl.enabled.protocols restricts TLS")
        is_for_java = properties.keys().isdisjoint(_ONLY_LIBRDKAFKA)
        tls = tls_context(options, java_truststore() if is_for_java else {})
    login = login_of(options) if has_sasl else None
    options.warn_of_unread(str(path), spellings)
    return ClientSettings(tls, login)


def _warn_of_likely_mistakes(path: Path, properties: Mapping[str, str]) -> None:
    if not properties:
        logger.warning(f"{path} has no properties, so neither TLS nor a login is used")
    if _PROTOCOL not in properties and any(key.startswith(("sasl.", "ssl.")) for key in properties):
        logger.warning(f"{path} has no security.protocol, so its sasl.* and ssl.* have no effect: add that line")
    for key in _CREDENTIALS:
        if _is_quoted(properties.get(key, "")):
            logger.warning(
                f"{key} in {path} is in quotes, which are sent as part of the value: remove them unless they belong "
                "to it"
            )


def _is_quoted(value: str) -> bool:
    return len(value) > 1 and value[0] == value[-1] and value[0] in "\"'"


def _read(path: Path) -> dict[str, str]:
    """Parse the properties by the rules of the program that they were written for: Kafka's tools, or kcat."""
    file = read_file(path)
    if _KEY_OF_LIBRDKAFKA.search(file.data):
        return parse_without_stray_secrets(_LITERAL_LINE.sub(_with_literal_backslashes, file.as_utf_8()))
    properties = parse_without_stray_secrets(file.as_java_reads_it())
    for key, value in properties.items():
        if key.startswith(("sasl.", "ssl.")) and _looks_like_utf_8(value):
            logger.warning(
                f"{key[:100]} in {path} seems to be in UTF-8, but is read as ISO-8859-1, as Kafka's tools read it: "
                "if that is wrong, write such letters as escapes, for example \\u00fc"
            )
    return properties


def _with_literal_backslashes(line: re.Match[str]) -> str:
    """kcat has no escapes. A line with one such as `\\u00fc` was plainly written for Java's rules, and keeps them."""
    return line[0] if _UNICODE_ESCAPE.search(line[0]) else line[0].replace("\\", "\\\\")


def _looks_like_utf_8(value: str) -> bool:
    try:
        return value.encode("latin-1").decode() != value
    except UnicodeError:
        return False
