"""The parsing of timestamps from the engine and the API."""

import pytest

from labkit.base.kubeapi.timestamps import seconds_of, stamp


def test_a_timestamp_is_truncated_to_seconds():
    assert stamp(seconds_of("2026-12-24T06:30:00.999999999Z")) == "2026-12-24T06:30:00Z"


@pytest.mark.parametrize("text", [None, "", "yesterday", "0001-01-01T00:00:00Z"])
def test_a_missing_invalid_or_zero_time_gives_the_default(text):
    assert seconds_of(text, 7.0) == 7.0
