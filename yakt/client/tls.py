"""How a client uses TLS: the files that the command line, a program or the environment names.

`ssl` takes longer to import than a command takes to answer, so that is left until it is needed.
"""

import os
from typing import TYPE_CHECKING, TypeAlias

from yakt.line.program_options import OptionError

if TYPE_CHECKING:
    import ssl
    from pathlib import Path

File: TypeAlias = "str | Path | None"

_HOSTNAME_MISMATCH = 62
"""OpenSSL's X509_V_ERR_HOSTNAME_MISMATCH."""


def find_tls(ca: File = None, cert: File = None, key: File = None) -> "ssl.SSLContext | None":
    """Create the TLS context of a client, or return None if it does not use TLS.

    `ca` has the trusted CAs, by default those of the system. `cert` and `key` are the client's certificate and key
    for mTLS; both may be in one file. What is not given is taken from `$YAKT_CA`, `$YAKT_CERT` and `$YAKT_KEY`.
    Without any of them there is no TLS. Raises ValueError for a file that cannot be used.
    """
    ca, cert, key = (
        given or os.environ.get(name) for given, name in ((ca, "YAKT_CA"), (cert, "YAKT_CERT"), (key, "YAKT_KEY"))
    )
    if not (ca or cert or key):
        return None
    if any("PRIVATE KEY-" in str(file) for file in (ca, cert, key)):  # The errors below would repeat it.
        raise OptionError("a private key was given in place of a file's name: save it in a file, and name that")
    if key and not cert:
        raise OptionError("a key needs its certificate: --cert or $YAKT_CERT")
    import ssl
    from pathlib import Path

    from yakt.net import pem_files

    try:
        context = ssl.create_default_context(cafile=ca)
    except OSError as exc:
        raise OptionError(str(pem_files.unusable("authorities", Path(ca)) if ca else exc)) from None
    context.verify_flags = pem_files.VERIFY_FLAGS
    try:
        if cert:
            pem_files.load_certificate(context, Path(cert), Path(key or cert))
    except pem_files.CredentialsError as exc:
        advice = "; name the key with --key or $YAKT_KEY" if exc.part == "key" and not key else ""
        raise OptionError(f"{exc}{advice}") from None
    return context


def server_names(host: str) -> list[str]:
    """The names that the certificate of this host may have, to be tried in turn while `is_other_name`.

    A final dot does not count, but OpenSSL compares it. Few certificates have one.
    """
    return [host.removesuffix("."), host] if host.endswith(".") else [host]


def is_other_name(exc: BaseException | None) -> bool:
    """Whether a handshake has failed because the certificate is for other hosts."""
    return getattr(exc, "verify_code", None) == _HOSTNAME_MISMATCH


def choose_for_process(ca: File = None, cert: File = None, key: File = None) -> None:
    """Have all connections of this process use these files, and not those that the environment names.

    Raises ValueError as `find_tls` does.
    """
    for name, file in (("YAKT_CA", ca), ("YAKT_CERT", cert), ("YAKT_KEY", key)):
        if file:
            os.environ[name] = str(file)
        else:
            os.environ.pop(name, None)
    find_tls()
