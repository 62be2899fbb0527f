"""Compares the brokers' lists of controllers with the quorum. Pure.

In a static quorum, a broker reaches a leader only by its entry in `controller.quorum.voters`, so that list needs every
voter. Further entries do no harm, and may prepare a change of the voters. In a dynamic quorum, a broker learns the
voters from the log, and uses its list only to find a new leader. That list needs a running voter after any failure
that the quorum survives. The same holds for `controller.quorum.bootstrap.servers` in both kinds of quorum.

A host can have several names, and one name can lead to several voters. So an address that merely differs from the
quorum's is no evidence. Such an address is reported in two cases: it is the address of another voter, or the command
cannot connect to it, although it can connect both to the voter and to the broker's entry for the active controller.

A combined server may list itself as localhost, and Kafka describes a static quorum by the list in its leader's own
file. So unless all servers share one machine, such an entry is not compared, and such a host is not advised.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from yakt.metadata.features import KRAFT_VERSION
from yakt.metadata.findings import Finding, Risk
from yakt.metadata.printable import printable
from yakt.net.address import Address
from yakt.net.listening import is_loopback
from yakt.ops.brokers.description import BOOTSTRAP_SERVERS, VOTERS, Description, Inspection, Quorum
from yakt.queries.check.brokers import brokers_have
from yakt.queries.in_words import numbers


class _Lists(NamedTuple):
    """The two settings of one broker. An address is None if it cannot be parsed here."""

    voters: Mapping[int, Address | None]
    bootstrap_servers: list[Address | None]


def addresses_to_try(description: Description, inspection: Inspection) -> set[Address]:
    """The addresses for `Inspection.accepts`. There are none if all brokers spell the voters as the quorum does."""
    quorum = description.quorum
    if quorum is None or description.features.get(KRAFT_VERSION):
        return set()
    wanted = set()
    for lists in _lists_of_brokers(inspection).values():
        for voter, address in lists.voters.items():
            if voter in quorum.addresses and address not in quorum.listeners[voter]:
                wanted |= {address, quorum.addresses[voter], lists.voters.get(quorum.leader)}
    return {address for address in wanted if address is not None}


def findings(description: Description, inspection: Inspection, named_max: int) -> Iterator[Finding]:
    """A broker that does not reveal its lists, as a simulated one, gets no finding."""
    quorum = description.quorum
    if quorum is None:
        return
    is_dynamic = bool(description.features.get(KRAFT_VERSION))
    differing = {}
    too_few: dict[int, str] = {}
    settings = set()
    lists_of_brokers = _lists_of_brokers(inspection)
    is_one_machine = _is_one_machine(quorum, lists_of_brokers.values())
    for broker_id, lists in lists_of_brokers.items():
        voters = lists.voters
        if not is_one_machine and _is_local(voters.get(broker_id)):
            voters = {**voters, broker_id: None}
        if voters and not is_dynamic and (errors := list(_errors(voters, quorum, inspection.accepts))):
            differing[broker_id] = f"Broker {broker_id} {', and '.join(errors)}."
        is_combined = broker_id in quorum.fetched_ms  # A new leader announces itself to the voters.
        if is_combined or not (lists.bootstrap_servers or (is_dynamic and lists.voters)):
            continue
        known = _voters_to_ask(lists, quorum)
        if known is not None and len(known) <= (len(quorum.fetched_ms) - 1) // 2:
            setting = BOOTSTRAP_SERVERS if lists.bootstrap_servers else VOTERS
            listed = f"only {_voters(known)}" if known else "no voter"
            too_few[broker_id] = f"Broker {broker_id} lists {listed} in {setting}."
            settings.add(setting)

    if differing:
        yield _finding(
            Risk.BROKER_VOTERS_DIFFER,
            differing,
            f"a {VOTERS} that differs from the quorum",
            "While such a voter is the active controller, the broker is fenced, and its partitions can go offline.",
            _correct_line(VOTERS, quorum, is_one_machine=is_one_machine),
            named_max,
        )
    if too_few:
        yield _finding(
            Risk.BROKER_LISTS_FEW_VOTERS,
            too_few,
            "too short a list of controllers",
            "If the listed voters stop, the broker may not find the next active controller, and is then fenced.",
            " or ".join(_correct_line(setting, quorum, is_one_machine=is_one_machine) for setting in sorted(settings)),
            named_max,
        )


def _is_local(address: Address | None) -> bool:
    """Whether the address leads to another server on each machine that uses it."""
    return address is not None and (address.is_wildcard or is_loopback(address.host))


def _is_one_machine(quorum: Quorum, lists_of_brokers: Iterable[_Lists]) -> bool:
    """Whether all voters have local addresses, and every broker that reveals a list uses such an address."""
    listed = ([*lists.voters.values(), *lists.bootstrap_servers] for lists in lists_of_brokers)
    are_brokers_local = all(any(map(_is_local, addresses)) for addresses in listed if addresses)
    return are_brokers_local and all(map(_is_local, quorum.addresses.values()))


def _errors(listed: Mapping[int, Address | None], quorum: Quorum, accepts: Mapping[Address, bool]) -> Iterator[str]:
    """What is wrong with the list of a broker in a static quorum. The text follows the broker's name."""
    if missing := quorum.fetched_ms.keys() - listed.keys():
        yield f"lacks {_voters(missing)}"

    # The broker's entry for the leader works on its own host. If it fails here, this machine sees another network.
    leader_address = listed.get(quorum.leader)
    is_same_network = leader_address is not None and accepts.get(leader_address, False)
    for voter, address in sorted(listed.items()):
        if address is None or voter not in quorum.addresses or address in quorum.listeners[voter]:
            continue
        if owners := _voters_at(address, quorum):
            yield f"lists voter {voter} at {address}, which is the address of {_voters(owners)}"
        elif is_same_network and accepts.get(quorum.addresses[voter]) and accepts.get(address) is False:
            yield f"lists voter {voter} at {address}, which cannot be reached"


def _voters_to_ask(lists: _Lists, quorum: Quorum) -> set[int] | None:
    """The voters that a broker can ask for the leader. None if a bootstrap server may be a name for several."""
    if lists.bootstrap_servers:
        owners = [_voters_at(address, quorum) for address in lists.bootstrap_servers]
        return set().union(*owners) if all(owners) else None
    known = set()
    for voter, address in lists.voters.items():
        known |= _voters_at(address, quorum) or ({voter} & quorum.fetched_ms.keys())
    return known


def _voters_at(address: Address | None, quorum: Quorum) -> set[int]:
    return {voter for voter in quorum.fetched_ms if address in quorum.listeners.get(voter, ())}


def _lists_of_brokers(inspection: Inspection) -> dict[int, _Lists]:
    found = {}
    for broker_id, configs in sorted(inspection.configs.items()):
        texts = {key: configs[key].value for key in (VOTERS, BOOTSTRAP_SERVERS) if key in configs}
        pairs = [entry.partition("@") for entry in _entries(texts.get(VOTERS, ""))]
        voters = {int(number): _parse(address) for number, _, address in pairs if _is_id(number)}
        found[broker_id] = _Lists(voters, [_parse(entry) for entry in _entries(texts.get(BOOTSTRAP_SERVERS, ""))])
    return found


def _entries(text: str) -> list[str]:
    return [entry.strip() for entry in text.split(",") if entry.strip()]


def _is_id(text: str) -> bool:
    return text.removeprefix("+").isdecimal() and len(text) < 20


def _parse(text: str) -> Address | None:
    """Kafka accepts a listener's name before the host, and ignores it."""
    try:
        return Address.parse(text.rpartition("://")[2])
    except ValueError:
        return None


def _voters(ids: set[int]) -> str:
    return f"{'voter' if len(ids) == 1 else 'voters'} {numbers(sorted(ids))}"


def _correct_line(setting: str, quorum: Quorum, *, is_one_machine: bool) -> str:
    """Controllers before Kafka 3.9 do not report their addresses."""
    entries = []
    for voter in sorted(quorum.fetched_ms):
        address = quorum.addresses.get(voter)
        if address is None:
            advised = "HOST:PORT"
        elif _is_local(address) and not is_one_machine:
            advised = f"HOST:{address.port}"
        else:
            advised = str(address)
        entries.append(f"{voter}@{advised}" if setting == VOTERS else advised)
    return printable(f"{setting}={','.join(entries)}")


def _finding(risk: Risk, details: Mapping[int, str], what: str, consequence: str, line: str, named_max: int) -> Finding:
    return Finding(
        risk,
        f"{brokers_have(len(details))} {what}.",
        " ".join([*list(details.values())[:named_max], consequence]),
        f"Set {line} in the files of those brokers, and restart them one at a time. If the brokers know the "
        "controllers by other names, use those names.",
        count=len(details),
        examples=list(details),
    )
