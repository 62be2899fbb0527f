"""Compiles a Java program once for each machine. Java's source launcher would spend seconds on it at each start."""

import hashlib
import os
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

from yakt.lab.dev.releases import cache_directory

_JAVAC = ("javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-source", "17", "-target", "17", "-nowarn")


def classes_of(source: Path) -> Path:
    """The directory with the classes of a source file that needs only the JDK."""
    digest = hashlib.sha256(source.read_bytes()).hexdigest()[:12]
    classes = cache_directory() / "classes" / f"{source.stem}-{digest}"
    if classes.exists():
        return classes
    classes.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=classes.parent) as scratch:
        new = Path(scratch, "new")
        done = subprocess.run([*_JAVAC, "-d", new, source], capture_output=True, text=True, timeout=600)
        assert done.returncode == 0, done.stderr
        with suppress(OSError):  # Another worker was faster.
            new.rename(classes)
    return classes


def with_classes(command: list[str], source: Path) -> list[str]:
    """Append the classes of a source file to the class path of a Java command. A class-data archive stays valid."""
    at = command.index("-cp") + 1
    return [*command[:at], f"{command[at]}{os.pathsep}{classes_of(source)}", *command[at + 1 :]]
