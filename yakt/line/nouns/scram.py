"""SCRAM …: set, list and delete the credentials with which users log in at brokers."""

from yakt.line.arguments import Choice, Integer, Text
from yakt.line.common_options import FULL
from yakt.line.registry import Argument, CommandSpec, Example, Option
from yakt.metadata.commands import DeleteScramCredentials, SetScramCredential
from yakt.metadata.queries import ListScramCredentials
from yakt.metadata.scram_mechanisms import DEFAULT_MECHANISM, ITERATIONS_MAX, ITERATIONS_MIN, SCRAM_MECHANISMS

_MECHANISM = Choice.of_numbers({name: number for number, name in SCRAM_MECHANISMS.items()})
_USER = Argument(name="user", type=Text(32767, low=1), text="the name of the user")

SCRAM = (
    CommandSpec(
        name="SCRAM SET",
        kind="write",
        text="Create or change the SCRAM password with which a user logs in.",
        command=SetScramCredential,
        defaults={"mechanism": None, "iterations": ITERATIONS_MIN},
        arguments=(_USER,),
        options=(
            Option(
                key="password",
                type=Text(1024, low=1),
                text="the password, which is never stored; `yakt scram set USER password=` prompts for it",
                required=True,
                secret=True,
            ),
            Option(
                key="mechanism",
                type=_MECHANISM,
                text="set only the password for this SASL mechanism",
            ),
            Option(
                key="iterations",
                type=Integer(ITERATIONS_MIN, ITERATIONS_MAX),
                text=f"hash iterations; more make the password harder to guess (default: {ITERATIONS_MIN})",
            ),
        ),
        reply=("offset",),
        notes=(
            "The active controller generates a salt, derives keys from the password, and stores only those. "
            "Without TLS, the password is sent in clear text to this node, and from there to the active "
            "controller.",
            "A user can have one password for each mechanism. Without mechanism=, each of them is replaced, and a new "
            f"user gets one for {SCRAM_MECHANISMS[DEFAULT_MECHANISM]}.",
        ),
        examples=(
            Example(line="SCRAM SET alice password=secret", text="no older password of alice stays valid"),
            Example(
                line="SCRAM SET alice password=secret mechanism=SCRAM-SHA-512 iterations=8192", text="for SCRAM-SHA-512"
            ),
        ),
    ),
    CommandSpec(
        name="SCRAM LIST",
        kind="read",
        text="List the users that have credentials, with the mechanisms.",
        command=ListScramCredentials,
        options=(Option(key="user", type=Text(32767), text="only this user"), FULL),
        paged=True,
        rows=("scram",),
        reply=("count", "offset"),
    ),
    CommandSpec(
        name="SCRAM DELETE",
        kind="write",
        text="Delete the credentials of a user.",
        command=DeleteScramCredentials,
        arguments=(_USER,),
        options=(Option(key="mechanism", type=_MECHANISM, text="only the credential for this mechanism"),),
        reply=("offset", "deleted"),
    ),
)
