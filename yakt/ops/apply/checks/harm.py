"""A harm that new settings would do, and how a run tells the user of it. Pure.

`lost_records` and `access` find the harms. Most are what the user wants, so the plan only names them. A probable slip
is refused until `--accept` names its setting.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

import attrs

from yakt.ops.apply.goal import Server


@attrs.frozen
class Slip:
    """Why a harm is probably not intended, with the remedy. `--accept` takes any of the `settings`."""

    reason: str
    settings: tuple[str, ...]


@attrs.frozen
class Harm:
    """What happens at one server. The text has no value that could be a secret."""

    server: Server
    text: str
    slip: Slip | None = None


def harm_lines(harms: Iterable[Harm]) -> Iterator[str]:
    """One line for each harm, with all hosts that have it."""
    return _by_host((harm.server, harm.text) for harm in harms)


def refused_slips(harms: Iterable[Harm], accepted: Collection[str]) -> Iterator[str]:
    """One refusal for each slip that the user has not accepted."""
    return _by_host(
        (harm.server, f"{harm.text}. {slip.reason}. If you mean it, give --accept {slip.settings[0]}")
        for harm in harms
        if (slip := harm.slip) is not None and not any(setting in accepted for setting in slip.settings)
    )


def _by_host(texts: Iterable[tuple[Server, str]]) -> Iterator[str]:
    hosts: defaultdict[str, dict[str, None]] = defaultdict(dict)
    for server, text in texts:
        hosts[text][server.host] = None
    return (f"{', '.join(named)}: {text}" for text, named in hosts.items())
