"""Compares YAKt's tables with what the jars of a Kafka release say, and prints what YAKt lacks.

    python -m tests.kafka.lab.compare_release 4.4.0 [--commit COMMIT] [--intended]

The exit status is 1 if there is a difference that `intended_differences` does not explain. KafkaTables.java reads
Kafka's side, from release 4.3 on, and yakt_tables.py reads YAKt's. What only YAKt has is no difference, because older
brokers may need it. Behaviour that no table describes is left to the tests in tests/kafka/real/.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.kafka.lab.intended_differences import reason_for
from tests.support.releases import SOURCES, check_out
from yakt.errors import ConfigError
from yakt.lab.dev.releases import Release, find_release

Tables = Mapping[str, Any]


class Difference(NamedTuple):
    """For example `topic config segment.ms` and `refuses '1'`. The second part says what YAKt does."""

    subject: str
    what: str

    def __str__(self) -> str:
        return f"{self.subject}: {self.what}"


def kafka_tables(release: Release) -> Tables:
    """Raises CalledProcessError if KafkaTables.java does not fit the release; Java's messages go to standard error."""
    words = release.command(str(Path(__file__).with_name("KafkaTables.java")), level="ERROR")
    return json.loads(subprocess.run(words, stdout=subprocess.PIPE, check=True).stdout)


def yakt_tables(sources: Path, kafka: Tables) -> Tables:
    """The tables of these sources, with their verdicts on the config values that Kafka has judged."""
    values = {kind: {name: [*key["verdicts"]] for name, key in keys.items()} for kind, keys in kafka["configs"].items()}
    words = [sys.executable, str(Path(__file__).with_name("yakt_tables.py")), str(sources)]
    done = subprocess.run(words, input=json.dumps(values), stdout=subprocess.PIPE, text=True, check=True)
    return json.loads(done.stdout)


def differences(kafka: Tables, yakt: Tables) -> list[Difference]:
    """All differences, also the intended ones."""
    return [
        *_features(kafka, yakt),
        *_versions("record", kafka["records"], yakt["records"]),
        *_versions("API", kafka["apis"], yakt["apis"]),
        *(
            Difference(f"error {code} {name}", "missing")
            for code, name in kafka["errors"].items()
            if yakt["errors"].get(code) != name
        ),
        *(one for kind in ("topic", "group", "client-metrics") for one in _configs(kind, kafka, yakt)),
        *_broker_configs(kafka, yakt),
    ]


def _lacking(noun: str, theirs: list[int], ours: list[int]) -> Iterator[str]:
    """The numbers of Kafka's range that are below YAKt's range, and those above it."""
    for least, most in ((theirs[0], min(theirs[1], ours[0] - 1)), (max(theirs[0], ours[1] + 1), theirs[1])):
        if least <= most:
            yield f"lacks {noun} {least}" if least == most else f"lacks {noun}s {least} to {most}"


def _features(kafka: Tables, yakt: Tables) -> Iterator[Difference]:
    for name, levels in kafka["features"].items():
        lacking = _lacking("level", levels, yakt["features"][name]) if name in yakt["features"] else ["missing"]
        yield from (Difference(f"feature {name}", what) for what in lacking)
    for dependency in sorted(set(kafka["dependencies"]) - set(yakt["dependencies"])):
        yield Difference(f"dependency of features, {dependency}", "missing")
    least, most = yakt["features"]["metadata.version"][0], kafka["features"]["metadata.version"][1]
    for level in range(least + 1, most + 1):
        changes = level in kafka["record_changes"]
        if changes != (level in yakt["record_changes"]):
            yield Difference(f"metadata.version {level}", f"should {'' if changes else 'not '}be a change of records")
    if str(most) not in yakt["releases"]:
        yield Difference(f"metadata.version {most}", "lacks the name of its release")


def _versions(noun: str, kafka: Tables, yakt: Tables) -> Iterator[Difference]:
    for key, (name, *versions) in kafka.items():
        lacking = _lacking("version", versions, yakt[key][1:]) if key in yakt else ["missing"]
        yield from (Difference(f"{noun} {key} {name}", what) for what in lacking)


def _missing(key: Tables) -> str:
    return f"missing ({key['type']}, default {key['default']!r}{', internal' if key['is_internal'] else ''})"


def _rule(theirs: Tables, ours: Tables) -> Iterator[str]:
    """How the type or the range of a config differs, by the values that the two sides judge differently."""
    if ours["is_list"] != (theirs["type"] == "LIST"):
        yield f"should have the type {theirs['type']}"
    for value, is_accepted in theirs["verdicts"].items():
        if ours["verdicts"][value] != is_accepted:
            yield f"{'refuses' if is_accepted else 'accepts'} {value!r}"


def _configs(kind: str, kafka: Tables, yakt: Tables) -> Iterator[Difference]:
    for name, theirs in kafka["configs"][kind].items():
        subject, ours = f"{kind} config {name}", yakt["configs"][kind].get(name)
        if ours is None:
            yield Difference(subject, _missing(theirs))
            continue
        yield from (Difference(subject, what) for what in _rule(theirs, ours))
        if theirs["default"] not in (None, ours["default"]):
            yield Difference(subject, f"should have the default {theirs['default']!r}")
        if theirs["is_internal"] != ours["is_internal"]:
            yield Difference(subject, f"should be {'internal' if theirs['is_internal'] else 'shown'}")
        synonym = kafka["synonyms"].get(name) if kind == "topic" else None
        if synonym not in (None, yakt["synonyms"].get(name)):
            yield Difference(subject, f"should take its default from the broker config {synonym}")


def _broker_configs(kafka: Tables, yakt: Tables) -> Iterator[Difference]:
    dynamic = yakt["configs"].get("broker")
    if dynamic is None:
        yield Difference("broker configs", "has no rules for their values, so only their names are compared")
    for name, theirs in kafka["configs"]["broker"].items():
        is_dynamic = name in kafka["dynamic"]
        subject = f"{'dynamic ' if is_dynamic else ''}broker config {name}"
        if theirs["type"] == "PASSWORD" and name in yakt["harmless"]:
            yield Difference(subject, "shows its value, which is a password")
        is_named = theirs["type"] == "PASSWORD" or name in yakt["harmless"]
        if not is_named or (dynamic is not None and name not in (dynamic if is_dynamic else yakt["static"])):
            yield Difference(subject, _missing(theirs))
        elif dynamic is not None and is_dynamic:
            ours = dynamic[name]
            yield from (Difference(subject, what) for what in _rule(theirs, ours))
            if ours["is_list"] and ours["default"] != (theirs["default"] or ""):
                yield Difference(subject, f"should have the default {theirs['default']!r}")
            if ours["is_per_broker"] != (name in kafka["per_broker"]):
                yield Difference(
                    subject, f"should {'' if ours['is_per_broker'] else 'not '}be settable for all brokers"
                )


def report(found: list[Difference], *, with_intended: bool = False) -> list[str]:
    """One line for each subject, or for each subject and reason."""
    lines: dict[tuple[str, str | None], list[str]] = {}
    for one in found:
        reason = reason_for(str(one))
        if reason is None or with_intended:
            lines.setdefault((one.subject, reason), []).append(one.what)
    return [
        f"{subject}: {', '.join(whats)}{f' (intended: {reason})' if reason else ''}"
        for (subject, reason), whats in lines.items()
    ]


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("version", help="a release of Kafka, which is downloaded if need be")
    parser.add_argument("--commit", help="compare the tables of this commit instead of the working tree's")
    parser.add_argument("--intended", action="store_true", help="also print the intended differences and their reasons")
    options = parser.parse_args(arguments)
    if shutil.which("javac") is None:
        parser.error("a JDK is needed (Debian: apt-get install default-jdk-headless)")
    try:
        with tempfile.TemporaryDirectory() as directory:
            sources = check_out(options.commit, Path(directory)) if options.commit else SOURCES
            kafka = kafka_tables(find_release(options.version, print))
            found = differences(kafka, yakt_tables(sources, kafka))
    except ConfigError as exc:
        parser.error("; ".join(exc.problems))
    except pytest.skip.Exception as exc:
        parser.error(str(exc))
    except subprocess.CalledProcessError:
        parser.error("the tables could not be read; adapt KafkaTables.java or yakt_tables.py to the messages above")
    missing = len(report(found))
    for line in report(found, with_intended=options.intended):
        print(line)
    print(f"Kafka {options.version} and {options.commit or 'the working tree'}: {missing} unintended differences")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
