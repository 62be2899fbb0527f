"""Controllers that follow without a vote register themselves; the quorum's own nodes are not theirs to speak for."""

import pytest

from tests.controller.cluster import Cluster
from yakt.errors import RefusedError
from yakt.ids import Uuid
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata import records as r
from yakt.metadata.features import METADATA_VERSION
from yakt.queries.answer import answer

POINT = r.ControllerEndpoint("CONTROLLER", "127.0.0.1", 9093, 0)


def registration(controller_id: int = 3000, start: int = 1, most: int = 25) -> c.RegisterController:
    return c.RegisterController(
        controller_id, Uuid(bytes([start]) * 16), (POINT,), (r.ControllerFeature(METADATA_VERSION, 7, most),)
    )


def test_it_is_listed_and_written_again_only_when_it_says_something_else() -> None:
    cluster = Cluster()
    cluster.do(registration())
    [row] = answer(cluster.image, q.ListControllers()).rows
    assert [row.pairs[key] for key in ("id", "host", "port")] == [3000, "127.0.0.1", 9093]
    end = cluster.active.end_offset
    cluster.do(registration())
    assert cluster.active.end_offset == end
    cluster.do(registration(start=2))
    assert cluster.active.end_offset > end


@pytest.mark.parametrize(
    ("controller_id", "why"), [(92, "controller id 92 is taken by a voter"), (-1, "controller id -1 is not valid")]
)
def test_whom_it_may_not_speak_for(controller_id: int, why: str) -> None:
    cluster = Cluster()
    with pytest.raises(RefusedError, match=why) as caught:
        cluster.do(registration(controller_id))
    assert caught.value.kafka == 42


def test_a_level_that_it_cannot_read_is_out_of_reach() -> None:
    cluster = Cluster()
    for voter in (91, 92, 93):
        record = r.RegisterControllerRecord(
            voter, Uuid(bytes(16)), False, (POINT,), (r.ControllerFeature(METADATA_VERSION, 19, 21),)
        )
        cluster.active.register_controllers((record,), cluster.now, cluster.now_ms)  # type: ignore[arg-type]
    cluster.do(c.SetFeatures((c.FeatureChange(METADATA_VERSION, 20, "safe"),)))
    cluster.do(registration(most=20))
    with pytest.raises(RefusedError, match="Controller 3000 only supports versions 7-20"):
        cluster.do(c.SetFeatures((c.FeatureChange(METADATA_VERSION, 21),)))


def test_a_controller_that_is_gone_is_unregistered_from_level_33_on() -> None:
    def refusal_of(controller_id: int) -> int | None:
        with pytest.raises(RefusedError) as caught:
            cluster.do(c.UnregisterController(controller_id))
        return caught.value.kafka

    cluster = Cluster()
    cluster.do(registration(most=33))
    cluster.write(
        r.FeatureLevelRecord(METADATA_VERSION, 32), r.RegisterControllerRecord(92, Uuid(bytes(16)), False, (), ())
    )
    assert refusal_of(3000) == 35
    cluster.write(r.FeatureLevelRecord(METADATA_VERSION, 33))
    assert [refusal_of(one) for one in (cluster.settings.node_id, 92, 3001)] == [42, 42, 136]
    cluster.do(c.UnregisterController(3000))
    assert [list(image.controllers.all_keys()) for image in (cluster.image, cluster.reload())] == [[92], [92]]
