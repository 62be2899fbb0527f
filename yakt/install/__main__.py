"""Installs YAKt with the versions of its dependencies that it was tested with.

Python runs this directory straight from a checkout or from a wheel:

    python3 yakt/install pip install '.[http,shell]'
    python3 yakt-VERSION-py3-none-any.whl/yakt/install venv /opt/yakt

Each package has a list of pins, in the order of preference: the wheels beside YAKt's that fit this machine, newest
first, and then its line in `yakt/constraints.txt`. pip gets the first pin of each package. If pip fails, the pin that
it blames is given up, and pip runs again. The last attempt has no pins, so whatever plain pip can install is installed.

`yakt apply` sends this file to the hosts, and tools/_setup.py loads it before any package is there. So it imports
nothing of YAKt's. A host's `python3` may be as old as 3.6, and must get as far as starting a newer one.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

CONSTRAINTS = "yakt/constraints.txt"
OLDEST = (3, 11)
WARNING = "yakt: warning: "
PYTHONS = ("python3", *(f"python3.{minor}" for minor in range(20, 10, -1)))
"""The names under which a machine may have Python 3.11 or newer, in the order of preference."""
_EXTRAS_OF_NODES = ("http", "shell", "kerberos", "pkcs12")
_BLAMED_ROUNDS_MAX = 20
"""Each round costs a run of pip. An index that lacks more pins than these is not followed any further."""
_BLAMES = (
    r"The user requested \(constraint\) ([\w.-]+)",
    r"No matching distribution found for ([\w.-]+)",
    r"satisfies the requirement .*?\(from ([\w.-]+)[^\w.: -]",
    r"Failed building wheel for ([\w.-]+)",
    # The last package that pip has begun: its download or its metadata has failed.
    r"(?s).*\n *(?:Collecting |Processing [^\n]*/)([\w.-]+?)(?:-\d|[^\w.-])",
)
"""How pip names the package at which it has failed, the most reliable first."""
_INDEX_IS_DOWN = "Retrying (Retry(total=0"
_ROUNDS_WITHOUT_INDEX_MAX = 2
"""Such a round is slow, and every pin looks missing. But the index may be only one of several."""
UNFIT = "unfit "
"""The start of a line of `compare` about a wheel that is newer, but not for this machine."""


class InstallError(Exception):
    """The message says what is wrong, or is the output of pip."""


class Pin(NamedTuple):
    """A constraint for pip. `wheel` is the name of the file that it stands for, and is empty for a tested version."""

    constraint: str
    wheel: str = ""


class Offer(NamedTuple):
    """The file name of a wheel beside YAKt's, and the Pythons that its metadata allows."""

    wheel: str
    requires_python: str


def normalized(name: str) -> str:
    """The one spelling of a package's name (PEP 503)."""
    return re.sub(r"[-_.]+", "-", name).lower()


def requires_python_in(metadata: str) -> str:
    """The field Requires-Python of a wheel's METADATA, without spaces."""
    return "".join("".join(re.findall(r"(?m)^Requires-Python:(.*)", metadata)[:1]).split())


# --- pip with pins


def tested_pins(source: Path) -> "dict[str, list[Pin]]":
    """The pins of a checkout or a wheel, by package. A package has several lines if their markers differ."""
    lines: dict[str, list[str]] = {}
    for line, name in re.findall(r"(?m)^(([\w.-]+)==[^#\n]*)", constraints_in(source)):
        lines.setdefault(normalized(name), []).append(line.strip())
    return {name: [Pin("\n".join(own))] for name, own in lines.items()}


def constraints_in(source: Path) -> str:
    """The file of constraints of a checkout or a wheel. The wheels of 0.10.0 and earlier have none."""
    if source.is_dir():
        return (source / CONSTRAINTS).read_text(encoding="utf-8")
    with open_wheel(source) as wheel:
        return wheel.read(CONSTRAINTS).decode() if CONSTRAINTS in wheel.namelist() else ""


@contextmanager
def open_wheel(path: Path) -> "Iterator[zipfile.ZipFile]":
    """Open a wheel. Raises OSError if the file cannot be read, and BadZipFile if the block finds any damage in it.

    Depending on the damaged byte, `zipfile` and its decompressors raise half a dozen other kinds of exception. One of
    those is an OSError without an error number.
    """
    try:
        with zipfile.ZipFile(path) as wheel:
            yield wheel
    except Exception as exc:
        if isinstance(exc, OSError) and exc.errno is not None:
            raise
        raise zipfile.BadZipFile(f"{path} is damaged, or is no wheel: build or download it again") from exc


def run_pinned(command: "Sequence[str]", pins: "dict[str, list[Pin]]", show: "Callable[[str], None]") -> "list[str]":
    """Run pip's `command` until it works, and return warnings about the pins that were given up.

    `show` gets each line of pip's output. InstallError has the output of the last attempt.
    """
    warnings: list[str] = []
    rounds = 0
    has_retried = False
    while True:
        status, output = _run_pip(command, [own[0].constraint for own in pins.values()], show)
        if status == 0:
            return warnings
        was_killed = status < 0
        if was_killed or not pins:
            raise InstallError(output)

        # A network that is back in the next attempt must not cost a pin.
        is_index_down = _INDEX_IS_DOWN in output
        if is_index_down and not has_retried:
            has_retried = True
            continue

        rounds += 1
        blamed = _blamed(output, pins)
        if blamed and rounds <= (_ROUNDS_WITHOUT_INDEX_MAX if is_index_down else _BLAMED_ROUNDS_MAX):
            warnings += [_why_given_up(pins[name][0]) for name in blamed]
            remaining = {name: own[1:] if name in blamed else own for name, own in pins.items()}
        elif any(not pin.wheel for own in pins.values() for pin in own):
            warnings.append("pip cannot install the tested versions here, so it has chosen versions in YAKt's ranges")
            remaining = {name: [pin for pin in own if pin.wheel] for name, own in pins.items()}
        else:
            warnings.append("pip cannot install the newest wheels beside YAKt's together, so it has chosen others")
            remaining = {}
        pins = {name: own for name, own in remaining.items() if own}


def _run_pip(command: "Sequence[str]", constraints: "list[str]", show: "Callable[[str], None]") -> "tuple[int, str]":
    environment = dict(os.environ)
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", suffix=".txt") as file:
        file.write("\n".join(constraints))
        file.flush()

        # The option does not reach the environment in which pip builds a checkout. The first variable does so in
        # older releases of pip, and the second from 25.3 on.
        builds_checkout = any(Path(word.partition("[")[0], CONSTRAINTS).is_file() for word in command)
        if constraints and builds_checkout:
            for variable in ("PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT"):
                own = environment.get(variable) or _configured(command, variable)
                environment[variable] = f"{own} {Path(file.name).as_uri()}".strip()

        lines = []
        with subprocess.Popen(
            [*command, "--disable-pip-version-check", "--constraint", file.name],
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as pip:
            for line in pip.stdout or ():
                lines.append(line)
                show(line)
    return pip.returncode, "".join(lines)


def _configured(command: "Sequence[str]", variable: str) -> str:
    """The value in pip's files that this variable would hide, such as a company's own constraints."""
    option = variable[len("PIP_") :].lower().replace("_", "-")
    listing = [command[0], "-P", "-m", "pip", "config", "list"]
    listed = subprocess.run(listing, capture_output=True, text=True, errors="replace", check=False).stdout
    values = dict(re.findall(rf"(?m)^(\w+)\.{option}='(.*)'$", listed))
    section = next((word for word in command if word in values), "global")
    return str(values.get(section, "")).replace("\\n", " ")


def _blamed(output: str, pins: "dict[str, list[Pin]]") -> "list[str]":
    for pattern in _BLAMES:
        names = {normalized(name) for name in re.findall(pattern, output)} & pins.keys()
        if names:
            return sorted(names)
    return []


def _why_given_up(pin: Pin) -> str:
    if pin.wheel:
        return f"{pin.wheel} is not used: another package rules it out, or its own dependencies are missing"
    versions = " or ".join(line.partition(";")[0].strip() for line in pin.constraint.splitlines())
    return (
        f"pip cannot install the tested {versions} with this index, this Python and the other packages, so it has "
        "chosen a version in YAKt's ranges"
    )


# --- wheels beside YAKt's


def _packaging(module: str) -> Any:
    """pip's own copy of the library, so that a wheel fits here exactly if it does for pip."""
    return import_module(f"pip._vendor.packaging.{module}")


def fitting_wheels(offers: "Iterable[Offer]") -> "dict[str, list[tuple[Any, str]]]":
    """The versions and file names of the wheels that this Python can install, by package, newest first."""
    supported = set(_packaging("tags").sys_tags())
    python = ".".join(map(str, sys.version_info[:3]))
    fitting: dict[str, list[tuple[Any, str]]] = {}
    for offer in offers:
        try:
            name, version, _, tags = _packaging("utils").parse_wheel_filename(offer.wheel)
            pythons = _packaging("specifiers").SpecifierSet(offer.requires_python)
        except ValueError:
            continue  # pip skips such a file too.
        if name != "yakt" and supported & tags and pythons.contains(python):
            fitting.setdefault(name, []).append((version, offer.wheel))
    return {name: sorted(dict(wheels).items(), reverse=True) for name, wheels in fitting.items()}


def _offers_in(directory: Path) -> "Iterator[Offer]":
    for path in sorted(directory.glob("*.whl")):
        try:
            with open_wheel(path) as wheel:
                members = [name for name in wheel.namelist() if re.fullmatch(r"[^/]+\.dist-info/METADATA", name)]
                metadata = b"".join(map(wheel.read, members)).decode(errors="replace")
        except (OSError, zipfile.BadZipFile):
            metadata = ""  # If the package is needed, pip says what is wrong with the file.
        yield Offer(path.name, requires_python_in(metadata))


def differences(offers: "Iterable[Offer]") -> "Iterator[str]":
    """Which packages of this venv would be replaced by offered wheels, and which newer wheels do not fit it."""
    offers = list(offers)
    installed, ranges = _installed_packages()
    fitting = fitting_wheels(offers)
    yield from (UNFIT + wheel for wheel in _newer_unfit_wheels(offers, fitting, installed))
    for name, wheels in sorted(fitting.items()):
        if name not in installed or name not in ranges:
            continue
        allowed = [version for version, _ in wheels if all(one.contains(version, True) for one in ranges[name])]
        present = _packaging("version").Version(installed[name])
        if allowed and allowed[0] != present:
            remark = " (an older version)" if allowed[0] < present else ""
            yield f"{name} {allowed[0]} instead of {present}{remark}"


def _newer_unfit_wheels(
    offers: "Iterable[Offer]", fitting: "dict[str, list[tuple[Any, str]]]", installed: "dict[str, str]"
) -> "Iterator[str]":
    """A fix that was downloaded on a laptop is for that laptop, unless the package is pure Python."""
    for offer in offers:
        try:
            name, version, _, _ = _packaging("utils").parse_wheel_filename(offer.wheel)
        except ValueError:
            continue
        if name in installed and name != "yakt":
            usable = [_packaging("version").Version(installed[name]), *(one for one, _ in fitting.get(name, ()))]
            if version > max(usable):
                yield offer.wheel


def _installed_packages() -> "tuple[dict[str, str], dict[str, list[Any]]]":
    """The versions of the packages that YAKt needs here, and the ranges that the packages require of one another."""
    metadata = import_module("importlib.metadata")
    installed: dict[str, str] = {}
    ranges: dict[str, list[Any]] = {}
    needed = [("yakt", extra) for extra in _EXTRAS_OF_NODES]
    for name, extra in needed:
        try:
            package = metadata.distribution(name)
        except metadata.PackageNotFoundError:
            continue
        installed[name] = package.version
        for requirement in map(_packaging("requirements").Requirement, package.requires or ()):
            if requirement.marker is None or requirement.marker.evaluate({"extra": extra}):
                other = normalized(requirement.name)
                ranges.setdefault(other, []).append(requirement.specifier)
                needed += [(other, one) for one in ("", *requirement.extras) if (other, one) not in needed]
    return installed, ranges


# --- the commands


def can_import(python: str, modules: str) -> bool:
    """Whether the Python with this name or path exists, and has these modules."""
    if shutil.which(python) is None:
        return False
    probe = [python, "-I", "-c", f"import {modules}"]
    return subprocess.call(probe, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) == 0


def add_pip(python: str) -> bool:
    """Give pip to the venv of this Python, as one from uv needs it. Returns whether that venv is now usable."""
    if can_import(python, "ensurepip, tomllib"):
        subprocess.call([python, "-I", "-m", "ensurepip", "--default-pip"], stdout=subprocess.DEVNULL)
    return can_import(python, "pip, tomllib")


def has_packages(venv: Path) -> bool:
    """Whether anything is installed in this venv."""
    return any(venv.glob("lib/*/site-packages/*-info"))


def _create_venv(venv: Path) -> None:
    # tomllib came with Python 3.11. Debian and Ubuntu ship ensurepip in a separate package.
    python = next((name for name in (*PYTHONS, sys.executable) if can_import(name, "ensurepip, tomllib")), None)
    if python is None:
        raise InstallError(
            "this machine has no Python 3.11 or newer with venv, neither as python3 nor under a name such as "
            "python3.11: install one, for example with apt-get install python3.11-venv or dnf install python3.11"
        )
    if subprocess.call([python, "-I", "-m", "venv", str(venv)]) != 0:
        raise InstallError(f"{python} -m venv {venv} has failed")


def _enter_venv(venv: Path) -> None:
    """Continue in the venv's Python, because only that can tell which wheels fit."""
    if Path(sys.prefix).resolve() == venv.resolve() and sys.version_info[:2] >= OLDEST:
        return
    python = str(venv / "bin" / "python")
    has_other_files = venv.exists() and any(venv.iterdir()) and not (venv / "pyvenv.cfg").exists()
    if has_other_files:
        raise InstallError(f"{venv} has files, but is no venv: name a new directory")
    if not can_import(python, "sys"):
        _create_venv(venv)
    elif not can_import(python, "pip") and not add_pip(python):
        # Creating a venv again rewrites its pyvenv.cfg for another Python. Only an empty one has nothing to lose.
        if has_packages(venv):
            raise InstallError(
                f"{venv} has no pip for Python 3.11 or newer: install pip there, or name a new directory"
            )
        for link in venv.glob("bin/python*"):
            link.unlink()
        _create_venv(venv)
    if not (venv / "pyvenv.cfg").exists() or not can_import(python, "pip, tomllib"):
        raise InstallError(f"{venv} is no venv of Python 3.11 or newer with pip: move it away, and repeat the command")
    os.execv(python, [python, "-I", *sys.argv])


def _install_into_venv(arguments: argparse.Namespace) -> None:
    _enter_venv(arguments.directory)
    source = (arguments.wheel or _own_source()).absolute()
    pins = tested_pins(source)
    options = ["--no-index"] if arguments.no_index else []
    if source.is_file():
        options += ["--find-links", str(source.parent)]
        for name, wheels in fitting_wheels(_offers_in(source.parent)).items():
            pins[name] = [Pin(f"{name}=={version}", wheel) for version, wheel in wheels] + pins.get(name, [])
    _pip(["install", *options, f"{source}[{arguments.extras}]"], pins)


def _pip(words: "list[str]", pins: "dict[str, list[Pin]]") -> None:
    command = [sys.executable, "-P", "-m", "pip", *words]
    if {"install", "wheel", "download"}.isdisjoint(words) or "--help" in words:
        os.execv(sys.executable, command)
    for warning in run_pinned(command, pins, _show_result):
        print(WARNING + warning, file=sys.stderr)


def _show_result(line: str) -> None:
    """The errors of an attempt are only shown if it was the last."""
    if line.startswith(("Saved ", "Successfully ", "Would install ")) or "is already installed" in line:
        print(line, end="", flush=True)


def _own_source() -> Path:
    """The checkout or the wheel that contains this file."""
    return Path(os.path.abspath(__file__)).parents[2]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="yakt/install", description="Install YAKt with the tested versions.")
    commands = parser.add_subparsers(dest="command")
    venv = commands.add_parser("venv", help="install YAKt into a venv, which is created if it is missing")
    venv.add_argument("directory", type=Path)
    venv.add_argument("--extras", default="http,shell", help="default: %(default)s")
    venv.add_argument("--no-index", action="store_true", help="use only the wheels beside YAKt's")
    venv.add_argument("--wheel", type=Path, help="install this wheel, and not the one that contains this program")
    commands.add_parser("pip", help="run this Python's pip with the following arguments and the tested versions")
    compare = commands.add_parser("compare", help="for yakt apply: print which packages these wheels would replace")
    compare.add_argument("offers", nargs="*", metavar="WHEEL/REQUIRES_PYTHON")
    return parser


def main() -> None:
    """Run the command that the arguments name."""
    if sys.platform == "win32":
        raise InstallError("the installer does not run on Windows: use it in WSL, or install YAKt with pip")
    if sys.argv[1:2] == ["pip"]:
        if sys.version_info[:2] < OLDEST:
            raise InstallError(f"{sys.executable} is older than Python 3.11: run this with a newer one")
        _pip(sys.argv[2:], tested_pins(_own_source()))
        return

    parser = _parser()
    arguments = parser.parse_args()
    if arguments.command == "venv":
        _install_into_venv(arguments)
    elif arguments.command == "compare":
        for line in differences(Offer(*word.split("/", 1)) for word in arguments.offers):
            print(line)
    else:
        parser.error("give a command")


if __name__ == "__main__":
    try:
        main()
    except (InstallError, OSError, zipfile.BadZipFile) as exc:
        sys.exit(f"yakt: the installation has failed: {str(exc).strip()}")
    except KeyboardInterrupt:
        sys.exit(130)
