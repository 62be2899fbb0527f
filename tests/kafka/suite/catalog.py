"""Finds the integration tests in Kafka's jars, and selects some of them by name."""

import difflib
import re
import zipfile

from tests.kafka.suite.jvm import Jvm, JvmError
from yakt.errors import ConfigError

CONTROLLER_CLASSES = [
    "AclCommandTest",
    "AllocateProducerIdsRequestTest",
    "AlterUserScramCredentialsRequestTest",
    "BootstrapControllersIntegrationTest",
    "BrokerRegistrationRequestTest",
    "ClientQuotasRequestTest",
    "ClusterToolTest",
    "ConfigCommandIntegrationTest",
    "ControllerMutationQuotaTest",
    "CordonedLogDirsIntegrationTest",
    "DeleteTopicsRequestTest",
    "DescribeQuorumRequestTest",
    "DynamicConfigChangeTest",
    "EligibleLeaderReplicasIntegrationTest",
    "FeatureCommandTest",
    "KRaftClusterTest",
    "LeaderElectionCommandTest",
    "MetadataQuorumCommandTest",
    "PlaintextAdminIntegrationTest",
    "ReassignPartitionsCommandTest",
    "ReconfigurableQuorumIntegrationTest",
    "RemoteTopicCrudTest",
    "TopicCommandTest",
    "UncleanLeaderElectionTest",
]
"""The classes that use the controller most. They run first, and before each release."""
_STARTS_CLUSTERS = re.compile(rb"/(KafkaClusterTestKit|EmbeddedKafkaCluster)\b")
_UNLOADABLE = {"org.apache.kafka.tools.ConnectPluginPathTest"}
"""This class starts no cluster, and needs the tests of Kafka Connect."""


async def find_methods(jars, wanted=()):
    """JUnit's id of each wanted integration test method, by CLASS#METHOD. Raises ConfigError.

    A wanted name is CLASS or CLASS#METHOD, with or without the package. Without any, all methods are wanted.
    """
    classes = dict(_test_classes(jars))
    if wanted:
        classes = select(classes, [name.partition("#")[0] for name in wanted])
    methods = await _discover(jars, classes)
    if wanted:
        methods = select(methods, wanted)
    return {name: methods[name] for name in sorted(methods, key=_rank)}


def select(by_name, wanted):
    """The entries with the wanted names. Raises ConfigError if a name has none."""
    selected = {}
    for word in wanted:
        matching = {name: value for name, value in by_name.items() if word in _spellings(name)}
        if not matching:
            spellings = {spelling for name in by_name for spelling in _spellings(name)}
            similar = difflib.get_close_matches(word, spellings, n=1, cutoff=0.8)
            advice = f"did you mean {similar[0]}?" if similar else "--list prints all names"
            raise ConfigError([f"this release has no integration test {word}: {advice}"])
        selected |= matching
    return selected


def _spellings(name):
    full_names = {name, name.partition("#")[0]}
    return full_names | {full_name.rpartition(".")[2] for full_name in full_names}


def _rank(name):
    return _spellings(name).isdisjoint(CONTROLLER_CLASSES), name


async def _discover(jars, classes):
    methods = {}
    with Jvm(jars) as jvm:
        for class_name, code in classes.items():
            try:
                rows = await jvm.ask(f"list {class_name}")
            except JvmError:
                cause = jvm.output()[-2000:]
                raise ConfigError([f"JUnit cannot load {class_name}; pom.xml may lack a jar:\n{cause}"]) from None

            # A few classes start clusters although they lack the tag "integration".
            starts_clusters = _STARTS_CLUSTERS.search(code)
            methods |= {row["name"]: row["id"] for row in rows if row["is_tagged"] or starts_clusters}
    return methods


def _test_classes(jars):
    """Yield the name and the code of each class that may have tests."""
    for jar in jars.with_tests():
        with zipfile.ZipFile(jar) as archive:
            for file in archive.namelist():
                name = file.removesuffix(".class").replace("/", ".")
                if file.endswith("Test.class") and name not in _UNLOADABLE:
                    yield name, archive.read(file)
