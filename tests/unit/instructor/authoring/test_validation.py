"""`labkit exercise validate`, as "Validating" in docs/writing-exercises.md describes it."""

import json

import pytest

from tests.lab.grading import tiny

WRONG_SUM = 'record("sum", 1)'


def validate(classroom):
    return classroom.labkit("exercise", "validate", classroom.exercise)


def plant(classroom, points):
    classroom.write(classroom.exercise / "planted/wrong.ipynb", WRONG_SUM)
    (classroom.exercise / "planted/points.toml").write_text(points)


def replace_text(path, old, new):
    path.write_text(path.read_text().replace(old, new))


def test_the_solution_the_untouched_notebook_and_the_planted_ones_are_graded(classroom):
    plant(classroom, "wrong = 3")
    assert validate(classroom) == 0
    solution, other_seed, untouched, planted = classroom.out.splitlines()
    assert solution == "✔ reference solution: 5 of 5"
    assert other_seed.startswith("✔ reference solution with seed")
    assert untouched == "✔ untouched exercise: 0 of 5"
    assert planted == "✔ planted/wrong.ipynb: 3 of 5"
    assert classroom.err.startswith(f"converted {tiny.NAME}")


def test_a_solution_that_fits_only_the_default_seed_fails_with_its_verdicts(classroom):
    classroom.write(classroom.exercise / "solution.ipynb", 'record("sum", 8)')
    assert validate(classroom) == 1
    default, other, verdict, _ = classroom.out.splitlines()
    assert (default[0], other[0]) == ("✔", "✘")
    assert other.endswith("3 of 5, expected 5")
    assert verdict.startswith("    the sum is right: expected")
    assert verdict.endswith("found 8")


def test_a_notebook_with_too_many_points_fails_with_the_checks_that_give_them(classroom):
    plant(classroom, "wrong = 2.5")
    assert validate(classroom) == 1
    assert classroom.out.splitlines()[-4:] == [
        "✘ planted/wrong.ipynb: 3 of 5, expected 2.5",
        "    both words are there: gives 2",
        "    a secret thing: gives 1",
        "    if you changed the checks, update planted/points.toml",
    ]


def test_a_bug_in_a_check_is_named(classroom):
    replace_text(classroom.exercise / "checks.py", "world.seed", "world.seed.sead")
    assert validate(classroom) == 1
    assert "✘ reference solution: no mark" in classroom.out
    assert "sead" in classroom.out


@pytest.mark.parametrize(
    ("file", "old", "new", "message"),
    [
        (f"{tiny.NAME}.ipynb", '"words"', '"sum"', "have the grade_id 'sum'"),
        ("checks.py", 'cell="sum"', 'cell="summ"', "names the cell 'summ'"),
        (
            "checks.py",
            "@check",
            "@check(title='x')\ndef a(w): ...\na = 1\n@check",
            "defines a twice",
        ),
        ("solution.ipynb", tiny.IMPORT, "pass", "+ pass"),
        ("exercise.toml", "lab = false", 'editable = ["app"]', "'app', which is no given file"),
    ],
)
def test_files_that_contradict_each_other_fail(classroom, file, old, new, message):
    replace_text(classroom.exercise / file, old, new)
    assert validate(classroom) != 0
    assert message in classroom.out + classroom.err


@pytest.mark.parametrize(
    ("points", "message"),
    [
        ("", "does not say what wrong.ipynb must get"),
        ("wrong = true", "must be a number of points"),
        ("wrong = 3\ngone = 1", "gone.ipynb"),
        ("wrong 3", "planted/points.toml: "),
    ],
)
def test_planted_solutions_and_their_points_must_match(classroom, points, message):
    plant(classroom, points)
    assert validate(classroom) != 0
    assert classroom.labs.runs == []
    assert message in classroom.err


def test_a_check_that_yields_in_a_loop_is_told_about_out_of(classroom):
    replace_text(
        classroom.exercise / "checks.py", 'yield expect("dog"', 'for _ in "a": yield expect("dog"'
    )
    assert validate(classroom) == 0
    assert "costs all the points of words;" in classroom.err
    assert "out_of" in classroom.err


def test_an_exercise_without_a_seed_is_run_with_no_other(classroom):
    for path in classroom.exercise.glob("*.ipynb"):
        document = json.loads(path.read_text())
        del document["cells"][1]
        path.write_text(json.dumps(document))
    assert validate(classroom) == 0
    assert "seed" not in classroom.out


def test_a_machine_without_what_the_exercise_needs_cannot_validate_it(classroom):
    (classroom.exercise / "exercise.toml").write_text('needs = ["memory"]')
    assert validate(classroom) != 0
    assert "cannot enforce memory" in classroom.err
