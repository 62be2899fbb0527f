"""The packages that the HTTP listener needs. Without the extra `http`, an installed YAKt lacks them."""

from yakt.extras import HTTP_PACKAGES, command_to_install, missing_packages


def install_command() -> str | None:
    """The command that installs the missing packages; None if all are installed."""
    missing = missing_packages(HTTP_PACKAGES)
    return command_to_install(*missing) if missing else None


def missing_packages_problem() -> str | None:
    """Why a node with the table `[http]` cannot start here, with the place in its file; None if it can."""
    install = install_command()
    return install and f"HTTP needs more packages: {install}; or remove the table [http] @ $.http"
