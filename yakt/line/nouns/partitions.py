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
        options=(
            Option(key="count", type=Integer(0, INT32_MAX), text="the new total number of partitions", required=True),
        ),
        reply=("offset",),
        examples=(Example(line="PARTITION ADD orders count=12", text="12 partitions in total"),),
    ),
    CommandSpec(
        name="PARTITION CREATE",
        kind="write",
        text="Create a single partition: the topic's next one, or one that was deleted.",
        command=CreatePartition,
        arguments=(_TOPIC,),
        options=(
            Option(
                key="partition", type=Integer(0, INT32_MAX), text="the partition number (default: the next unused one)"
            ),
            Option(
                key="replicas",
                type=BrokerIds(),
                text="the replica assignment, with the preferred leader first (default: placed by the controller)",
            ),
            Option(key="isr", type=BrokerIds(), text="the in-sync replicas (default: all replicas on active brokers)"),
            Option(key="leader", type=ID, text="the leader (default: the first in-sync replica)"),
        ),
        reply=("offset", "partition"),
        examples=(
            Example(line="PARTITION CREATE orders replicas=[1,2]", text="add the next partition, on brokers 1 and 2"),
        ),
    ),
    CommandSpec(
        name="PARTITION DELETE",
        kind="write",
        text="Remove all replicas of a partition. The partition is hidden from lists until it is created again.",
        command=DeletePartition,
        arguments=(PARTITION,),
        reply=("offset",),
        notes=(
            "Kafka has no record that removes a single partition, so its tools show it without replicas.",
            "Brokers may delete the partition's records, or keep them. Do not use this command to erase data.",
            "Kafka clients still send records to a deleted partition, and these requests time out. SUMMARY "
            "counts such partitions in deleted_partitions=.",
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
                text="the complete new replica list, with the preferred leader first",
                required=True,
            ),
        ),
        reply=("offset", "adding", "removing", "done"),
        notes=(
            "The reassignment is complete when the new replicas are in sync, and removing the old ones is safe.",
            "Another PARTITION REASSIGN replaces a reassignment that is still in progress.",
        ),
        examples=(
            Example(line="PARTITION REASSIGN orders:0 replicas=[2,3]", text="move the partition to brokers 2 and 3"),
        ),
    ),
    CommandSpec(
        name="PARTITION CANCEL",
        kind="write",
        text="Cancel a reassignment that is in progress.",
        command=CancelReassignment,
        arguments=(PARTITION,),
        reply=("offset", "adding", "removing", "done"),
    ),
    CommandSpec(
        name="PARTITION LEADER",
        kind="write",
        text="Elect the leader of a partition: the preferred replica, or one that you name.",
        command=ElectLeader,
        arguments=(PARTITION,),
        options=(
            Option(key="to", type=ID, text="the replica to elect (default: the preferred replica, which is the first)"),
            Option(
                key="unclean",
                type=Boolean(),
                text=(
                    "true: allow an unclean election of an out-of-sync replica; records that it has not copied are lost"
                ),
            ),
        ),
        reply=("offset", "leader"),
        notes=(
            "With unclean=true and without to=, any replica on an active broker is elected if the partition "
            "is offline.",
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
        text="Run a preferred leader election for all partitions, or for those of one topic or broker.",
        command=ElectPreferredLeaders,
        options=(
            Option(key="topic", type=NAME, text="only partitions of this topic"),
            Option(key="broker", type=ID, text="only partitions whose preferred leader is this broker"),
            Option(
                key="max",
                type=Integer(1, ELECTIONS_MAX),
                text=f"the maximum number of elections (default: {ELECTIONS_MAX})",
                fields=("max_elections",),
            ),
        ),
        reply=("offset", "elected", "skipped", "remaining"),
        notes=(
            "The preferred leader is the first replica. It is elected only if it is alive and in sync.",
            "skipped= counts the partitions whose preferred leader could not be elected, and unavailable= "
            "names up to 20 of those brokers.",
            "remaining= counts the partitions left over because of max=. Repeat the command until it is 0.",
            "check=true is a dry run: it gives the same counts, and shows the first 100 records.",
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
        text="Set the in-sync replicas (ISR) of a partition, as its leader does with AlterPartition.",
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
                text="the expected partition epoch; the command is refused if it differs (default: not checked)",
            ),
            Option(key="isr", type=BrokerIds(), text="the complete new ISR, including the leader", required=True),
        ),
        reply=("offset", "partition_epoch"),
        notes=("If this completes a reassignment and the leader changes, the OK line also has leader=.",),
        examples=(
            Example(
                line="PARTITION ISR orders:0 broker=1 epoch=5 leader-epoch=0 isr=[1,2]",
                text="the replicas on brokers 1 and 2 are in sync",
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
            Option(key="leaderless", type=Boolean(), text="true: only offline partitions, which have no leader"),
            Option(
                key="under-replicated",
                type=Boolean(),
                text="true: only under-replicated partitions; replicas that a reassignment is adding are not counted",
            ),
            Option(
                key="below-min-isr",
                type=Boolean(),
                text="true: only partitions under min ISR, which refuse writes with acks=all",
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
