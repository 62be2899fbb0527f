"""A broker builds a `LogConfig` for each of its logs when it starts, and exits if that fails."""

import subprocess
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.kafka.lab.releases import OLDEST
from yakt.lab.dev.releases import TRIED
from yakt.metadata.config_keys import TOPIC_KEYS

pytestmark = [pytest.mark.processes, pytest.mark.slow]

PROGRAM = Path(__file__).parents[1] / "lab" / "ReadTopicConfigs.java"
FORMAT = "message.format.version"
LIMITS = (-(2**63), -(2**31), -131_072, -2, 1, 4, 9, 14, 17, 22, 2**20, 2**31 - 9, 2**31, 2**63)
NUMBERS = [str(limit + step) for limit in LIMITS for step in (-1, 0, 1)]
TEXTS = (
    "", "x", "7d", "+5", "-0", "007", "1_0", "0x10", "\u0665", "0.5", ".5", "1.", "1e-1", "0.5f", "-0.0", "NaN", "true",
    "compact", "compact,delete", "delete , compact", "delete,delete", "uncompressed", "none", "zstd", "lz4", "snappy",
    "gzip", "LogAppendTime", "*", "*,*", "*,0:1", "0:1", "0:1,0:1", "0:1, 1:2", "0:1,,1:2", "0:99999999999",
)  # fmt: skip
FORMS = ("{}", " {} ", "\t{}\n", "\x01{}", "{}\u00a0", "\u2003{}", "{}\x85", "{},", ",{}", "{},,", "{}.", '"{}"')
RELEASES = [
    *(f"0.{minor}.{patch}" for minor in range(7, 13) for patch in range(4)),
    *(f"{major}.{minor}" for major in range(5) for minor in range(12)),
]
SUFFIXES = ("", ".", "..", ".1", ".1.x", ".1-IV0", "-iv0", "-IV0.1", *(f"-IV{number}" for number in range(6)))


def samples(key):
    texts = [form.format(text) for text in (*TEXTS, key.default) for form in FORMS]
    versions = [release + suffix for release in RELEASES for suffix in SUFFIXES] if key.name == FORMAT else []
    return sorted({*NUMBERS, *texts, *map(str.upper, texts), *versions})


def unreadable(release, settings):
    lines = "".join(f"{name}={quote(value)}\n" for name, value in settings)
    command = release.command(str(PROGRAM), level="ERROR")
    verdicts = subprocess.run(command, input=lines, stdout=subprocess.PIPE, text=True, check=True).stdout.split()
    return {setting for setting, verdict in zip(settings, verdicts, strict=True) if verdict != "readable"}


@pytest.mark.parametrize("version", TRIED)
def test_brokers_can_read_every_topic_config_that_is_accepted(kafka_tools, version):
    accepted = {(key.name, value) for key in TOPIC_KEYS.values() for value in samples(key) if not key.check(value)}
    assert {name for name, _ in accepted} == TOPIC_KEYS.keys()

    refused = {("retention.ms", "7d")}
    if version == OLDEST:
        refused |= {(FORMAT, value) for value in samples(TOPIC_KEYS[FORMAT])} - accepted
    assert sorted(unreadable(kafka_tools(version).release, [*accepted, *refused]) ^ refused) == []
