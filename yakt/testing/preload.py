"""Does once, in the fork server, what the brokers and the node of every cluster would otherwise do at their start.

YAKt compiles codecs, parsers and patterns when they are first used, which is half of the CPU time of a forked cluster's
start. Only what every start needs belongs here, because the server keeps it in memory between tests.
"""

import gc
import linecache
from importlib import import_module

from yakt.config.file import parse_config
from yakt.kafka import apis
from yakt.lab.broker.free_memory import trim_heap
from yakt.lab.dev.forks import import_node
from yakt.line.compiled import line_reader, plain_reader
from yakt.line.declarations import COMMANDS
from yakt.metadata import codec as record_codec
from yakt.metadata import records, tags
from yakt.metadata.secret_text import without_secrets
from yakt.peer import codec as peer_codec

_MODULES = (
    "yakt.cli",
    "yakt.console.argument_parser",
    "yakt.console.command_words",
    "yakt.console.printing",
    "encodings.ascii",
    "encodings.idna",
)
_APIS = (
    (apis.API_VERSIONS, 3),
    *((api, api.max_version) for api in (apis.ENVELOPE, apis.FETCH, apis.DESCRIBE_QUORUM, apis.UPDATE_FEATURES)),
)
_RECORDS = (
    (records.FeatureLevelRecord, 0),
    (records.ConfigRecord, 0),
    (records.RegisterControllerRecord, 0),
    (records.RegisterBrokerRecord, 3),
    (records.RegisterBrokerRecord, 4),
    (records.BrokerRegistrationChangeRecord, 0),
)
_COMMAND_NAMES = ("HELLO", "BROKER REGISTER", "BROKER HEARTBEAT")
_CONFIG = """
cluster = { id = "eWFrdC1kZW1vLWNsdXN0ZQ", voters = [{ id = 1, address = "127.0.0.1:1" }] }
node = { id = 1, data = "data" }
peer = { listen = "127.0.0.1:1" }
line = { listen = "127.0.0.1:2" }
kafka = { listen = "127.0.0.1:3" }
quorum = {}
controller = {}
log = {}
"""
"""Has the tables of a node's file. It is only parsed."""


def import_modules() -> None:
    """Import what a node, and the first requests, would import later."""
    import_node()
    for module in _MODULES:
        import_module(module)


def compile_ahead() -> None:
    """Compile codecs and parsers. This opens no socket, starts no thread and draws no random number."""
    _free_leftovers()
    _compile_codecs()
    _compile_parsers()
    trim_heap()


def _free_leftovers() -> None:
    """Free the classes that attrs has replaced, and the sources of its methods. The codecs then reuse those 3 MB."""
    linecache.clearcache()
    gc.unfreeze()
    gc.collect()


def _compile_codecs() -> None:
    for _ in peer_codec.prepare(peer_codec.PROTOCOL_MAX):
        pass
    for api, version in _APIS:
        api.request_codec(version).prepare()
        api.response_codec(version).prepare()
    for record_class, version in _RECORDS:
        record_codec.prepare(record_class, version)
    tags.prepare()


def _compile_parsers() -> None:
    parse_config(_CONFIG, "a sample")
    without_secrets("any text")
    for spec in COMMANDS:
        if " ".join(spec.words) in _COMMAND_NAMES:
            line_reader(spec)
            plain_reader(spec)
