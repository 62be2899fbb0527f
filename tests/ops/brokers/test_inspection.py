"""What CHECK learns from each broker does not depend on whether its other questions were answered."""

import pytest
from msgspec.structs import replace

from tests.ops.brokers.descriptions import described
from yakt.kafka import apis
from yakt.kafka.client import KafkaRefusalError
from yakt.kafka.messages import configs, replicas
from yakt.metadata.certificates import Validity
from yakt.net.address import Address
from yakt.ops.brokers.check.inspection import answering_brokers, inspect_brokers
from yakt.ops.brokers.description import Doubt

BROKERS = {11: Address("b1", 9092)}
CLUSTER_AUTHORIZATION_FAILED = 31


class Links:
    api_versions_version = 4

    def __init__(self, certificate=None, error_code=0, key="log.retention.ms", total_bytes=100):
        self._certificate = certificate
        self._error_code = error_code
        self._key = key
        self._total_bytes = total_bytes

    async def ask_at(self, address, api, request):
        if api is apis.DESCRIBE_CONFIGS:
            retention = configs.DescribedConfig(name=self._key, value="-1")
            result = configs.DescribeConfigsResult(self._error_code, configs=(retention,))
            return configs.DescribeConfigsResponse(results=(result,))
        directory = replicas.DescribeLogDirsResult(log_dir="/data", total_bytes=self._total_bytes, usable_bytes=90)
        return replicas.DescribeLogDirsResponse(results=(directory,))

    def version_at(self, address, api):
        return self.api_versions_version

    def certificate_at(self, address):
        if isinstance(self._certificate, Exception):
            raise self._certificate
        return self._certificate


async def test_the_settings_of_a_broker_with_an_undecodable_certificate_are_still_compared():
    found = await inspect_brokers(Links(KafkaRefusalError("cannot decode")), BROKERS, 3)
    assert found.configs[11]["log.retention.ms"].value == "-1"
    assert [doubt.text for doubt in found.doubts] == ["cannot decode"]


async def test_the_certificate_is_checked_without_the_permission_to_read_settings():
    found = await inspect_brokers(Links(Validity(0, 1), CLUSTER_AUTHORIZATION_FAILED), BROKERS, 3)
    assert found.certificates == {11: Validity(0, 1)}
    assert [doubt.is_denial for doubt in found.doubts] == [True]


@pytest.mark.parametrize(
    ("links", "unknown"),
    [(Links(key="message.max.bytes"), "its retention"), (Links(total_bytes=-1), "the size of its volumes")],
)
async def test_what_a_broker_leaves_out_of_its_response_is_a_doubt(links, unknown):
    [doubt] = (await inspect_brokers(links, BROKERS, 3)).doubts
    assert f"broker 11 does not report {unknown}" in doubt.text


@pytest.mark.parametrize(("version", "is_new"), [(3, False), (4, True)])
async def test_the_release_is_known_without_the_permission_to_read_settings(version, is_new):
    links = Links(error_code=CLUSTER_AUTHORIZATION_FAILED)
    links.api_versions_version = version
    assert (await inspect_brokers(links, BROKERS, 3)).has_apis_of_3_9 == {11: is_new}


def test_a_broker_that_is_fenced_or_silent_is_not_waited_for_again():
    cluster = described([[11, 12, 13]], count=3, fenced=[13])
    cluster = replace(cluster, doubts=[Doubt("no answer", broker=12)])
    assert list(answering_brokers(cluster)) == [11]
