"""Warns if checksums are computed in pure Python. A node would then miss its timeouts for any large batch."""

import google_crc32c

from yakt.logger import logger


def warn_of_slow_crc() -> None:
    """To be called once, before the log is read."""
    if google_crc32c.implementation != "c":
        logger.warning(
            "checksums are very slow, because the package google-crc32c lacks its C extension, as it can with musl",
            advice="run this node on a Linux with glibc, and install google-crc32c from a wheel",
        )
