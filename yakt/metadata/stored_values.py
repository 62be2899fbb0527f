"""The form in which the value of a config is stored."""

from yakt.metadata.broker_configs import find_key
from yakt.metadata.config_keys import JAVA_BLANKS, KNOWN_KEYS, any_text, boolean, parse_double


def stored_value(kind: str, name: str, value: str) -> str:
    """A number or a boolean without the spaces around it, and any other value as it is. `kind` is the resource's.

    Kafka trims a value when it validates it, but not everywhere that it reads it. With min.insync.replicas="1 ", its
    controller fails to fence a broker. Free text, such as a password or a plug-in's config, is never changed.
    """
    trimmed = value.strip(JAVA_BLANKS)
    if trimmed == value:
        return value

    key = find_key(name)[0] if kind == "broker" else KNOWN_KEYS[kind].get(name)
    if key is None or key.check is any_text:
        return value
    return trimmed if key.check is boolean or parse_double(trimmed) is not None else value
