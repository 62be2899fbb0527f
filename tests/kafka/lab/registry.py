"""Apicurio Registry, a schema registry that stores its state in Kafka topics. Maven downloads it once."""

import hashlib
import os
import shutil
import tarfile
import tempfile
from pathlib import Path

from tests.kafka.lab.extra_jars import copy_from_maven
from tests.support.archives import ONLY_DATA
from yakt.errors import ConfigError
from yakt.lab.dev.releases import cache_directory, java_major

VERSION = "3.3.3"
ARTIFACT = f"io.apicurio:apicurio-registry-app:{VERSION}:tar.gz:all"
SHA256 = "8bc6751c76d963734224b01d5e7f84ccb3cb61c87d3bd77c36c35f10a5cbed63"
JAVA_MIN = 21


def find_java() -> str:
    """A Java that can run the registry, which may be newer than the default one. Raises ConfigError."""
    homes = [*filter(None, [os.environ.get("JAVA_HOME")]), *Path("/usr/lib/jvm").glob("*")]
    for directory in [*os.get_exec_path(), *(f"{home}/bin" for home in homes)]:
        java = shutil.which("java", path=directory)
        if java is not None and (java_major(java) or 0) >= JAVA_MIN:
            return java
    raise ConfigError([f"Apicurio Registry {VERSION} needs Java {JAVA_MIN} or newer on the PATH or in JAVA_HOME"])


def find_registry() -> Path:
    """The jar that starts the registry. Downloads it if necessary. Raises ConfigError."""
    directory = cache_directory() / f"apicurio-{VERSION}"
    if not directory.exists():
        if shutil.which("mvn") is None:
            raise ConfigError(["Apicurio Registry is missing; install Maven to download it (apt-get install maven)"])
        directory.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=directory.parent) as temporary:
            _download(Path(temporary)).rename(directory)
    return directory / "quarkus-run.jar"


def _download(directory: Path) -> Path:
    """Returns the directory into which the archive was unpacked."""
    copy_from_maven(ARTIFACT, directory)
    [path] = directory.glob("*.tar.gz")
    if (found := hashlib.sha256(path.read_bytes()).hexdigest()) != SHA256:
        raise ConfigError([f"{ARTIFACT} has the SHA-256 checksum {found}, but {SHA256} was expected"])
    with tarfile.open(path) as archive:
        archive.extractall(directory / "unpacked", **ONLY_DATA)
    return directory / "unpacked"
