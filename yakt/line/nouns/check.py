"""CHECK: the risks in a cluster's configuration."""

from yakt.line.arguments import REPLICAS_MAX, Integer, Names
from yakt.line.registry import CommandSpec, Example, Option
from yakt.metadata.findings import CODES, EXAMPLES_MAX
from yakt.metadata.limits import WHAT_IF_MS
from yakt.metadata.queries import CheckCluster

CHECK = (
    CommandSpec(
        name="CHECK",
        kind="node",
        text="List the risks in the features, topics, quorum and access, and how to end each. Changes nothing.",
        command=CheckCluster,
        options=(
            Option(
                key="ignore",
                type=Names(tuple(code.value for code in CODES), form="code,…"),
                text="the codes of findings that you accept",
            ),
            Option(
                key="min-isr",
                type=Integer(1, REPLICAS_MAX),
                text="the min.insync.replicas in the brokers' server.properties, used if the metadata log has no value",
            ),
            Option(
                key="examples",
                type=Integer(1, EXAMPLES_MAX),
                text="how many topics each finding and its commands name (default: 3)",
            ),
        ),
        works_ms=WHAT_IF_MS,
        rows=("finding",),
        reply=("safe", "risks", "unchecked", "ignored", "scope", "offset"),
        notes=(
            "The worst finding comes first. Its severity is risk, unchecked or note.",
            "Any risk or unchecked part that is not ignored gives safe=false, and exit status 5.",
            "With --bootstrap-server and --command-config, the command line checks the features, topics and brokers "
            "of any Kafka cluster.",
        ),
        examples=(Example(line="CHECK ignore=few_voters,no_metrics", text="accept two risks of a small cluster"),),
    ),
)
