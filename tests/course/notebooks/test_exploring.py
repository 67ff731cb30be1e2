"""Seeded walks of the learner whose moves nobody has scripted (explorer.py)."""

import pytest

from tests.support.learners.explorer import explore_seeds, parts_with_views
from tests.support.seed import SEED

pytestmark = pytest.mark.namespaces


@pytest.mark.parametrize(
    "place",
    [
        pytest.param("04.2", marks=pytest.mark.long),
        *(pytest.param(place, marks=pytest.mark.release) for place in ("15.2", "16.1")),
    ],
)
def test_one_click_leads_on_from_any_move(place):
    assert not explore_seeds([place], range(SEED, SEED + 3), lambda text: None)


@pytest.mark.slow
@pytest.mark.parametrize("place", sorted(set(parts_with_views())))
def test_each_part_with_a_view_survives_a_walk(place):
    assert not explore_seeds([place], [SEED], lambda text: None)
