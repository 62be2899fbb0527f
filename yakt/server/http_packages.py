"""The packages that the HTTP listener needs. Without the extra `http`, an installed YAKt lacks them."""

import importlib.util
import sys

HTTP_PACKAGES = ("hypercorn", "prometheus_client", "starlette")


def install_command() -> str | None:
    """The command that installs the missing packages; None if all are installed."""
    missing = [name for name in HTTP_PACKAGES if importlib.util.find_spec(name) is None]
    return f"{sys.executable} -m pip install {' '.join(missing)}" if missing else None


def missing_packages_problem() -> str | None:
    """Why a node with the table `[http]` cannot start here, with the place in its file; None if it can."""
    install = install_command()
    return install and f"HTTP needs more packages: {install}; or remove the table [http] @ $.http"
