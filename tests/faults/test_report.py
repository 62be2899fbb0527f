from xml.etree import ElementTree

from tests.faults.example import example
from tests.faults.picture import COLORS, draw


def test_the_picture_has_an_outage_below_its_fault_and_hides_no_fault_behind_another():
    svg = ElementTree.fromstring(draw("<seed> & 1", example("20 80 cut 11 all; 30 9 pause 11", outage=(20, 100))))
    _legend, cut, pause = (one.attrib for one in svg if one.get("fill") == COLORS["fault"])
    _legend, outage = (one.attrib for one in svg if one.get("fill") == COLORS["no writes"])
    assert (outage["x"], outage["width"]) == (cut["x"], cut["width"])
    assert int(cut["y"]) < int(pause["y"]) < int(outage["y"])
    assert {"<seed> & 1", "cut all", "orders:7"} < {one.text for one in svg}
