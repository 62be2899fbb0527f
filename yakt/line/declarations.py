"""All commands of this release. The parser, HELP, completion and the clients know no other list."""

from yakt.line.arguments import Boolean, Choice, ExplainSubject, HistorySubject, Integer, OffsetOrTime, Text
from yakt.line.common_options import LIMIT
from yakt.line.connection_commands import Auth, Hello, Help, Ping, Quit, Unwatch, Watch, ZooKeeperWord
from yakt.line.nouns.acls import ACLS
from yakt.line.nouns.brokers import BROKERS
from yakt.line.nouns.check import CHECK
from yakt.line.nouns.common_arguments import ID
from yakt.line.nouns.configs import CONFIGS
from yakt.line.nouns.features import FEATURES
from yakt.line.nouns.partitions import PARTITIONS
from yakt.line.nouns.producers import PRODUCERS
from yakt.line.nouns.quorum import QUORUM
from yakt.line.nouns.quotas import QUOTAS
from yakt.line.nouns.scram import SCRAM
from yakt.line.nouns.tokens import TOKENS
from yakt.line.nouns.topics import TOPICS
from yakt.line.nouns.what_if import MIN_ISR, WHAT_IF
from yakt.line.registry import Argument, CommandSpec, Example, Option, Registry
from yakt.metadata.queries import (
    Blame,
    Compare,
    CreateSnapshot,
    Explain,
    FetchChanges,
    ListSnapshots,
    ReadHistory,
    ReadLog,
    ReadSnapshot,
    ShowHealth,
    ShowStatus,
    ShowSummary,
    ShowTimeline,
    VerifySnapshot,
)

_OFFSET = Integer(form="offset")
_MOMENT = OffsetOrTime()
_SINCE = Option(
    key="since", type=_MOMENT, text="the next= value of the previous reply, or a time (default: return everything)"
)
_WAIT = Option(
    key="wait",
    type=Integer(0, 3_600_000, form="ms"),
    text="if nothing has changed, how long to wait for a change, in ms",
    fields=("wait_ms",),
    waits=True,
)

_CONNECTION = (
    CommandSpec(
        name="HELLO",
        kind="connection",
        text="Identify the client to the server, and choose the reply format.",
        command=Hello,
        arguments=(
            Argument(
                name="version", type=Integer(1, 1), text="the version of the protocol: 1", fields=(), required=False
            ),
        ),
        options=(
            Option(
                key="client", type=Text(128), text="the client's name, which is stored with the records that you write"
            ),
            Option(key="format", type=Choice(("kv", "json")), text="json: every reply line is a JSON object"),
        ),
        reply=("version", "node", "cluster", "server", "leader", "epoch", "format", "max_line"),
        notes=(
            "The reply adds lineage=, which changes when a restore, a recovery or a new cluster starts another log.",
        ),
        examples=(Example(line="HELLO 1 client=deploy format=json", text="replies are JSON objects"),),
    ),
    CommandSpec(
        name="AUTH",
        kind="connection",
        text="Log in as a user. The user determines your permissions and is recorded in the history of your changes.",
        command=Auth,
        arguments=(Argument(name="user", type=Text(32767, low=1), text="the name of the user"),),
        options=(
            Option(
                key="password",
                type=Text(1024, low=1),
                text="the user's password, as set with SCRAM SET",
                required=True,
                secret=True,
            ),
        ),
        reply=("principal",),
        notes=(
            "Each failed attempt is answered more slowly than the last. A later AUTH switches the "
            "connection to another user.",
            "`yakt --user USER` and `yakt-shell --user USER` do this for you, and ask for the password.",
        ),
        examples=(Example(line="AUTH alice password=secret", text="log in as User:alice"),),
    ),
    CommandSpec(name="PING", kind="connection", text="Check that the server answers.", command=Ping),
    CommandSpec(
        name="HELP",
        kind="connection",
        text="List all commands, or explain one of them. ? is short for HELP.",
        command=Help,
        arguments=(
            Argument(
                name="command",
                type=Text(1024),
                text="a command, or its first word (default: all)",
                fields=("topic",),
                required=False,
                repeated=True,
            ),
        ),
        examples=(Example(line="HELP TOPIC CREATE", text="explain one command"),),
    ),
    CommandSpec(name="QUIT", kind="connection", text="Close the connection after the last reply.", command=Quit),
    *(
        CommandSpec(name=word.upper(), kind="connection", text=text, command=ZooKeeperWord, defaults={"word": word})
        for word, text in (
            ("ruok", "ZooKeeper's health check: answer imok if this node can commit writes, and close."),
            ("srvr", "Describe this node in ZooKeeper's format (Mode: leader), and close."),
            ("stat", "Like srvr, but in ZooKeeper's format with a client list; the list is always empty."),
            ("isro", "Answer rw if this node can commit writes, otherwise ro, and close."),
            ("mntr", "Show the statistics of this node in ZooKeeper's format (zk_server_state leader), and close."),
        )
    ),
)

_NODE = (
    CommandSpec(
        name="STATUS",
        kind="node",
        text="Show this node's own view of its state, without contacting other nodes.",
        command=ShowStatus,
        reply=(
            "node",
            "role",
            "leader",
            "epoch",
            "log_end",
            "high_watermark",
            "applied",
            "cluster",
            "uptime_ms",
        ),
    ),
    CommandSpec(
        name="HEALTH",
        kind="node",
        text=(
            "Check whether a write sent to this node now would commit, by contacting the active controller and "
            "a majority."
        ),
        command=ShowHealth,
        notes=("If there are reasons=, codes= has a stable code for each; docs/troubleshooting.md explains them.",),
        options=(
            Option(
                key="voter",
                type=Boolean(),
                text="true: report ready only if this node is also a voter and has caught up",
            ),
        ),
        reply=("ready", "reasons", "tolerates"),
    ),
    CommandSpec(
        name="EXPLAIN",
        kind="node",
        text="Explain the state of a partition or broker, or whether a write would commit, and what to do next.",
        command=Explain,
        arguments=(
            Argument(
                name="subject",
                type=ExplainSubject(),
                text="a partition (orders:0), a broker (broker/1) or the word write",
            ),
        ),
        options=(Option(key="at", type=_MOMENT, text="explain the state below this offset, or just before this time"),),
        rows=("text",),
        reply=("offset",),
        notes=(
            "EXPLAIN works without an active controller. For a broker, it also shows why its last "
            "registration was refused.",
            "For an offline partition, EXPLAIN suggests an unclean leader election only for the live "
            "replica that was most recently in sync. If the log no longer shows which replica that is, it "
            "suggests none.",
        ),
        examples=(
            Example(line="EXPLAIN orders:0", text="why the partition is offline, and how to bring it back"),
            Example(line="EXPLAIN broker/3", text="why the broker is fenced, and since when"),
            Example(line="EXPLAIN write", text="whether a write sent here would commit now"),
        ),
    ),
    *QUORUM,
    CommandSpec(
        name="LOG",
        kind="node",
        text="List committed metadata records, with Kafka's record and field names.",
        command=ReadLog,
        options=(
            Option(key="from", type=_OFFSET, text="the offset of the first record", fields=("start",), required=True),
            LIMIT,
        ),
        rows=("record",),
        reply=("count", "next", "offset"),
        examples=(Example(line="LOG from=0 limit=10", text="the first ten records"),),
    ),
    CommandSpec(
        name="SNAPSHOT CREATE",
        kind="node",
        text="Take a snapshot of the metadata on this node.",
        command=CreateSnapshot,
        options=(
            Option(key="wait", type=Boolean(), text="true: reply when the snapshot is on disk"),
            Option(
                key="read",
                type=Choice(("fresh", "local")),
                text="local: snapshot what this node has applied, without contacting the active controller",
            ),
            Option(
                key="partial",
                type=Boolean(),
                text="true: with yakt open, create the snapshot even if records are missing from the files",
            ),
        ),
        reply=("id", "offset", "bytes", "records", "voters"),
        notes=("On any node, the snapshot includes every write that was acknowledged before the request.",),
    ),
    CommandSpec(
        name="SNAPSHOT LIST",
        kind="node",
        text="List the snapshots on this node.",
        command=ListSnapshots,
        rows=("snapshot",),
        reply=("count",),
    ),
    CommandSpec(
        name="SNAPSHOT VERIFY",
        kind="node",
        text="Verify a whole snapshot, and compare it with the log if the log still goes back far enough.",
        command=VerifySnapshot,
        arguments=(Argument(name="id", type=Text(1024, low=1), text="the id that SNAPSHOT LIST shows"),),
        reply=("id", "offset", "bytes", "records"),
    ),
    CommandSpec(
        name="SNAPSHOT READ",
        kind="node",
        text="Download a part of a snapshot file, in Base64.",
        command=ReadSnapshot,
        arguments=(Argument(name="id", type=Text(1024, low=1), text="the id that SNAPSHOT CREATE has returned"),),
        options=(
            Option(key="from", type=_OFFSET, text="the position of the first byte (default: 0)", fields=("start",)),
        ),
        rows=("part",),
        reply=("id", "bytes"),
        notes=(
            "Pass next= as from= to get the next part. The reply with the last part has no next=.",
            "`yakt snapshot save FILE` does all of this, and checks the file.",
        ),
    ),
)

_CHANGE_ROWS = (
    "broker",
    "topic",
    "partition",
    "config",
    "feature",
    "producer",
    "quota",
    "scram",
    "acl",
    "token",
)
_SUBJECT = Argument(
    name="entity",
    type=HistorySubject(),
    text="topic/NAME, broker/ID, a partition (orders:0), user/NAME, another entity, or cluster",
    fields=("subject",),
)
_TOPIC_IDS = Option(key="full", type=Boolean(), text="true: include the topic_id= of each partition")
_SAY = Option(key="say", type=Boolean(), text="true: add a sentence to each row that describes the change")
_CHANGES = (
    CommandSpec(
        name="SUMMARY",
        kind="read",
        text="Count brokers, topics and partitions, including offline and under-replicated partitions.",
        command=ShowSummary,
        options=(MIN_ISR,),
        reply=(
            "brokers",
            "fenced",
            "shutting_down",
            "topics",
            "partitions",
            "leaderless",
            "under_replicated",
            "reassigning",
            "offset",
            "time",
            "below_min_isr",
            "deleted_partitions",
            "not_preferred",
        ),
        notes=(
            "time= is when the newest record was written, in ms; null if there is none.",
            "not_preferred= counts the partitions that are not led by their preferred replica: see PARTITION ELECT.",
        ),
        examples=(Example(line="SUMMARY read=local", text="answer immediately from this node's own state"),),
    ),
    CommandSpec(
        name="FETCH",
        kind="read",
        text="List the current state of each entity that has changed since an offset.",
        command=FetchChanges,
        defaults={"since": None},
        options=(
            _SINCE,
            LIMIT,
            _WAIT,
            _TOPIC_IDS,
            Option(key="broker", type=ID, text="also count the request as a heartbeat from this broker"),
            Option(
                key="epoch",
                type=Integer(-1),
                text="the broker epoch (default: the epoch of the broker's current registration)",
            ),
        ),
        rows=_CHANGE_ROWS,
        reply=("next", "high_watermark"),
        notes=(
            "If the log no longer goes back to since=, the reply has the whole state, and ends with `OK "
            "snapshot=true reason= next=`: discard your previous state.",
        ),
        examples=(Example(line="FETCH since=0 wait=5000", text="wait up to 5 seconds for a change"),),
    ),
    CommandSpec(
        name="VIEW",
        kind="read",
        text="Like FETCH, but only for what clients need: brokers, topics and partitions.",
        command=FetchChanges,
        defaults={"since": None, "view": True},
        options=(
            _SINCE,
            LIMIT,
            _WAIT,
            _TOPIC_IDS,
        ),
        rows=("broker", "topic", "partition"),
        reply=("next", "high_watermark"),
    ),
    CommandSpec(
        name="HISTORY",
        kind="read",
        text="Show the audit trail of one entity, oldest change first: what changed, when, by whom and why.",
        command=ReadHistory,
        arguments=(_SUBJECT,),
        options=(_SAY, Option(key="newest", type=Boolean(), text="true: list the newest change first")),
        paged=True,
        rows=_CHANGE_ROWS,
        reply=("count", "offset", "since", "note"),
        notes=(
            "A topic's history includes its partitions and configs. A broker's history includes its configs.",
            "A user's history covers quotas, credentials, ACLs and tokens. That of a client-id or an ip covers quotas.",
            "Deleted entities have a history too.",
            "The cluster's history includes all changes, and always lists the newest first.",
            "since= in the OK line is the oldest offset that is still in the log.",
            "If earlier changes were deleted from the log, note= says from which time on the changes are known.",
        ),
        examples=(
            Example(line="HISTORY topic/orders say=true", text="with a sentence for each change"),
            Example(line="HISTORY orders:0", text="one partition, for example to see its leader changes"),
            Example(line="HISTORY user/alice", text="all changes to a user's ACLs, quotas and credentials"),
            Example(line="HISTORY cluster say=true limit=20", text="the last 20 changes in the cluster"),
        ),
    ),
    CommandSpec(
        name="BLAME",
        kind="read",
        text="Show the last change of one entity: when, by whom and why.",
        command=Blame,
        arguments=(_SUBJECT,),
        options=(_SAY,),
        rows=_CHANGE_ROWS,
        reply=("count", "offset"),
        examples=(Example(line="BLAME topic/orders", text="the latest change to the topic"),),
    ),
    CommandSpec(
        name="DIFF",
        kind="read",
        text="List the entities that differ between two states, as they are in the later state.",
        command=Compare,
        arguments=(
            Argument(
                name="from",
                type=_MOMENT,
                text="the earlier state: everything below this offset, or before this time",
                fields=("start",),
            ),
            Argument(name="to", type=_MOMENT, text="the later state", fields=("end",)),
        ),
        paged=True,
        rows=_CHANGE_ROWS,
        reply=("count", "offset"),
        examples=(
            Example(line="DIFF 100 200", text="what the records from 100 to 199 have changed"),
            Example(line="DIFF 2026-03-01T14:05:00Z 2026-03-01T15:00:00Z", text="what changed between two times"),
        ),
    ),
    CommandSpec(
        name="TIMELINE",
        kind="read",
        text="Count the changes in equal time intervals, to find out when something happened.",
        command=ShowTimeline,
        options=(
            Option(
                key="since",
                type=_MOMENT,
                text="the start of the first interval (default: the start of the retained log)",
            ),
            Option(key="parts", type=Integer(1, 1000), text="the number of intervals (default: 24)"),
        ),
        rows=("span",),
        reply=("count", "offset", "since", "time", "after_first", "before_last", "note"),
        notes=(
            "Each interval ends at its time=; pass its offset= as at= to read the state at that moment. "
            "changes= counts all its changes, and brokers= those to brokers.",
            "The first interval starts at the time= of the OK line. The last one ends at at=, or at the end "
            "of the log.",
            "after_first= is the offset just after the first write of all intervals, and before_last= is the "
            "offset just before the last write.",
        ),
        examples=(Example(line="TIMELINE parts=10", text="the whole log in ten intervals"),),
    ),
    CommandSpec(
        name="WATCH",
        kind="connection",
        text="Stream an event for each change, in log order.",
        command=Watch,
        options=(
            Option(key="since", type=_MOMENT, text="start at this offset or time (default: now)"),
            Option(key="kind", type=Choice(_CHANGE_ROWS), text="only entities of this kind"),
            Option(key="match", type=Text(1024), text="only entities whose name matches this pattern"),
            Option(key="say", type=Boolean(), text="true: add a sentence to each event that describes the change"),
        ),
        reply=("watching", "since"),
        notes=(
            "A connection can have at most 8 watches.",
            "An event has more=true if further events with its offset follow, as after the deletion of a topic.",
            "A watch ends with `* lost since=` if the log no longer has its next change, if the node is cut off from "
            "the quorum, or if its user's password changes.",
        ),
        examples=(Example(line="@w WATCH say=true", text="the optional tag @w starts each event: @w * partition …"),),
    ),
    CommandSpec(
        name="UNWATCH",
        kind="connection",
        text="Stop one or all of this connection's watches.",
        command=Unwatch,
        arguments=(
            Argument(
                name="tag", type=Text(32, low=1), text="the tag of the WATCH, without @ (default: all)", required=False
            ),
        ),
    ),
)

_SECURITY = QUOTAS + SCRAM + ACLS + TOKENS

COMMANDS = Registry(
    _CONNECTION
    + _NODE
    + BROKERS
    + TOPICS
    + PARTITIONS
    + CONFIGS
    + FEATURES
    + PRODUCERS
    + _SECURITY
    + _CHANGES
    + WHAT_IF
    + CHECK
)
