"""The manual has every key of labkit.toml, and every step and result of `labkit load`."""

import re
from pathlib import Path
from typing import get_args

import pytest

from labkit.client.targets.disturbances.run import _DISTURBANCES
from labkit.load.application import EXAMPLES
from labkit.load.results import DisturbanceVerdict
from labkit.load.scenario_table import StepTable
from labkit.load.steps import RELEASE_STEPS
from labkit.load.writes import State

DOCS = Path(__file__).parents[3] / "docs"


def first_column(page, heading):
    """Return the names in the first column of the tables that begin with `heading`."""
    text = (DOCS / page).read_text(encoding="utf-8")
    tables = re.findall(rf"(?m)^\| {heading} \|.*\n((?:\|.*\n)+)", text)
    cells = re.findall(r"(?m)^\| (.*?) \|", "".join(tables))
    return re.findall(r"`([\w-]+)`", " ".join(cells))


def test_each_key_of_the_file_is_in_the_example_or_in_a_table():
    page = "application-reference.md"
    example = (DOCS / page).read_text(encoding="utf-8").split("```")[1]
    keys = {*re.findall(r"(?m)^(\w+) = ", example), *first_column(page, "(?:optional )?key")}
    assert keys == {*EXAMPLES, *StepTable.__annotations__} - {"request"}


@pytest.mark.parametrize(
    ("heading", "names"),
    [
        ("name", _DISTURBANCES),
        ("step", RELEASE_STEPS),
        ("result", get_args(DisturbanceVerdict)),
        ("state", (*State, "unknown")),
    ],
)
def test_a_table_has_the_names_of_the_code_in_their_order(heading, names):
    assert first_column("fault-injection.md", heading) == list(names)
