"""Each exercise ends with an incident, for which a classmate's commands earn little."""

import json
from dataclasses import replace
from statistics import mean

import pytest

from labkit.grading.runner import Grader
from labkit.grading.self_check import prepare_images, unmet_needs
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.catalog import INCIDENTS
from labkit.records.course.notebook_file import read_notebook
from tests.course.test_chapters_and_exercises import factory  # noqa: F401  # a fixture
from tests.support.release_sample import drawn, release_if
from tests.support.seed import COPY_SEED
from tests.tools import incidents

each_exercise = pytest.mark.parametrize(
    "folder", incidents.EXERCISES, ids=lambda folder: folder.name
)
COPIED = drawn(incidents.EXERCISES, 2, "classmates")


@each_exercise
def test_an_exercise_ends_with_incidents_that_are_worth_two_fifths(folder):
    exercise, names = Exercise.load(folder), incidents.incidents_of(folder)
    assert names
    assert len({INCIDENTS[name].suffix for name in names}) == len(names)
    checks = [check for check in exercise.checks if check.hints_for]
    assert len(checks) == 2 * len(names)
    assert exercise.checks[-1] in checks
    assert sum(check.points for check in checks) >= 0.4 * exercise.max_score


@each_exercise
def test_a_solution_shows_the_commands_of_each_variant(folder):
    advice = f"run: python -m tests.tools.incidents {folder.name[:2]}"
    assert incidents.read_solution(folder) == incidents.with_worked_variants(folder), advice


@pytest.fixture
def share_of(folder, factory, tmp_path):  # noqa: F811
    """A function that grades a notebook, and returns its share of the points and its losses."""
    exercise = Exercise.load(folder)
    if unmet := unmet_needs(exercise, factory) or prepare_images(exercise, factory, print):
        pytest.skip(", ".join(unmet))

    def grade(seed, answers_of=None, *, with_levels=True):
        graded = exercise
        document = incidents.concrete_solution(folder, seed, answers_of=answers_of)
        if not with_levels:
            graded = replace(exercise, checks=tuple(c for c in exercise.checks if c.hints_for))
            document = incidents.without_levels(document)
        path = tmp_path / f"{folder.name}.ipynb"
        path.write_text(json.dumps(document))
        result = Grader(graded, factory, graded.limits).run_notebook(read_notebook(path))
        losses = [loss for check in result.report["checks"] for loss in check["losses"]]
        return result.score / graded.max_score, (seed, losses, result.troubles, result.reason)

    return grade


def variants_outside_the_lessons():
    """Yield each exercise with the number of each variant that no test of its lesson grades.

    Those tests replay the whole solution, with the seed 0 and with COPY_SEED.
    """
    for folder in incidents.EXERCISES:
        numbers = set()
        for name in incidents.incidents_of(folder):
            graded = {incidents.drill_of(name, seed).names[0] for seed in (0, COPY_SEED)}
            variants = incidents.offer_of(name).names
            numbers |= {n for n, variant in enumerate(variants) if variant not in graded}
        for number in sorted(numbers):
            yield pytest.param(folder, number, id=f"{folder.name}-{number}")


@pytest.mark.release
@pytest.mark.namespaces
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("folder", "number"), list(variants_outside_the_lessons()))
def test_a_variants_commands_earn_the_points_of_its_incident(folder, number, share_of):
    """The nightly run also replays each variant with the other levels, which it could disturb."""
    seed = incidents.seeds_of_variants(incidents.incidents_of(folder))[number]
    share, causes = share_of(seed, with_levels=False)
    assert share == pytest.approx(1), causes


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(2400)
@each_exercise
def test_each_variant_is_solved_by_its_own_commands(folder, share_of):
    for seed in incidents.seeds_of_variants(incidents.incidents_of(folder)):
        share, causes = share_of(seed)
        assert share == pytest.approx(1), causes


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(2400)
@pytest.mark.parametrize(
    "folder",
    [pytest.param(f, id=f.name, marks=release_if(f in COPIED)) for f in incidents.EXERCISES],
)
def test_a_classmates_commands_earn_at_most_three_fifths(folder, share_of):
    """The other levels keep their model answers, so this is the most that copying can earn."""
    classmate, *others = incidents.seeds_of_variants(incidents.incidents_of(folder))
    shares = [share_of(seed, answers_of=classmate)[0] for seed in others]
    print(f"{folder.name}: a classmate's commands earn {[round(share, 2) for share in shares]}")
    assert max(shares) < 1
    assert mean(shares) <= 0.6 + 1e-9
