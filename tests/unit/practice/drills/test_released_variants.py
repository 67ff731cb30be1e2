"""The guard of students' marks: no released list of variants changes, and no variant's values.

released_variants.txt has each released variant's application and evidence for one seed of values.
"""

import subprocess
import tomllib
from pathlib import Path

import pytest

from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.catalog import INCIDENT_OF
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.variants import find_offer
from labkit.records.course.incident_files import read_variant_lists
from labkit.records.course.incident_question import incident_names
from labkit.records.course.notebook_file import parse_notebook
from tests.support.releases import since
from tests.tools.incidents import EXERCISES, incidents_of

PINNED = Path(__file__).with_name("released_variants.txt").read_text().splitlines()
each_exercise = pytest.mark.parametrize("folder", EXERCISES, ids=lambda folder: folder.name)


def line_of(variant):
    drill = Drill(7, (variant,), INCIDENT_OF[variant].suffix)
    return f"{variant} {drill.values['app']} {evidence_of(drill).answer}"


def released_file(commit, folder, name):
    command = ["git", "show", f"{commit}:exercises/{folder.name}/{name}"]
    shown = subprocess.run(command, cwd=folder, capture_output=True, check=False)
    if shown.returncode:
        pytest.skip("needs the repository's history, and an exercise of that release")
    return shown.stdout


def test_a_released_variant_keeps_its_values():
    """Never change a line. Declare a new variant, and offer it in a new edition."""
    assert [line_of(line.split()[0]) for line in PINNED] == PINNED


@each_exercise
def test_an_exercise_lists_the_variants_of_each_of_its_incidents(folder):
    assert list(read_variant_lists(folder)) == incidents_of(folder)


@each_exercise
@pytest.mark.long
@pytest.mark.parametrize("commit", since("0.8.0"))
def test_a_released_notebook_keeps_its_lists(folder, commit):
    """If this fails, restore the list, and run `labkit exercise edition` with --add or --retire."""
    notebook = parse_notebook(released_file(commit, folder, f"{folder.name}.ipynb"))
    lists = tomllib.loads(released_file(commit, folder, "exercise.toml").decode()).get("variants")
    edition = Exercise.load(folder).for_notebook(notebook)
    for name in incident_names(notebook):
        released = tuple(lists[name]) if lists else find_offer(name).names
        assert find_offer(name, edition.folder).names == released
        unpinned = [line for line in map(line_of, released) if line not in PINNED]
        assert not unpinned, "add to released_variants.txt:\n" + "\n".join(unpinned)


def test_the_lists_of_0_8_0_are_whole_and_in_their_order():
    """Its exercises have none, so the code has them. They are the first lines of the file."""
    variants = [line.split()[0] for line in PINNED[:135]]
    incidents = dict.fromkeys(INCIDENT_OF[variant].name for variant in variants)
    assert [variant for name in incidents for variant in find_offer(name).names] == variants
