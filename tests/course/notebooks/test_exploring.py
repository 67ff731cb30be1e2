"""Seeded walks of the learner whose moves nobody has scripted (explorer.py)."""

import pytest

from tests.support.learners.explorer import explore_seeds, parts_with_views
from tests.support.seed import SEED

pytestmark = pytest.mark.namespaces
TIERS = {"04.2": pytest.mark.long, "15.2": pytest.mark.release, "16.1": pytest.mark.release}


@pytest.mark.parametrize(
    "place",
    [
        pytest.param(place, marks=TIERS.get(place, pytest.mark.slow))
        for place in sorted({*parts_with_views(), *TIERS})
    ],
)
def test_one_click_leads_on_from_any_move(place):
    assert not explore_seeds([place], [SEED], lambda text: None)
