"""A read that is answered from brokers instead of a node: `yakt whatif each broker --bootstrap-server HOST:PORT`."""

import argparse
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import trio

from yakt.client.servers import parse_addresses
from yakt.console.broker_reads import Read
from yakt.console.command_help import print_help
from yakt.console.command_words import TypedCommand, read_command, split_options
from yakt.console.exit_status import NOT_REACHED, USAGE
from yakt.console.output import complain
from yakt.console.printing import Printer, print_replies
from yakt.errors import RefusedError
from yakt.line.grammar import parse
from yakt.line.program_options import CONNECTION_OPTIONS
from yakt.metadata.answers import Answer, Result
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.findings import Risk
from yakt.metadata.printable import printable
from yakt.metadata.queries import CheckCluster, Explain
from yakt.metadata.request import Request
from yakt.net.address import Address
from yakt.ops.brokers.broker_links import BrokerLinks, ContactLost, Unreachable
from yakt.ops.brokers.check.addresses import find_misaddressed, try_addresses
from yakt.ops.brokers.check.inspection import answering_brokers, inspect_brokers, inspect_disks
from yakt.ops.brokers.check.node_copies import read_copies
from yakt.ops.brokers.check.stored_settings import compare_servers
from yakt.ops.brokers.check.verdict import check_cluster
from yakt.ops.brokers.check.voter_lists import addresses_to_try
from yakt.ops.brokers.cluster_arguments import open_links
from yakt.ops.brokers.description import DescribedCluster, Description, Inspection
from yakt.ops.brokers.liveness import Prober, supported_features
from yakt.ops.brokers.reader import describe_cluster
from yakt.ops.brokers.reads import Reads, read_of
from yakt.ops.brokers.replica_logs import ask_replicas
from yakt.queries.replica_logs import NOT_ASKED, ReplicaLogs

_OPTIONS = {"--bootstrap-server": "the address of a broker, HOST:PORT", "--command-config": "a client properties file"}


def run(words: Sequence[str]) -> int:
    """Print the reply as that of a node, and return the exit status. Raises YaktError if the login is refused."""
    try:
        items, options = split_options(words, _OPTIONS)
        if items[:1] == ["help"] or not {"-h", "--help"}.isdisjoint(items):
            return print_help(items, options)
        command = read_command(words, _OPTIONS)
        arguments = _cluster_arguments(command)
    except ValueError as exc:
        complain(f"yakt: {printable(str(exc))}")
        return USAGE
    reads: Reads | None = None
    warnings: list[str] = []

    def answer(line: str) -> Result:
        nonlocal reads
        parsed = parse(line.encode(errors="surrogateescape"))
        request = None if parsed is None else parsed.request
        try:
            if isinstance(request, Request) and isinstance(request.command, CheckCluster):
                return trio.run(_check, arguments, request.command)
            read, min_offset = read_of(request)
            if reads is None:
                description, replica_logs, disks = trio.run(_describe, arguments, read)
                warnings.extend(doubt.text for doubt in description.doubts)
                for caveat in description.caveats:
                    complain(f"yakt: warning: {caveat}")
                reads = Reads(DescribedCluster(description), time.time_ns() // 1_000_000, replica_logs, disks)
            found = reads.answer(read, min_offset)
        except RefusedError as refusal:
            return refusal
        if "reasons" in found.pairs:  # WHATIF has the doubts in its reply.
            warnings.clear()
        return found

    try:
        status = print_replies(command, answer)
    except (Unreachable, ContactLost) as exc:
        complain(f"yakt: {printable(str(exc))}")
        return NOT_REACHED
    for warning in warnings:
        Printer(command).warn(warning)
    return status


def _cluster_arguments(command: TypedCommand) -> argparse.Namespace:
    options = command.options
    for flag in CONNECTION_OPTIONS:
        if flag in options:
            raise ValueError(
                f"{flag} is for a YAKt node, and cannot be combined with --bootstrap-server; the TLS and login "
                "settings for brokers belong in --command-config FILE"
            )
    path = Path(options["--command-config"]) if "--command-config" in options else None
    return argparse.Namespace(bootstrap_server=parse_addresses(options["--bootstrap-server"]), command_config=path)


async def _describe(arguments: argparse.Namespace, read: Read) -> tuple[Description, ReplicaLogs, Inspection | None]:
    async with open_links(arguments, "yakt") as links:
        description = await describe_cluster(Prober(links))
        if isinstance(read, Explain) and isinstance(read.subject, TopicPartition):
            return description, await ask_replicas(links, description, read.subject), None
        if isinstance(read, Explain) and isinstance(read.subject, Entity):
            return description, NOT_ASKED, await inspect_disks(links, description, int(read.subject.name))
        return description, NOT_ASKED, None


async def _check(arguments: argparse.Namespace, question: CheckCluster) -> Answer:
    async with open_links(arguments, "yakt") as links:
        prober = Prober(links)
        description = await describe_cluster(prober)
        answering = answering_brokers(description)
        supported = await supported_features(links, answering)
        inspection = await inspect_brokers(links, answering, question.examples)
        compared = {} if Risk.BROKER_STATE_DIFFERS in question.ignore else answering
        await _add_comparisons(links, description, compared, inspection)
        inspection.accepts = await try_addresses(addresses_to_try(description, inspection))
        inspection.misaddressed = await find_misaddressed(prober, description)
    for caveat in description.caveats:
        complain(f"yakt: warning: {caveat}")
    return check_cluster(description, supported, inspection, question, time.time())


async def _add_comparisons(
    links: BrokerLinks, description: Description, brokers: Mapping[int, Address], inspection: Inspection
) -> None:
    """Both parts run at once, so that a controller behind a firewall costs only one timeout."""

    async def add_copies() -> None:
        inspection.node_copies = await read_copies(links, description.quorum)

    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(add_copies)
            inspection.differences, doubts = await compare_servers(links, description, brokers)
            inspection.doubts += doubts
    except* KeyboardInterrupt:
        raise KeyboardInterrupt from None  # The command line expects a bare exception, not an exception group.
