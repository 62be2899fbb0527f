"""Reads the wheel of `--wheel`, and finds those of its dependencies beside it."""

import hashlib
import re
import zipfile
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from yakt import __version__
from yakt.ops.apply.goal import Release
from yakt.ops.apply.ports import StoppedError

_NAME = re.compile(r"yakt-([0-9][A-Za-z0-9.+!_]*)-.+\.whl")
_REQUIREMENT = re.compile(r"(?m)^Requires-Dist: *([A-Za-z0-9._-]+)(.*)")
_UNUSED_EXTRA = re.compile(r"""extra *== *["'](?!(http|shell|kerberos|pkcs12)["'])""")
_ON_EVERY_NODE = re.compile(r"""[^;]*(; *extra *== *["'](http|shell)["']\s*)?""")
_TEXT_BYTES_MAX = 16 << 20


class Wheels(NamedTuple):
    """YAKt's wheel, and the others that hosts get. `need_no_index`: all of YAKt's own requirements are among them."""

    main: Path
    release: Release
    dependencies: Sequence[Path]
    need_no_index: bool


def read_wheels(main: Path) -> Wheels:
    """Raises StoppedError."""
    name = _NAME.fullmatch(main.name)
    if name is None:
        example = f"yakt-{__version__}-py3-none-any.whl"
        raise StoppedError(f"--wheel {main} is not a wheel of YAKt: give a file such as {example}")

    # `release_in` in scripts/release.sh computes the same from an installed RECORD.
    lines = _dist_info(main, "RECORD").splitlines()
    hashed = sorted(f"{line}\n" for line in lines if re.match(r"yakt/.*,sha256=", line) and ".pyc," not in line)
    release = Release(name[1], hashlib.sha256("".join(hashed).encode()).hexdigest())

    dependencies = _dependencies(main)
    always_needed = {package for package, conditions in _requirements(main) if _ON_EVERY_NODE.fullmatch(conditions)}
    return Wheels(main, release, dependencies, need_no_index=always_needed <= set(map(_package_of, dependencies)))


def _dependencies(main: Path) -> list[Path]:
    """The directory may have any other downloads too. Each host's pip chooses among versions and platforms."""
    beside = [path for path in sorted(main.parent.glob("*.whl")) if _package_of(path) != "yakt"]
    found = [main]
    for wheel in found:
        needed = {package for package, _ in _requirements(wheel)}
        found += [path for path in beside if _package_of(path) in needed and path not in found]
    return found[1:]


def _requirements(wheel: Path) -> list[tuple[str, str]]:
    listed = _REQUIREMENT.findall(_dist_info(wheel, "METADATA"))
    return [(_normalized(name), conditions) for name, conditions in listed if not _UNUSED_EXTRA.search(conditions)]


def _package_of(wheel: Path) -> str:
    return _normalized(wheel.name.partition("-")[0])


def _normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def _dist_info(wheel: Path, name: str) -> str:
    try:
        with zipfile.ZipFile(wheel) as archive:
            [member] = [path for path in archive.namelist() if re.fullmatch(rf"[^/]+\.dist-info/{name}", path)]
            with archive.open(member) as file:
                return file.read(_TEXT_BYTES_MAX).decode()
    except OSError as exc:
        raise StoppedError(f"{wheel} cannot be read: {exc.strerror}") from None
    except (zipfile.BadZipFile, zlib.error, ValueError):
        raise StoppedError(f"{wheel} is damaged, or is no wheel: build or download it again") from None
