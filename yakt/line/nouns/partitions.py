"""PARTITION …: add, create, delete, reassign and list partitions, elect leaders, and change the ISR."""

from yakt.line.arguments import INT32_MAX, Boolean, BrokerIds, Integer
from yakt.line.common_options import FULL
from yakt.line.nouns.common_arguments import ID, NAME, PARTITION
from yakt.line.nouns.what_if import MIN_ISR
from yakt.line.registry import Argument, CommandSpec, Example, Option
from yakt.metadata.commands import (
    AddPartitions,
    AlterIsr,
    CancelReassignment,
    CreatePartition,
    DeletePartition,
    ElectLeader,
    ElectPreferredLeaders,
    ReassignPartition,
)
from yakt.metadata.limits import ELECTIONS_MAX
from yakt.metadata.queries import ListPartitions

_TOPIC = Argument(name="topic", type=NAME, text="the name of the topic")

PARTITIONS = (
    CommandSpec(
        name="PARTITION ADD",
        kind="write",
        text="Add partitions to a topic.",
        command=AddPartitions,
        arguments=(_TOPIC,),
        options=(Option(key="count", type=Integer(0, INT32_MAX), text="the new total", required=True),),
        reply=("offset",),
        examples=(Example(line="PARTITION ADD orders count=12", text="12 partitions in total"),),
    ),
    CommandSpec(
        name="PARTITION CREATE",
        kind="write",
        text="Create one partition by hand: the next one, or one that was deleted.",
        command=CreatePartition,
        arguments=(_TOPIC,),
        options=(
            Option(key="partition", type=Integer(0, INT32_MAX), text="its number (default: the next)"),
            Option(
                key="replicas",
                type=BrokerIds(),
                text="the brokers of its replicas, the preferred leader first (default: placed by the controller)",
            ),
            Option(key="isr", type=BrokerIds(), text="the replicas that are in sync (default: all on active brokers)"),
            Option(key="leader", type=ID, text="the leader (default: the first replica in sync)"),
        ),
        reply=("offset", "partition"),
        examples=(Example(line="PARTITION CREATE orders replicas=[1,2]", text="the next one, on the brokers 1 and 2"),),
    ),
    CommandSpec(
        name="PARTITION DELETE",
        kind="write",
        text="Remove all replicas of a partition. No list shows it until it is created again.",
        command=DeletePartition,
        arguments=(PARTITION,),
        reply=("offset",),
        notes=(
            "Kafka has no record that removes a single partition, so its tools show it without replicas.",
            "Kafka's clients still send records to it, which time out. SUMMARY counts it in deleted_partitions=.",
        ),
    ),
    CommandSpec(
        name="PARTITION REASSIGN",
        kind="write",
        text="Move a partition to other brokers. New replicas are added before old ones are removed.",
        command=ReassignPartition,
        arguments=(PARTITION,),
        options=(
            Option(
                key="replicas",
                type=BrokerIds(),
                text="all brokers that it shall have, the preferred leader first",
                required=True,
            ),
        ),
        reply=("offset", "adding", "removing", "done"),
        notes=(
            "The reassignment is complete when the new replicas are in sync.",
            "Another PARTITION REASSIGN replaces one that is not complete.",
        ),
        examples=(Example(line="PARTITION REASSIGN orders:0 replicas=[2,3]", text="to the brokers 2 and 3"),),
    ),
    CommandSpec(
        name="PARTITION CANCEL",
        kind="write",
        text="Cancel a reassignment that is not complete.",
        command=CancelReassignment,
        arguments=(PARTITION,),
        reply=("offset", "adding", "removing", "done"),
    ),
    CommandSpec(
        name="PARTITION LEADER",
        kind="write",
        text="Elect the leader of a partition: the preferred one, or the one you name.",
        command=ElectLeader,
        arguments=(PARTITION,),
        options=(
            Option(key="to", type=ID, text="the replica that shall lead (default: the first replica)"),
            Option(
                key="unclean",
                type=Boolean(),
                text="true: allow a leader that is not in sync; records that it has not copied are lost",
            ),
        ),
        reply=("offset", "leader"),
        notes=(
            "With unclean=true and without to=, any replica on an active broker is elected if there is no leader.",
            "PARTITION ELECT elects the preferred leaders of many partitions.",
        ),
        examples=(
            Example(line="PARTITION LEADER orders:0", text="the preferred leader"),
            Example(line="PARTITION LEADER orders:0 to=2 unclean=true", text="broker 2, even if it is not in sync"),
        ),
    ),
    CommandSpec(
        name="PARTITION ELECT",
        kind="write",
        text="Elect the preferred leaders of all partitions, or of those of a topic or a broker.",
        command=ElectPreferredLeaders,
        options=(
            Option(key="topic", type=NAME, text="only partitions of this topic"),
            Option(key="broker", type=ID, text="only partitions whose preferred leader is this broker"),
            Option(
                key="max",
                type=Integer(1, ELECTIONS_MAX),
                text=f"hold at most so many elections (default: {ELECTIONS_MAX})",
                fields=("max_elections",),
            ),
        ),
        reply=("offset", "elected", "skipped", "remaining"),
        notes=(
            "The preferred leader is the first replica. It is elected only if it is alive and in sync.",
            "skipped= counts the partitions where it is not, and unavailable= names up to 20 of these brokers.",
            "remaining= counts those that were left because of max=. Repeat the command until it is 0.",
            "check=true gives the same counts, and shows the first 100 records.",
        ),
        examples=(
            Example(line="PARTITION ELECT", text="in all partitions"),
            Example(line="PARTITION ELECT topic=orders", text="in one topic"),
            Example(line="PARTITION ELECT broker=1", text="after broker 1 was restarted, and is in sync again"),
        ),
    ),
    CommandSpec(
        name="PARTITION ISR",
        kind="write",
        text="Set the in-sync replicas of a partition, as its leader does.",
        command=AlterIsr,
        arguments=(PARTITION,),
        options=(
            Option(key="broker", type=ID, text="the id of the leader", required=True),
            Option(key="epoch", type=Integer(-1), text="the broker epoch of the leader", required=True),
            Option(
                key="leader-epoch",
                type=Integer(0, INT32_MAX),
                text="the leader epoch of the partition",
                required=True,
            ),
            Option(
                key="partition-epoch",
                type=Integer(0, INT32_MAX),
                text="the partition epoch; refused if it has changed (default: not checked)",
            ),
            Option(key="isr", type=BrokerIds(), text="all replicas in sync, with the leader", required=True),
        ),
        reply=("offset", "partition_epoch"),
        notes=("If this completes a reassignment and another replica leads now, the OK has leader= too.",),
        examples=(
            Example(
                line="PARTITION ISR orders:0 broker=1 epoch=5 leader-epoch=0 isr=[1,2]",
                text="the replicas on the brokers 1 and 2 are in sync",
            ),
        ),
    ),
    CommandSpec(
        name="PARTITION LIST",
        kind="read",
        text="List the partitions of all topics, or of one.",
        command=ListPartitions,
        options=(
            Option(key="topic", type=NAME, text="only partitions of this topic"),
            Option(key="broker", type=ID, text="only partitions with a replica on this broker"),
            Option(key="leader", type=ID, text="only partitions that this broker leads"),
            Option(key="leaderless", type=Boolean(), text="true: only partitions without a leader"),
            Option(
                key="under-replicated",
                type=Boolean(),
                text="true: only partitions with fewer replicas in sync than they have, without those being added",
            ),
            Option(
                key="below-min-isr",
                type=Boolean(),
                text="true: only partitions with too few replicas in sync for writes with acks=all",
            ),
            Option(key="reassigning", type=Boolean(), text="true: only partitions that are being reassigned"),
            MIN_ISR,
            FULL,
        ),
        paged=True,
        rows=("partition",),
        reply=("count", "offset"),
    ),
)
