"""A forgotten loop must not fill a student's disk; who asks for Docker's default gets it."""

from __future__ import annotations

import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.engine.core.log_drivers import DEFAULT_LOG_LIMITS, log_limits
from labkit.host.engine.model.host_config import LogConfig


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, DEFAULT_LOG_LIMITS),
        ({"max-size": "-1"}, (-1, 1)),
        ({"max-size": "10m"}, (10 << 20, 1)),
        ({"max-size": "10m", "max-file": "3"}, (10 << 20, 3)),
        ({"labels": "a"}, DEFAULT_LOG_LIMITS),
    ],
)
def test_a_log_is_bounded_unless_asked_otherwise(
    options: dict[str, str], expected: tuple[int, int]
) -> None:
    assert log_limits(LogConfig(type="json-file", config=options)) == expected


def test_max_file_without_max_size_keeps_the_default_limits() -> None:
    assert log_limits(LogConfig(type="json-file", config={"max-file": "3"})) == DEFAULT_LOG_LIMITS


def test_max_file_below_one_is_refused() -> None:
    with pytest.raises(InvalidParameter, match="max-file cannot be less than 1"):
        log_limits(LogConfig(type="json-file", config={"max-file": "0"}))
