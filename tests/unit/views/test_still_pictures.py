"""Drawings fit the page that they stand in."""

import pytest

from labkit.views.common.svg import Drawing


@pytest.mark.parametrize(("width", "says_size"), [(940, False), (500, True)])
def test_a_wide_drawing_leaves_its_size_to_the_page(width, says_size):
    head = Drawing(width, "title", "words").document(100).partition(">")[0]
    assert f'viewBox="0 0 {width} 100"' in head
    assert (" width=" in head, " height=" in head) == (says_size, says_size)
