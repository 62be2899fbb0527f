"""All commands of this release. The parser, HELP, completion and the clients know no other list."""

from yakt.line.arguments import Boolean, Choice, ExplainSubject, HistorySubject, Integer, OffsetOrTime, Text
from yakt.line.common_options import LIMIT
from yakt.line.connection_commands import Auth, Hello, Help, Ping, Quit, Unwatch, Watch, ZooKeeperWord
from yakt.line.nouns.acls import ACLS
from yakt.line.nouns.brokers import BROKERS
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
_SINCE = Option(key="since", type=_MOMENT, text="the next= of the reply before, or a time (default: everything)")
_WAIT = Option(
    key="wait",
    type=Integer(0, 3_600_000, form="ms"),
    text="if nothing has changed, wait for a change for this long, in ms",
    fields=("wait_ms",),
    waits=True,
)

_CONNECTION = (
    CommandSpec(
        name="HELLO",
        kind="connection",
        text="Tell the server your name, and choose the format of replies.",
        command=Hello,
        arguments=(
            Argument(
                name="version", type=Integer(1, 1), text="the version of the protocol: 1", fields=(), required=False
            ),
        ),
        options=(
            Option(key="client", type=Text(128), text="your name; it is stored with the records that you write"),
            Option(key="format", type=Choice(("kv", "json")), text="json: every reply line is a JSON object"),
        ),
        reply=("version", "node", "cluster", "server", "leader", "epoch", "format", "max_line"),
        examples=(Example(line="HELLO 1 client=deploy format=json", text="replies are JSON objects"),),
    ),
    CommandSpec(
        name="AUTH",
        kind="connection",
        text="Log in as a user. What you may do, and who is named in the history, depends on it.",
        command=Auth,
        arguments=(Argument(name="user", type=Text(32767, low=1), text="the name of the user"),),
        options=(
            Option(
                key="password",
                type=Text(1024, low=1),
                text="the password that SCRAM SET has set",
                required=True,
                secret=True,
            ),
        ),
        reply=("principal",),
        notes=(
            "A wrong password takes longer with each attempt. A later AUTH replaces the user.",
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
            ("stat", "The same as srvr, in the format that lists clients; the list is always empty."),
            ("isro", "Answer rw if this node can commit writes, otherwise ro, and close."),
            ("mntr", "Show the figures of this node in ZooKeeper's format (zk_server_state leader), and close."),
        )
    ),
)

_NODE = (
    CommandSpec(
        name="STATUS",
        kind="node",
        text="Show the state of this node as it knows it, without asking others.",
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
        text="Check with the leader and a majority whether a write sent here now would commit.",
        command=ShowHealth,
        notes=("If there are reasons=, codes= has a stable code for each; docs/troubleshooting.md explains them.",),
        options=(
            Option(key="voter", type=Boolean(), text="true: ready only if this node also votes and has caught up"),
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
            "It needs no leader. For a broker, it also shows why its last registration was refused.",
            "For an offline partition, it suggests an unclean election only of the living replica that was in sync "
            "most recently, and none if the log no longer shows which that is.",
        ),
        examples=(
            Example(line="EXPLAIN orders:0", text="why it has no leader, and what would give it one"),
            Example(line="EXPLAIN broker/3", text="why it is fenced, and since when"),
            Example(line="EXPLAIN write", text="whether a write sent here would commit now"),
        ),
    ),
    *QUORUM,
    CommandSpec(
        name="LOG",
        kind="node",
        text="List committed records, with Kafka's names.",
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
                text="local: of what this node has applied, without asking the leader",
            ),
            Option(key="partial", type=Boolean(), text="true: at yakt open, also of files that lack records"),
        ),
        reply=("id", "offset", "bytes", "records"),
        notes=("It has everything that was acknowledged before the request, on every node.",),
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
        text="Read a whole snapshot, and compare its content with the log if that still reaches back.",
        command=VerifySnapshot,
        arguments=(Argument(name="id", type=Text(1024, low=1), text="the id that SNAPSHOT LIST shows"),),
        reply=("id", "offset", "bytes", "records"),
    ),
    CommandSpec(
        name="SNAPSHOT READ",
        kind="node",
        text="Send a part of the file of a snapshot, in Base64.",
        command=ReadSnapshot,
        arguments=(Argument(name="id", type=Text(1024, low=1), text="the id that SNAPSHOT CREATE has returned"),),
        options=(
            Option(key="from", type=_OFFSET, text="the position of the first byte (default: 0)", fields=("start",)),
        ),
        rows=("part",),
        reply=("id", "bytes"),
        notes=(
            "next= is the from= of the next part; it is missing in the reply with the last one.",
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
_SAY = Option(key="say", type=Boolean(), text="true: each line with a sentence that describes the change")
_CHANGES = (
    CommandSpec(
        name="SUMMARY",
        kind="read",
        text="Count brokers, topics and partitions, and those with problems.",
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
            "not_preferred= counts the partitions that are led by another replica than the first: see PARTITION ELECT.",
        ),
        examples=(Example(line="SUMMARY read=local", text="at once, from what this node has applied"),),
    ),
    CommandSpec(
        name="FETCH",
        kind="read",
        text="List what has changed since an offset, each entity once, as it is now.",
        command=FetchChanges,
        defaults={"since": None},
        options=(
            _SINCE,
            LIMIT,
            _WAIT,
            Option(key="broker", type=ID, text="count this as a heartbeat of this broker"),
            Option(key="epoch", type=Integer(-1), text="its broker epoch (default: that of its registration)"),
        ),
        rows=_CHANGE_ROWS,
        reply=("next", "high_watermark"),
        notes=(
            "If the log no longer reaches back to since=, the reply has the whole state, and ends with "
            "`OK snapshot=true reason= next=`: discard what you had before.",
        ),
        examples=(Example(line="FETCH since=0 wait=5000", text="wait up to 5 seconds for a change"),),
    ),
    CommandSpec(
        name="VIEW",
        kind="read",
        text="The same as FETCH for brokers, topics and partitions only, as clients need them.",
        command=FetchChanges,
        defaults={"since": None, "view": True},
        options=(
            _SINCE,
            LIMIT,
            _WAIT,
        ),
        rows=("broker", "topic", "partition"),
        reply=("next", "high_watermark"),
    ),
    CommandSpec(
        name="HISTORY",
        kind="read",
        text="List all changes of one entity, the oldest first: when, by whom and why.",
        command=ReadHistory,
        arguments=(_SUBJECT,),
        options=(_SAY, Option(key="newest", type=Boolean(), text="true: the newest change first")),
        paged=True,
        rows=_CHANGE_ROWS,
        reply=("count", "offset", "since"),
        notes=(
            "The history of a topic includes its partitions and configs, and that of a broker its configs.",
            "That of a user consists of quotas, credentials, ACLs and tokens, that of a client-id or an ip of quotas.",
            "Deleted entities have a history too.",
            "That of the cluster has all changes, and always begins with the newest.",
            "since= in the OK is the offset that the log still reaches back to.",
        ),
        examples=(
            Example(line="HISTORY topic/orders say=true", text="with a sentence for each change"),
            Example(line="HISTORY orders:0", text="one partition, for instance to see its leaders"),
            Example(line="HISTORY user/alice", text="all permissions and limits of a user"),
            Example(line="HISTORY cluster say=true limit=20", text="the last 20 changes of anything"),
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
        examples=(Example(line="BLAME topic/orders", text="the last line of its history"),),
    ),
    CommandSpec(
        name="DIFF",
        kind="read",
        text="List the differences between two states: each entity once, as it is in the later state.",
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
        text="Count the changes in equal spans of time, to find out when something happened.",
        command=ShowTimeline,
        options=(
            Option(key="since", type=_MOMENT, text="where the first span begins (default: with the kept log)"),
            Option(key="parts", type=Integer(1, 1000), text="the number of spans (default: 24)"),
        ),
        rows=("span",),
        reply=("count", "offset", "since", "time", "after_first", "before_last"),
        notes=(
            "A span ends at its time=, with the state below its offset=. brokers= of its changes= are of brokers.",
            "The first span begins at time= of the OK, and the last ends with at=, or with the log.",
            "after_first= and before_last= are the offsets after the first batch of changes, and before the last.",
        ),
        examples=(Example(line="TIMELINE parts=10", text="the whole log in ten spans"),),
    ),
    CommandSpec(
        name="WATCH",
        kind="connection",
        text="Send an event for each change, in the order of the log.",
        command=Watch,
        options=(
            Option(key="since", type=_MOMENT, text="begin at this offset or time (default: now)"),
            Option(key="kind", type=Choice(_CHANGE_ROWS), text="only entities of this kind"),
            Option(key="match", type=Text(1024), text="only entities whose name matches this pattern"),
            Option(key="say", type=Boolean(), text="true: each event with a sentence that describes the change"),
        ),
        reply=("watching", "since"),
        notes=(
            "A connection has at most 8 watches.",
            "A watch that falls behind the log, or whose user has a new password, ends with `* lost since=`.",
        ),
        examples=(Example(line="@w WATCH say=true", text="events look like this: @w * partition offset=8 … say=…"),),
    ),
    CommandSpec(
        name="UNWATCH",
        kind="connection",
        text="End one watch of this connection, or all.",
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
)
