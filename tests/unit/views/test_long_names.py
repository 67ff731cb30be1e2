"""Names as long as real ones stay apart, and inside their space."""

from xml.etree import ElementTree

import pytest

from labkit.views.common.svg import Drawing, fit_name

POD = "kubernetes-bootcamp-frontend-7d9c5b8f64-x2k9q"


@pytest.mark.parametrize("width", [70, 130, 220])
def test_a_shortened_name_keeps_the_end_that_tells_pods_apart(width):
    name = fit_name(POD, width, 13)
    assert name.startswith("k")
    assert name.endswith("x2k9q")
    assert 8 * len(name) < width


def test_a_long_title_ends_before_the_facts():
    drawing = Drawing(940, "", "")
    drawing.heading(14, 26, f"Layers of container nginx-sidecar of Pod {POD}", "a fact · " * 12)
    texts = list(ElementTree.fromstring(drawing.markup()))
    assert texts[0].text.endswith("x2k9q")
    assert sum(0.56 * float(text.get("font-size")) * len(text.text) for text in texts) < 912


def test_a_shortened_name_leaves_room_for_its_wide_ellipsis():
    assert fit_name("lb-cache-1", 78, 11.5) == "lb-cache-1"
    assert fit_name("hostmode.zp7zve181ms387njucmpp739h", 78, 11.5) == "hos…p739h"
