"""Asks each broker about itself: its defaults, its log directories and its certificate.

Only CHECK and EXPLAIN need this. It is no part of `reader`, so that it gives WHATIF and `yakt roll` neither further
requests nor further doubts.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from yakt.image.effective_configs import ConfigSource, EffectiveConfig
from yakt.kafka import apis
from yakt.kafka.client import ALL_FEATURES_VERSION, KafkaRefusalError
from yakt.kafka.messages import configs, replicas
from yakt.metadata.retention import RETENTION_MS
from yakt.metadata.rows import BROKER_CONFIG
from yakt.net.address import Address
from yakt.ops.brokers import defaults
from yakt.ops.brokers.admin import log_dir_of
from yakt.ops.brokers.broker_links import BrokerLinks
from yakt.ops.brokers.check.disk_findings import full_directories
from yakt.ops.brokers.description import AUTHORIZER, BOOTSTRAP_SERVERS, VOTERS, Description, Doubt, Inspection
from yakt.ops.brokers.liveness import ask_briefly, ask_each, check_error


def answering_brokers(description: Description) -> dict[int, Address]:
    """The brokers that are neither fenced nor silent."""
    silent = {doubt.broker for doubt in description.doubts}
    return {
        broker_id: Address(broker.host, broker.port)
        for broker_id, broker in description.brokers.items()
        if not broker.is_fenced and broker_id not in silent
    }


async def inspect_brokers(links: BrokerLinks, brokers: Mapping[int, Address], named_max: int) -> Inspection:
    """All that CHECK judges. Listing replicas is expensive, so only the `named_max` fullest brokers are asked to."""
    inspector = _Inspector(links)
    found = inspector.found

    # The two requests need different permissions, so the refusal of one does not prevent the other.
    found.doubts += (await ask_each(brokers, inspector.read_settings)).values()
    found.doubts += (await ask_each(brokers, inspector.read_volumes)).values()

    fullest = {broker_id: brokers[broker_id] for broker_id in list(full_directories(found))[:named_max]}
    found.doubts += (await ask_each(fullest, inspector.read_topic_sizes)).values()
    return found


async def inspect_disks(links: BrokerLinks, description: Description, broker_id: int) -> Inspection:
    """The log directories of one broker, with the sizes of their topics. Empty if the broker is down."""
    inspector = _Inspector(links)

    async def read(_broker_id: int, address: Address) -> None:
        await inspector.read_volumes(broker_id, address)
        await inspector.read_topic_sizes(broker_id, address)

    if (address := answering_brokers(description).get(broker_id)) is not None:
        inspector.found.doubts += (await ask_each({broker_id: address}, read)).values()
    return inspector.found


class _Inspector:
    """Each method adds to `found`, and raises KafkaError if something stays unknown."""

    def __init__(self, links: BrokerLinks) -> None:
        self._links = links
        self.found = Inspection()

    async def read_settings(self, broker_id: int, address: Address) -> None:
        keys = (*defaults.KEYS, AUTHORIZER, VOTERS, BOOTSTRAP_SERVERS)
        resource = configs.DescribeConfigsResource(BROKER_CONFIG, str(broker_id), keys)
        request = configs.DescribeConfigsRequest((resource,), include_synonyms=True)
        response = await ask_briefly(self._links, address, apis.DESCRIBE_CONFIGS, request)
        self._read_certificate(broker_id, address)
        version = self._links.version_at(address, apis.API_VERSIONS)
        self.found.has_apis_of_3_9[broker_id] = version >= ALL_FEATURES_VERSION

        reported = {}
        overridden: dict[str, str] = {}
        for result in response.results:
            check_error(apis.DESCRIBE_CONFIGS, result.error_code)
            for config in result.configs:
                if config.value is not None:
                    reported[config.name] = EffectiveConfig(config.value.strip(), config.config_source)
                if config.config_source in (ConfigSource.BROKER, ConfigSource.CLUSTER):
                    in_file = (one for one in config.synonyms if one.source == ConfigSource.STATIC)
                    overridden |= {one.name: one.value for one in in_file if one.value is not None}
        if reported.keys().isdisjoint(RETENTION_MS.keys):
            raise KafkaRefusalError(f"broker {broker_id} does not report its retention: compare the brokers' files")
        self.found.configs[broker_id] = reported
        self.found.overridden[broker_id] = overridden

    def _read_certificate(self, broker_id: int, address: Address) -> None:
        """A certificate that cannot be decoded leaves a doubt of its own, so that the settings are still compared."""
        try:
            validity = self._links.certificate_at(address)
        except KafkaRefusalError as exc:
            self.found.doubts.append(Doubt(str(exc), is_lasting=True))
            return
        if validity is not None:
            self.found.certificates[broker_id] = validity

    async def read_volumes(self, broker_id: int, address: Address) -> None:
        directories = list(map(log_dir_of, await self._log_dirs(address, with_replicas=False)))
        self.found.log_dirs[broker_id] = sorted(directories, key=lambda directory: directory.path)
        online = [directory for directory in directories if not directory.is_failed]
        if not directories or any(directory.percent_full is None for directory in online):
            raise KafkaRefusalError(f"broker {broker_id} does not report the size of its volumes: run df on its host")

    async def read_topic_sizes(self, broker_id: int, address: Address) -> None:
        for directory in await self._log_dirs(address, with_replicas=True):
            sizes: Counter[str] = Counter()
            for topic in directory.topics:
                sizes[topic.name] += sum(partition.partition_size for partition in topic.partitions)
            self.found.topic_sizes[broker_id, directory.log_dir] = sizes

    async def _log_dirs(self, address: Address, *, with_replicas: bool) -> Sequence[replicas.DescribeLogDirsResult]:
        request = replicas.DescribeLogDirsRequest(None if with_replicas else ())
        response: replicas.DescribeLogDirsResponse = await self._links.ask_at(address, apis.DESCRIBE_LOG_DIRS, request)
        check_error(apis.DESCRIBE_LOG_DIRS, response.error_code)
        return response.results
