"""The messages of brokers, compared field by field with those of kio, which generates its own from Kafka's schemas."""

import dataclasses
import importlib
import io
import random
import re
from typing import Any

import msgspec
import pytest
from kio.serial import entity_reader, entity_writer

from tests.lab.broker.samples import sample
from yakt.kafka.apis import APIS as CONTROLLER_APIS
from yakt.kafka.apis import Api
from yakt.lab.broker.apis import APIS


def compare(ours: Any, theirs: Any) -> int:
    """Check the numbers and texts that have the same name in both; how many there were."""
    if isinstance(ours, tuple):
        return sum(compare(*pair) for pair in zip(ours, theirs, strict=True))
    if isinstance(ours, msgspec.Struct):
        names = {field.name for field in dataclasses.fields(theirs)} & set(ours.__struct_fields__)
        return sum(compare(getattr(ours, name), getattr(theirs, name)) for name in names)
    assert getattr(theirs, "bytes", theirs) == ours
    return 1


@pytest.mark.slow_variants(quick=4)
@pytest.mark.parametrize(
    "api", [api for api in APIS.values() if CONTROLLER_APIS.get(api.key) is not api], ids=lambda api: api.name
)
def test_kio_reads_and_writes_the_same(api: Api) -> None:
    folder, compared = re.sub("(?<=[a-z])(?=[A-Z])", "_", api.name).lower(), 0
    for version in range(api.min_version, api.max_version + 1):
        for way, schema, codec in (
            ("request", api.request, api.request_codec),
            ("response", api.response, api.response_codec),
        ):
            try:
                module = importlib.import_module(f"kio.schema.{folder}.v{version}.{way}")
            except ModuleNotFoundError:
                continue  # a version that is newer than kio
            theirs = getattr(module, api.name + way.capitalize())
            value = sample(schema, version, random.Random(version), range(1, 100), "abcdefgh")
            data = codec(version).encode(value)
            found, end = entity_reader(theirs)(memoryview(data), 0)
            entity_writer(theirs)(written := io.BytesIO(), found)
            assert (end, written.getvalue()) == (len(data), data)
            compared += compare(value, found)
    assert compared
