"""The releases of Kafka that tests run with, as parameters. CI takes the oldest and the newest, or the newest alone."""

import pytest

from yakt.lab.dev.releases import TRIED

BEFORE_RELEASE = pytest.mark.before_release
OLDEST, *BETWEEN, NEWEST = TRIED
OLDEST_KRAFT = "3.3.2"
"""The oldest release for `yakt roll`. Its brokers cannot run on YAKt."""
EACH_RELEASE = [OLDEST, *(pytest.param(release, marks=BEFORE_RELEASE) for release in BETWEEN), NEWEST]
EACH_RELEASE_NEWEST_IN_CI = [*(pytest.param(release, marks=BEFORE_RELEASE) for release in (OLDEST, *BETWEEN)), NEWEST]
OLDEST_AND_NEWEST = [pytest.param(OLDEST, marks=BEFORE_RELEASE), NEWEST]
"""CI takes the newest."""
SHARED = (OLDEST, BETWEEN[0], NEWEST)
"""The releases of the brokers 11, 12 and 13 of the cluster that most tests share."""
EACH_BROKER = [
    pytest.param(broker_id, release, marks=[BEFORE_RELEASE] if release in BETWEEN else [])
    for broker_id, release in enumerate(SHARED, 11)
]
