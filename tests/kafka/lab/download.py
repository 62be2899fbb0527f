"""Downloads the jars that the tests need, before any test waits for them: `python -m tests.kafka.lab.download`."""

import os
from concurrent.futures import ThreadPoolExecutor

from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.registry import find_registry
from tests.kafka.lab.releases import BETWEEN
from tests.kafka.lab.streams import find_streams
from tests.kafka.suite.jars import QUICK_START, find_jars
from yakt.lab.dev.releases import DEFAULT, TRIED, find_release


def prepare_all():
    """Build the archives of two releases at a time, while the downloads go on.

    The downloads themselves run in turn, because Maven does not lock the files of its local repository.
    """
    os.environ.setdefault("MAVEN_OPTS", " ".join(QUICK_START))
    with ThreadPoolExecutor(2) as pool:
        with_archives = [version for version in TRIED if version not in BETWEEN]
        archives = [pool.submit(with_class_data, find_release(version, print)) for version in with_archives]
        for version in BETWEEN:
            find_release(version, print)
        find_streams(find_release(DEFAULT, print))
        find_registry()
        find_jars(DEFAULT)
        for archive in archives:
            archive.result()


if __name__ == "__main__":
    prepare_all()
