"""`yakt check-config FILE …`: reports the faults of configuration files, and logs that a node cannot use."""

import argparse
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from yakt.config.certificate_checks import certificate_warnings
from yakt.config.exposure import lockout_warning, port_warnings
from yakt.config.file import load_config
from yakt.config.password_file import read_password
from yakt.config.settings import Config
from yakt.errors import ConfigError
from yakt.image.unsupported_features import feature_levels, obstacles_in, unsupported_features
from yakt.logfiles.files import LogFileError, UnreadableError
from yakt.logfiles.state import load_image
from yakt.net.listening import find_address_problem, is_loopback
from yakt.storage.format import LOG_DIRECTORY

FOUND_TROUBLE = 5


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the arguments of `yakt check-config`."""
    parser.add_argument(
        "file", nargs="+", type=Path, help="the configuration of a node; several files must be of the same cluster"
    )


def run(arguments: argparse.Namespace) -> int:
    """Print a line for each correct file, and one for each fault. The exit status is 5 if there are faults.

    An address that this machine does not have is no fault: the file may be for another machine.
    """
    configs: dict[Path, Config] = {}
    problems: list[str] = []
    for path in arguments.file:
        try:
            configs[path] = load_config(path)
        except ConfigError as exc:
            problems += exc.problems
    problems += _contradictions(configs)
    for path, config in configs.items():
        problems += _data_problems(path, config)
    for path, config in configs.items():
        print(
            f"{path}: node {config.node.id} of cluster {config.cluster.id}, {_ports(config)}, data {config.node.data}"
            f"{', kraft.version 1' if config.quorum.kraft_version else ''}"
        )
    for problem in problems:
        print(problem, file=sys.stderr)
    for path, config in configs.items():
        for warning in (*port_warnings(config), *_start_warnings(config)):
            print(f"{path}: {warning}", file=sys.stderr)
        for name, listener in config.listeners.items():
            if found := find_address_problem(listener.listen):
                print(f"{path}: on this machine: {found} @ $.{name}.listen", file=sys.stderr)
    for warning in certificate_warnings(configs):
        print(warning, file=sys.stderr)
    return FOUND_TROUBLE if problems else 0


def _start_warnings(config: Config) -> Iterator[str]:
    """Why nobody may get into a new cluster. A node that has a log knows better, and says it itself."""
    if any((config.node.data / LOG_DIRECTORY).glob("*.log")):
        return
    if (lockout := lockout_warning(config)) is not None:
        yield f"unless the cluster has passwords already, {lockout}"
    if config.access.first_password_file is not None:
        try:
            read_password(config.access.first_password_file)
        except ValueError as exc:
            yield f"on this machine: {exc} @ $.access.first_password_file"


def _machine(config: Config) -> str:
    """The host by which the other nodes know this one, in a form that can be compared."""
    voters = [voter.address for voter in config.cluster.voters if voter.id == config.node.id]
    host = (voters[0] if voters else config.peer.advertised).host
    return "localhost" if is_loopback(host) else host.lower().removesuffix(".")


def _ports(config: Config) -> str:
    return " ".join(f"{name} {listener.listen}" for name, listener in config.listeners.items())


def _data_problems(path: Path, config: Config) -> Iterator[str]:
    """Why a node of this release cannot use the log in its data directory, if there is one."""
    if not any((config.node.data / LOG_DIRECTORY).glob("*.log")):
        return
    try:
        image = load_image(config.node.data)
        for problem in (*unsupported_features(feature_levels(image)), *obstacles_in(image)):
            yield f"{path}: {problem} @ $.node.data"
    except (LogFileError, UnreadableError) as exc:
        # The node may be running, or its data may belong to another user.
        print(f"{path}: the log could not be checked: {exc}; try yakt log {config.node.data} --verify", file=sys.stderr)


def _contradictions(configs: Mapping[Path, Config]) -> Iterator[str]:
    """Why nodes with these configurations cannot form a cluster."""
    seen: list[tuple[Path, Config]] = []
    for path, config in configs.items():
        if seen and config.cluster != seen[0][1].cluster:
            yield f"{path}: differs from {seen[0][0]} @ $.cluster"
        if seen and config.quorum.kraft_version != seen[0][1].quorum.kraft_version:
            yield f"{path}: {config.quorum.kraft_version} differs from {seen[0][0]} @ $.quorum.kraft_version"
        for other_path, other in seen:
            if config.node.id == other.node.id:
                yield f"{path}: {config.node.id} is also the id in {other_path} @ $.node.id"
            if config.node.data == other.node.data and _machine(config) == _machine(other):
                yield f'{path}: "{config.node.data}" is also the directory in {other_path} @ $.node.data'
        seen.append((path, config))
