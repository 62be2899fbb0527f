"""Programs that were written for release 0.3.0 may import these names from here."""

from yakt.lab.dev.client_config import LIBRARIES, client_config

__all__ = ["LIBRARIES", "client_config"]
