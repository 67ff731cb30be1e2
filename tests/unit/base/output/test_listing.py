"""Lists of names in messages."""

import pytest

from labkit.base.output.listing import join_names


@pytest.mark.parametrize(
    ("names", "text"), [("", ""), ("a", "a"), ("ab", "a and b"), ("abc", "a, b and c")]
)
def test_names_are_joined_as_in_a_sentence(names, text):
    assert join_names(list(names)) == text
