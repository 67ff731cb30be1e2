"""The grader lists a shared seed, a group's answer and a call of a solution, and lowers no mark."""

from pathlib import Path

import pytest

from labkit.lessons.checks.solution_calls import solution_call
from tests.lab.grading import tiny
from tests.support.seed import COPY_SEED


def hand_in_with_seed(classroom, student, seed):
    classroom.hand_in(student, 'record("sum", 5 + seed)', seed=seed)


def test_a_shared_seed_is_listed_only_if_a_copy_has_drawn_it(classroom):
    seeds = {"ada": COPY_SEED, "cy": COPY_SEED + 1, "di": 7, "ed": 7, "flo": 3, "gus": 3}
    for student, seed in seeds.items():
        hand_in_with_seed(classroom, student, seed)
    classroom.grade()
    assert classroom.review == {}
    hand_in_with_seed(classroom, "bo", COPY_SEED)
    classroom.grade()
    assert classroom.review == {
        "ada": f"the same seed, {COPY_SEED}, as: bo",
        "bo": f"the same seed, {COPY_SEED}, as: ada",
    }
    assert set(classroom.scores.values()) == {"5"}
    classroom.grade("--seed", "9")
    assert classroom.review == {}


def long_answer(variant, name):
    return "\n".join(f"{name}{n} = {variant * 100 + n} + {variant} * {n}" for n in range(10))


def test_a_long_answer_that_five_of_30_share_is_listed_whatever_its_names(classroom):
    for number in range(30):
        answer = long_answer(max(number, 4), f"name_{number}_")
        classroom.hand_in(f"s{number:02}", f"{answer}\n{tiny.SUM}")
    classroom.grade()
    assert sorted(classroom.review) == ["s00", "s01", "s02", "s03", "s04"]
    assert classroom.review["s02"] == "shares a long, unusual answer with: s00, s01, s03, s04"
    assert set(classroom.scores.values()) == {"5"}


def test_a_call_of_labkits_solutions_is_listed_in_a_cell_and_in_a_script(classroom):
    call = "from labkit.practice.drills.runner import Runner"
    classroom.hand_in("ada", f"{call}\n{tiny.SUM}")
    classroom.hand_in("bo")
    Path("handed-in/bo/helper.py").write_text(call)
    classroom.hand_in("cy", f"# {call}\n{tiny.SUM}")
    classroom.grade()
    assert sorted(classroom.review) == ["ada", "bo"]
    assert classroom.review["ada"].startswith("a cell calls labkit's own code")
    assert classroom.review["bo"].startswith("helper.py calls labkit's own code")
    assert set(classroom.scores.values()) == {"5"}


@pytest.mark.parametrize(
    "line",
    [
        "import labkit.practice.drills.runner as r",
        "from  labkit  import answer, practice",
        "from labkit.notebook.drills.runner import Runner",
        "from labkit.notebook import drills",
        "from labkit.exam.assignment import build_task",
        "from labkit.solutions import repair",
        "from labkit import solutions",
        "from labkit.practice.drills.incident_solution import repair",
        "__import__('labkit').practice",
        "%lab drill solution",
        "!labkit project catch-up 4",
        "run(['labkit', 'drill', 'solution'])",
    ],
)
def test_these_lines_call_a_solution_unless_they_were_given(line):
    assert solution_call(f"x = 1\n{line}")
    assert not solution_call(f"x = 1\n{line}", given=line)


@pytest.mark.parametrize(
    "line",
    [
        "from labkit import Box, answer",
        "from labkit.controller import NEW, Write",
        "%lab drill hint",
        "labkit exam task 1",
        'eval "$(labkit env --builtin practice)"',
        "%docker run --name solution busybox",
    ],
)
def test_ordinary_work_calls_no_solution(line):
    assert not solution_call(line)
