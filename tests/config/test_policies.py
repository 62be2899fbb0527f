"""Policies are read strictly, and each mistake is reported with its line."""

import attrs
import pytest

from tests.support.policies import EXAMPLE, WITH_RETENTION, policies_of
from yakt.config.file import parse_config
from yakt.config.remarks import notation_warnings
from yakt.config.settings import ControllerConfig
from yakt.errors import ConfigError
from yakt.lab.dev.configs import dev_configs, format_config
from yakt.server.registration import settings_hash

START = (
    '[[controller.topic_policies]]\ntopics = ["a"]\nprotected = true\n[[controller.topic_policies]]\ntopics = ["b"]\n'
)


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("protect = true", 6, 'did you mean "protected"'),
        ('exept = ["c"]', 6, 'did you mean "except"'),
        ('except = "c"', 6, "an array of texts"),
        ('except = ["c,d"]', 6, "one name of a topic"),
        ('except = ["^c$"]', 6, "as in a shell"),
        ('except = ["b"]\nprotected = true', 4, "applies to no topic"),
        ("protected = false", 4, "has no rule"),
        ("min_replication = 0", 6, "at least 1"),
        ("topic_deletion = false", 6, "move it above"),
        ("configs = 3", 6, "a table is needed"),
        ("configs = { retention.ms = { max = 1 } }", 6, 'in quotes, as "retention.ms"'),
        ('configs = { "retension.ms" = { max = 1 } }', 6, 'did you mean "retention.ms"'),
        ('configs = { "retention.ms" = { maximum = 1 } }', 6, "expected min or max"),
        ('configs = { "retention.ms" = { max = "3m" } }', 6, "ambiguous"),
        ('configs = { "retention.ms" = { min = "2d", max = "1d" } }', 6, "is more than"),
        ('configs = { "retention.ms" = { min = -1, max = "1d" } }', 6, "means unlimited"),
        ('configs = { "retention.ms" = [] }', 6, "needs { min"),
        ('configs = { "min.insync.replicas" = { max = 0 } }', 6, "at least 1"),
        ('configs = { "cleanup.policy" = { max = 1 } }', 6, "array of the allowed values"),
        ('configs = { "leader.replication.throttled.replicas" = [""] }', 6, "cannot restrict throttles"),
        ('[controller.topic_policies.configs]\n"segment.ms" = [1]\n"cleanup.policy" = ["compct"]', 8, "one of"),
    ],
)
def test_a_mistake_is_reported_with_its_line(text, line, words):
    with pytest.raises(ConfigError, match=f"node.toml:{line}: ") as error:
        policies_of(START + text)
    assert words in str(error.value)


def test_policies_are_written_as_they_are_read(tmp_path):
    more = (
        'except = [".*"]\nconfigs = { "retention.bytes" = { min = -1 }, "min.cleanable.dirty.ratio" = { max = 0.5 } }'
    )
    controller = ControllerConfig(topic_policies=policies_of(WITH_RETENTION + START + more))
    config = attrs.evolve(dev_configs(tmp_path, nodes=1, base_port=7000)[0], controller=controller)
    assert parse_config(format_config(config), "node.toml").controller == controller


@pytest.mark.parametrize("line", ['topics = ["{}"]', 'topics = ["z"]\nexcept = ["{}"]'])
def test_only_patterns_that_look_like_regular_expressions_get_a_warning(tmp_path, line):
    def warnings_of(pattern):
        policies = policies_of(f"[[controller.topic_policies]]\nprotected = true\n{line.format(pattern)}")
        return "".join(notation_warnings(attrs.evolve(config, controller=ControllerConfig(topic_policies=policies))))

    [config] = dev_configs(tmp_path, nodes=1, base_port=7000)
    for pattern in (".*", "prod-.*", "__.*", ".*-log", "prod..*", "v[0-9].*", "prod.*orders", "a-.*-b"):
        assert f'you may mean "{pattern.replace(".*", "*")}"' in warnings_of(pattern)
    for pattern in ("*", "prod-*", "payments.*", "a.*.b", "*.*", "app.*-changelog", "v[0-9]*", "a.?"):
        assert warnings_of(pattern) == ""


def test_a_file_with_both_notations_for_policies_is_told_which_to_rewrite():
    with pytest.raises(ConfigError, match="rewrite the earlier topic_policies"):
        policies_of('[controller]\ntopic_policies = [{ topics = ["a"], protected = true }]\n' + EXAMPLE)


def test_nodes_differ_in_their_settings_only_if_their_policies_mean_something_else():
    def hash_of(text):
        return settings_hash(ControllerConfig(topic_policies=policies_of(text)))

    reworded = WITH_RETENTION.replace("30d", "720h").replace('"payments.*", "_schemas"', '"_schemas", "payments.*"')
    assert hash_of(WITH_RETENTION) == hash_of(reworded)
    assert hash_of(WITH_RETENTION) != hash_of(WITH_RETENTION.replace("30d", "31d"))


def test_a_message_may_name_a_secret_property():
    message = "Use the sasl.jaas.config of the platform team."
    assert policies_of(f'{START}protected = true\nmessage = "{message}"\n')[1].message == message
