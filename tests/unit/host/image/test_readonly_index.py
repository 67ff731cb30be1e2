"""Reading another store's index changes nothing there."""

import pytest

from labkit.base.errors import SystemFailure
from labkit.host.image.store.index import ImageIndex


def test_a_missing_index_is_not_created(tmp_path):
    """An empty one in the grader's store would keep every later sandbox from starting."""
    with pytest.raises(SystemFailure, match="cannot read the shared image index"):
        ImageIndex(tmp_path / "image.db", readonly=True)
    assert list(tmp_path.iterdir()) == []
