"""Creates .venv, the virtual environment of this checkout, with the packages that pyproject.toml names.

    python3 tools/_setup.py use      packages to run yakt
    python3 tools/_setup.py tests    packages for the tests and checks, too

This script needs only Python 3.11 with venv and pip. A complete `.venv` contains a copy of the pyproject.toml that it
was created from, `made-for-use.toml` or `made-for-tests.toml`. The scripts tools/yakt, tools/test and tools/yakt-shell
run this file only if that copy is missing or differs. Two processes that run it at the same time take turns, and an
interrupted set-up is completed by the next. Every error is one line on standard error, with exit status 1.

The checkout is not installed as a package. A .pth file with a relative path adds it, so that it can be moved.
"""

# An old Python must be able to parse this file, to say that it is too old.
import fcntl
import os
import shutil
import subprocess
import sys
from collections import deque
from pathlib import Path

OLDEST = (3, 11)
ROOT = Path(__file__).resolve().parent.parent
VENV = ROOT / ".venv"
PYTHON = VENV / "bin" / "python"
PURPOSES = {"use": ("use",), "tests": ("use", "tests")}
COMPILED_EXTRAS = ("kerberos",)
"""These have no wheels, and would need a C compiler, so they are never installed."""


class SetupError(Exception):
    """One line that says what is wrong and what to do."""


def say(line):
    print("yakt: " + line, file=sys.stderr, flush=True)


def new_enough_python():
    """The real path of this Python, or of a newer one on PATH if this is too old.

    If the system replaces its Python later, a link to the real path breaks, and `.venv` is created again. A link to
    `/usr/bin/python3` would lead to another Python, without the packages.
    """
    if sys.version_info >= OLDEST:
        return os.path.realpath(sys.executable)
    for minor in range(20, OLDEST[1] - 1, -1):
        found = shutil.which("python3.%d" % minor)  # noqa: UP031
        if found:
            return os.path.realpath(found)
    raise SetupError(
        "Python %d.%d or newer is needed, %s is %s: install one, or name it, PYTHON=/path/to/python3.11"  # noqa: UP031
        % (*OLDEST, sys.executable, sys.version.split()[0])
    )


def requirements(purpose):
    """The requirements in pyproject.toml; without those of the extras `test` and `lint` for the purpose `use`."""
    import tomllib

    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    extras = {name: one for name, one in project["optional-dependencies"].items() if name not in COMPILED_EXTRAS}
    wanted = [name for name in extras if purpose == "tests" or name not in ("test", "lint")]
    return project["dependencies"] + [requirement for name in wanted for requirement in extras[name]]


def venv_works():
    """Whether `.venv` has a Python that runs, is new enough and has pip."""
    if not os.access(PYTHON, os.X_OK):
        return False
    probe = "import sys, pip; sys.exit(sys.version_info < {!r})".format(OLDEST)  # noqa: UP032
    return subprocess.run([PYTHON, "-P", "-c", probe], capture_output=True, check=False).returncode == 0


def make_venv():
    made = subprocess.run(
        [os.path.realpath(sys.executable), "-P", "-m", "venv", "--clear", str(VENV)],
        capture_output=True,
        text=True,
        check=False,
    )
    if made.returncode != 0:
        output = made.stdout + made.stderr
        if "ensurepip" in output or "No module named" in output:
            version = "{}.{}".format(*sys.version_info[:2])
            raise SetupError(
                f"{sys.executable} cannot create a virtual environment with pip: on Debian and Ubuntu, "
                f"apt-get install python{version}-venv; elsewhere, install Python {version} with venv and pip"
            )
        raise SetupError(f"python -m venv {VENV} failed: {last_line(output)}")
    [library] = (VENV / "lib").glob("python3.*")
    (library / "site-packages" / "checkout.pth").write_text("../../../..\n", encoding="utf-8")


def last_line(output):
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    errors = [line for line in lines if line.startswith("ERROR:")]
    return (errors or lines or ["no output"])[-1]


def install(purpose):
    """Run pip. At a terminal, show which package it is working on."""
    wanted = requirements(purpose)
    say(f"installing {len(wanted)} packages and their dependencies into {VENV} (only once, about a minute)")
    command = [PYTHON, "-P", "-m", "pip", "install", "--disable-pip-version-check", "--no-input", *wanted]
    words = deque(maxlen=200)
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace"
    ) as pip:
        for line in pip.stdout:
            words.append(line)
            step = line.split()
            if sys.stderr.isatty() and step[:1] in (["Collecting"], ["Installing"]):
                print(f"\r\033[Kyakt: {' '.join(step[:2])[:70]}", end="", file=sys.stderr, flush=True)
        if sys.stderr.isatty():
            print("\r\033[K", end="", file=sys.stderr, flush=True)
    if pip.returncode != 0:
        output = "".join(words)
        if "Errno -" in output or "NewConnectionError" in output or "No matching distribution" in output:
            raise SetupError(
                "pip could not download the packages that pyproject.toml names: "
                f"{last_line(output)}; check the network and pip's index, and start again"
            )
        raise SetupError(f"pip install failed: {last_line(output)}")


def set_up(purpose):
    project = (ROOT / "pyproject.toml").read_bytes()
    lock = os.open(ROOT / "tools", os.O_RDONLY)  # locking a directory needs no lock file
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        say("waiting for another process that is creating .venv")
        fcntl.flock(lock, fcntl.LOCK_EX)
    stamps = [VENV / f"made-for-{part}.toml" for part in PURPOSES[purpose]]
    works = venv_works()
    if works and all(stamp.is_file() and stamp.read_bytes() == project for stamp in stamps):
        return  # the process that held the lock has done it
    if not works:
        say(f"creating {VENV}")
        make_venv()
    install(purpose)
    # With PYTHONDONTWRITEBYTECODE, as in many containers, every start would compile the checkout again.
    subprocess.run([PYTHON, "-P", "-m", "compileall", "-qq", ROOT / "yakt"], check=False)
    for stamp in stamps:
        stamp.write_bytes(project)


def main():
    purpose = sys.argv[1] if len(sys.argv) == 2 else ""
    if purpose not in PURPOSES:
        raise SetupError("usage: _setup.py use | tests")
    python = new_enough_python()
    if sys.version_info < OLDEST:
        os.execv(python, [python, os.path.abspath(__file__), purpose])
    set_up(purpose)


if __name__ == "__main__":
    try:
        main()
    except SetupError as exc:
        say(str(exc))
        sys.exit(1)
    except OSError as exc:
        say(f"cannot create {VENV}: {exc}")
        sys.exit(1)
    except KeyboardInterrupt:
        say("interrupted; start again to continue")
        sys.exit(130)
