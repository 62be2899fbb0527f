"""Downloads the jars that the tests need, before any test waits for them: `python -m tests.kafka.lab.download`."""

from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.registry import find_registry
from tests.kafka.lab.releases import OLDEST_KRAFT
from tests.kafka.lab.streams import find_streams
from tests.kafka.suite.jars import find_jars
from yakt.lab.dev.releases import DEFAULT, TRIED, cached_release, find_release

if __name__ == "__main__":
    for version in TRIED:
        with_class_data(find_release(version, print))
    with_class_data(cached_release(OLDEST_KRAFT, print))
    find_streams(find_release(DEFAULT, print))
    find_registry()
    find_jars(DEFAULT)
