"""QUORUM …: who votes, how well the quorum works, and changes of both."""

from yakt.line.arguments import AddressText, Boolean, UuidText
from yakt.line.nouns.common_arguments import ID
from yakt.line.registry import CommandSpec, Example, Option
from yakt.metadata.commands import AddVoter, RemoveVoter
from yakt.metadata.queries import EnsureVoter, ReplaceVoter, ShowFigures, ShowQuorum, TransferLeadership

_NODE = Option(key="id", type=ID, text="the id of the node", required=True)
_DIRECTORY = Option(key="directory", type=UuidText(), text="the id of its data directory (default: the one it has)")
_ADDRESS = Option(key="address", type=AddressText(), text="where the other nodes reach it (default: as it says itself)")
_RAISED = "The first change in a cluster raises kraft.version to 1; the OK then says so."

QUORUM = (
    CommandSpec(
        name="QUORUM SHOW",
        kind="node",
        text="Show the voters and observers as the leader sees them.",
        command=ShowQuorum,
        rows=("voter", "observer"),
        reply=("leader", "epoch", "high_watermark"),
    ),
    CommandSpec(
        name="QUORUM FIGURES",
        kind="node",
        text="Show how often and how fast the leader has committed since its process started.",
        command=ShowFigures,
        options=(Option(key="history", type=Boolean(), text="true: also a line for each of the last 300 seconds"),),
        rows=("second",),
        reply=("node", "leader", "epoch", "elections", "commits", "commit_ms", "bounds_ms", "counts"),
        notes=(
            "commit_ms= is the total time of all commits.",
            "counts= is a histogram: a number for each upper bound in bounds_ms=, and one for longer times.",
            "The difference between two replies of one node shows what happened between them.",
        ),
    ),
    CommandSpec(
        name="QUORUM TRANSFER",
        kind="node",
        text="Transfer the leadership to another voter.",
        command=TransferLeadership,
        options=(Option(key="to", type=ID, text="the new leader (default: the voter with the most records)"),),
        reply=("leader", "epoch", "warning"),
        examples=(Example(line="QUORUM TRANSFER to=2", text="make node 2 the leader"),),
    ),
    CommandSpec(
        name="QUORUM ADD",
        kind="write",
        text="Let a node vote that follows as an observer.",
        command=AddVoter,
        options=(
            _NODE,
            _ADDRESS,
            _DIRECTORY,
        ),
        reply=("offset", "voters"),
        notes=(
            "Start the node first, with the id of this cluster, the addresses of its nodes, an id of its own and an "
            "empty directory. The command waits, within its timeout=, until the node has the whole log.",
            _RAISED,
        ),
        examples=(Example(line="QUORUM ADD id=4", text="node 4 votes from now on"),),
    ),
    CommandSpec(
        name="QUORUM REMOVE",
        kind="write",
        text="Take the vote from a node, which may be the leader. It follows on as an observer.",
        command=RemoveVoter,
        options=(
            _NODE,
            Option(key="force", type=Boolean(), text="true: also if too few of the others are alive to commit this"),
            _DIRECTORY,
        ),
        reply=("offset", "voters"),
        notes=(_RAISED,),
        examples=(Example(line="QUORUM REMOVE id=3", text="node 3 no longer votes, and can be stopped"),),
    ),
    CommandSpec(
        name="QUORUM REPLACE",
        kind="write",
        text="Let a node vote again whose disk was lost or replaced.",
        command=ReplaceVoter,
        options=(_NODE,),
        reply=("offset", "voters"),
        notes=(
            "Start the node first, with an empty directory.",
            "These are two changes: the old disk is removed, and then the new one added. If the command is "
            "interrupted, repeat it: it goes on where it was.",
        ),
        examples=(Example(line="QUORUM REPLACE id=3", text="node 3 votes again, with its new disk"),),
    ),
    CommandSpec(
        name="QUORUM ENSURE",
        kind="write",
        text="Let a node vote with the disk that it has, or take its vote. It is OK also if that is so already.",
        command=EnsureVoter,
        options=(
            _NODE,
            Option(key="votes", type=Boolean(), text="false: the node is not to vote (default: true)"),
            _ADDRESS,
        ),
        reply=("offset", "voters", "changed"),
        notes=(
            "It does what QUORUM ADD, QUORUM REPLACE or QUORUM REMOVE does, and waits for the node within its "
            "timeout=. A script can repeat it.",
            "It always looks at the voters as they are now, so request= is not remembered.",
        ),
        examples=(Example(line="QUORUM ENSURE id=1", text="node 1 votes, whether or not it did before"),),
    ),
)
