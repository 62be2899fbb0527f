"""Unpacks tar files on every supported Python."""

import tarfile

ONLY_DATA = {"filter": "data"} if hasattr(tarfile, "data_filter") else {}
"""Options for `extractall`. Filters are new in Python 3.11.4, and 3.12 warns if there is none."""
