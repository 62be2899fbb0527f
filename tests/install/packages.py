"""Tiny packages, and a package index that is a directory."""

import os
import subprocess
import sys
import zipfile
from importlib.util import find_spec
from pathlib import Path

ROOT = Path(__file__).parents[2]
INSTALLER = "yakt/install/__main__.py"
PYTHON = sys.executable
BROKEN = "raise SystemExit('a broken release')"


def write_wheel(directory, name, version, *requirements, code="", tag="py3-none-any", python=">=3", files=None):
    """The package's one module has `VERSION`."""
    info = f"{name}-{version}.dist-info"
    fields = [f"Name: {name}", f"Version: {version}", f"Requires-Python: {python}"]
    fields += [f"Provides-Extra: {extra}" for extra in ("http", "shell", "pkcs12")]
    fields += [f"Requires-Dist: {requirement}" for requirement in requirements]
    members = {
        f"{name}/__init__.py": f"VERSION = {version!r}\n{code}\n",
        **(files or {}),
        f"{info}/METADATA": "\n".join(["Metadata-Version: 2.1", *fields, ""]),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {tag}\n",
    }
    members[f"{info}/RECORD"] = "".join(f"{path},sha256={version},1\n" for path in members)

    directory.mkdir(parents=True, exist_ok=True)
    path = directory / f"{name}-{version}-{tag}.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for member, text in members.items():
            wheel.writestr(member, text)
    return path


def write_yakt(directory, version="1.0", constraints="direct==1.0  # via yakt\nindirect==1.0  # via direct\n"):
    """A YAKt that needs `direct`, which needs `indirect`. Without constraints, it is like 0.10.0."""
    files = {INSTALLER: (ROOT / INSTALLER).read_text(), "yakt/constraints.txt": constraints} if constraints else {}
    requirements = ("direct<9", "cryptography; extra == 'pkcs12'", "backport; python_version < '3'")
    return write_wheel(directory, "yakt", version, *requirements, code="import direct, indirect", files=files)


class Index:
    """The only index of every pip that the test starts. At first, it has version 1.0 of both dependencies."""

    def __init__(self, directory, monkeypatch):
        self._directory = directory
        for variable in [name for name in os.environ if name.startswith("PIP_")]:
            monkeypatch.delenv(variable)
        monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
        monkeypatch.setenv("PIP_NO_CACHE_DIR", "1")
        monkeypatch.setenv("PIP_INDEX_URL", directory.as_uri())
        self.publish("direct", "1.0", "indirect")
        self.publish("indirect", "1.0")

    def publish(self, name, version, *requirements, **options):
        write_wheel(self._directory / name, name, version, *requirements, **options)
        self.list_files(name)

    def hide(self, name, version):
        self.file(name, version).unlink()
        self.list_files(name)

    def file(self, name, version):
        return self._directory / name / f"{name}-{version}-py3-none-any.whl"

    def list_files(self, name):
        files = sorted((self._directory / name).glob(f"{name}-*"))
        links = "".join(f'<a href="{file.name}">{file.name}</a>\n' for file in files)
        (self._directory / name / "index.html").write_text(f"<!DOCTYPE html>\n{links}")


def versions_in(venv):
    """The versions of YAKt's two dependencies. A broken one fails."""
    code = "import direct, indirect; print(direct.VERSION, indirect.VERSION)"
    return subprocess.check_output([Path(venv, "bin/python"), "-I", "-c", code], text=True).strip()


def write_python(directory, name, *, lacks=None):
    """A Python that logs its name when it creates a venv. That venv borrows the tests' pip, which saves seconds."""
    directory.mkdir(exist_ok=True)
    borrowed = directory / "borrowed"
    if not borrowed.exists():
        borrowed.mkdir()
        (borrowed / "pip").symlink_to(Path(find_spec("pip").origin).parent)
    refusal = f"*{lacks}*) exit 1 ;;" if lacks else ""
    (directory / name).write_text(f"""#!/bin/sh
case "$*" in
    {refusal}
    *"-m venv "*)
        echo {name} >> {directory}/log
        {PYTHON} "$@" --without-pip
        for venv; do :; done
        echo {borrowed} > "$(echo "$venv"/lib/*/site-packages)/pip.pth" ;;
    *) exec {PYTHON} "$@" ;;
esac
""")
    (directory / name).chmod(0o755)
