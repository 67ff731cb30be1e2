"""The options of `labkit grade`."""

import pytest

from labkit.client.selection import Selection
from labkit.instructor.gradebook.grade_cli import read_options


@pytest.mark.parametrize(
    ("given", "deadline"),
    [
        ("2026-11-03", "2026-11-03 23:59:59"),
        ("2026-11-03 12:00", "2026-11-03 12:00:59"),
        ("2026-11-03T12:00:00", "2026-11-03 12:00:00"),
    ],
)
def test_a_deadline_includes_the_whole_day_or_minute_that_it_names(given, deadline):
    options = read_options(
        ["--submissions", "in", "--out", "out", "--due", given, "exercise"],
        Selection.from_environment(),
    )
    assert options.due == deadline
