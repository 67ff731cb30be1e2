"""What nodes are told of their overlays when something has changed: only that."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.daemon.swarm.protocol import patch, patched

pytestmark = pytest.mark.long

VALUES = st.recursive(
    st.integers() | st.text(max_size=3) | st.lists(st.integers(), max_size=3),
    lambda inner: st.dictionaries(st.text("abc", max_size=2), inner, max_size=4),
    max_leaves=12,
)
OBJECTS = st.dictionaries(st.text("abc", max_size=2), VALUES, max_size=4)


@given(OBJECTS, OBJECTS)
def test_applying_a_patch_to_the_old_value_gives_the_new_value(before: dict, now: dict) -> None:
    snapshot = repr(before)
    assert patched(before, patch(before, now, {})) == now
    assert patched({}, patch({}, now, {})) == now
    assert patch(now, now, {}) == {}
    assert repr(before) == snapshot


def test_adding_one_peer_gives_a_patch_of_one_entry() -> None:
    before = {"n": {"peers": {f"10.0.0.{n}": "a" for n in range(100)}, "names": {"web": ["x"]}}}
    now = {"n": {"peers": {**before["n"]["peers"], "10.0.1.1": "b"}, "names": {"web": ["x"]}}}
    assert patch(before, now, {}) == {"n": {"peers": {"10.0.1.1": "b"}}}
