"""The manual explains every key of an instructor's files.

The code has the keys without their explanations, so these tables are not generated.
"""

import re
from dataclasses import fields
from pathlib import Path

import pytest

from labkit.grading.needs import KNOWN_NEEDS
from labkit.instructor.gradebook.policy import LateRule
from labkit.lessons.checks import exercise
from labkit.lessons.tutor import needs
from labkit.records.course import course_config

DOCS = Path(__file__).parents[3] / "docs"
KEYS = {
    "courses.md#course.toml": f"{course_config._KEYS} {course_config._SECTION_KEYS}".split(),
    "writing-exercises.md#exercise.toml": [*exercise._KEYS, *KNOWN_NEEDS],
    "chapters.md#Needs": list(needs._NEEDS),
}


def section(place):
    page, heading = place.split("#")
    text = (DOCS / page).read_text(encoding="utf-8")
    return text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]


@pytest.mark.parametrize("place", KEYS)
def test_a_table_has_every_key(place):
    rows = "\n".join(re.findall(r"(?m)^\|.*", section(place)))
    assert not set(KEYS[place]) - set(re.findall(r"`\[*([\w-]+)", rows))


def test_the_example_of_a_policy_has_every_key_of_the_late_rule():
    example = section("gradebook.md#Late work, extensions and bonus points")
    assert set(re.findall(r"(?m)^(\w+) = ", example)) == {key.name for key in fields(LateRule)}
