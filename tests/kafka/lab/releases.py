"""The releases of Kafka that tests run with, as parameters. CI takes the oldest and the newest, or the newest alone."""

import pytest

from yakt.lab.dev.releases import TRIED

BEFORE_RELEASE = pytest.mark.before_release
OLDEST, *BETWEEN, NEWEST = TRIED
EACH_RELEASE = [OLDEST, *(pytest.param(release, marks=BEFORE_RELEASE) for release in BETWEEN), NEWEST]
OLDEST_AND_NEWEST = [pytest.param(OLDEST, marks=BEFORE_RELEASE), NEWEST]
"""CI takes the newest."""
EACH_BROKER = [
    pytest.param(broker_id, release, marks=[BEFORE_RELEASE] if release in BETWEEN else [])
    for broker_id, release in enumerate(TRIED, 11)
]
"""The brokers of the cluster that most tests share."""
