"""The reasons of HEALTH for stored configs that a node would refuse: invalid ones of topics, and swallowed passwords.

Earlier releases and Kafka's controllers have stored such values. No reason shows a value.
"""

from collections.abc import Callable, Iterator
from itertools import islice

from yakt.controller.broker_configs import KAFKA_4_LEVEL, REASONS_MAX
from yakt.image.image import MetadataImage
from yakt.metadata.config_keys import ONLY_IN_3_9, TOPIC_KEYS
from yakt.metadata.printable import as_word
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.metadata.redaction import is_secret
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.metadata.secret_text import without_certain_secrets


def unreadable_topic_configs(image: MetadataImage, sees_topic: Callable[[str], bool]) -> Iterator[Reason]:
    """A reason for each of the first topics in which `ConfigTable.check_piece` has found an invalid value."""
    can_3_9_join = image.metadata_version < KAFKA_4_LEVEL
    found = (
        (key, topic, len(topics))
        for key, topics in sorted(image.config_table.invalid_topics.items())
        if can_3_9_join or key not in ONLY_IN_3_9
        for topic in topics
    )
    for key, topic, count in islice(found, REASONS_MAX):
        if sees_topic(topic):
            text = _explain(image, topic, key, count)
        else:
            text = f"a topic that you may not describe has an invalid {key}: ask a super user to run HEALTH"
        yield Reason(ReasonCode.TOPIC_CONFIG_UNREADABLE, text)


def _explain(image: MetadataImage, topic: str, key: str, count: int) -> str:
    why = TOPIC_KEYS[key].check(image.config(TOPIC_CONFIG, topic, key) or "")
    others = f", as in {count - 1} more topic{'s'[: count != 2]}" if count > 1 else ""
    problem = f"{key} is invalid in topic {topic}{others} ({why}), and a broker that cannot read it does not start"
    if key == "message.format.version":  # With KRaft, no valid value has any effect.
        return f"{problem}. Before you restart a broker of 3.9, type CONFIG DELETE topic/{topic} {key}"
    # The default of another config may delete records, or lower their durability.
    return (
        f"{problem}. Before you restart or upgrade a broker, choose a valid value, and type CONFIG SET topic/{topic} "
        f"{key}=VALUE"
    )


def published_secrets(image: MetadataImage) -> Iterator[Reason]:
    """A reason for each of the first harmless broker configs whose value contains a password or a private key."""
    # Configs outlive a registration, and controllers have some too. Registered brokers need not wait for `check_piece`.
    in_use = {"", *map(str, image.broker_ids())}
    names = in_use | image.config_table.broker_names
    found = (
        (name, as_word(key[:200]))
        for name in sorted(names)
        for key, value in image.configs_set(BROKER_CONFIG, name).items()
        if without_certain_secrets(value) != value and not is_secret(BROKER_CONFIG, key)
    )
    for name, key in islice(found, REASONS_MAX):
        if name in in_use:
            repair = (
                "set the new secret as a config of its own, choose a VALUE without the secret, and type CONFIG SET "
                f"broker/{name} {key}=VALUE"
            )
        else:  # CONFIG SET refuses a broker that is not registered.
            repair = f"and type CONFIG DELETE broker/{name} {key}"
        yield Reason(
            ReasonCode.SECRET_PUBLISHED,
            f"the value of {key} of broker/{name} contains a secret, which brokers do not hide. "
            f"Change that secret, {repair}",
        )
