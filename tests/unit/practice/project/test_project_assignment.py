"""A milestone as an exercise: what reaches the grader, and how findings become points."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from labkit.base.errors import Unavailable
from labkit.client.selection import Selection
from labkit.grading.handin import rehearsal
from labkit.grading.submissions.discovery import find_submissions
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.lessons.checks.checks import evaluate
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.state.world import World
from labkit.load.application import read_application
from labkit.practice.project.assignment import judge_milestone, write_exercise
from labkit.practice.project.files import files_after
from labkit.practice.project.milestones import MILESTONES, Milestone
from labkit.records.course.course_directory import builtin_course
from tests.lab.practice.project.project_answers import WRONG
from tests.unit.grading.fake_labs import FakeLabs

ROLLOUT = MILESTONES[7]
POLL = read_application(builtin_course() / "notebooks/project/start")
NAMES = {item.title_for(POLL): item.name for m in MILESTONES for item in m.requirements(POLL)}


def titles_of(milestone: Milestone) -> list[str]:
    return [requirement.check(POLL).title for requirement in milestone.requirements(POLL)]


@pytest.fixture
def exercise(tmp_path: Path) -> Exercise:
    write_exercise(ROLLOUT, tmp_path / "rollout")
    return Exercise.load(tmp_path / "rollout")


def test_the_settings_list_the_given_files_as_a_course_requires(exercise: Exercise) -> None:
    assert exercise.listed_files == ("project",)


def test_only_the_project_is_taken_from_a_submission(exercise: Exercise, tmp_path: Path) -> None:
    release = release_exercise(exercise, tmp_path / "release")
    for student in ("ada", "bob"):
        folder = shutil.copytree(release, tmp_path / "in" / student / "rollout")
        for name in ("project/Dockerfile", "project/.dockerignore", "yaml.py"):
            (folder / name).write_text(student)
    ada, _ = find_submissions(tmp_path / "in", exercise)
    names = {attachment.path for attachment in ada.attachments}
    assert names == {"project/Dockerfile", "project/.dockerignore", "project/README.md"}
    assert (ada.twins, ada.doubts) == ((), ())


SHOP = {"labkit.toml": b'image = "shop"\nservice = "shop"\nport = 80\nhealth = "/"\n'}


@pytest.mark.parametrize(
    ("number", "files", "images"),
    [
        (1, SHOP | {"Dockerfile": b"FROM busybox"}, "busybox"),
        (1, SHOP | {"Dockerfile": b"FROM library/redis:7"}, "busybox redis:7"),
        (1, SHOP | {"Dockerfile": b"FROM unlisted"}, "busybox"),
        (1, files_after(1), "busybox python:3.15-slim"),
        (4, files_after(4), "busybox python:3.15-slim redis:8"),
        (7, files_after(7), "busybox python:3.15-slim redis:8"),
    ],
)
def test_hand_in_prepares_only_the_listed_images_that_the_project_needs(
    number: int,
    files: dict[str, bytes],
    images: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    write_exercise(MILESTONES[number - 1], tmp_path / "first")
    release = release_exercise(Exercise.load(tmp_path / "first"), tmp_path / "release")
    for name, data in files.items():
        (release / "project" / name).parent.mkdir(parents=True, exist_ok=True)
        (release / "project" / name).write_bytes(data)
    monkeypatch.setattr(rehearsal, "open_grader", FakeLabs().open_grader)
    monkeypatch.setattr("labkit.grading.self_check.unmet_needs", lambda *_: ())
    monkeypatch.setattr(
        "labkit.grading.self_check.prepare_images", lambda exercise, *_: [" ".join(exercise.images)]
    )
    with pytest.raises(Unavailable) as refusal:
        rehearsal.rehearse(
            Selection.from_environment(), release / "first.ipynb", Exercise.load(release), None
        )
    assert refusal.value.message == f"cannot grade first: {images}"


@pytest.mark.parametrize(
    ("problems", "state", "score"),
    [
        (["", "", "", "", "", "", "", ""], "passed", 10),
        (["", "", "", "", "", "no", "", "no"], "partial", 10 / 3),
        (["", "", "", "", "", "no", "no", "no"], "failed", 0),
        (["no", None, None, None, None, None, None, None], "failed", 0),
        (None, "ungradable", 0),
    ],
)
def test_only_the_new_requirements_earn_points(
    exercise: Exercise, problems: Any, state: str, score: float
) -> None:
    titles = titles_of(ROLLOUT)
    findings = problems and dict(zip(titles, problems, strict=True))
    result = evaluate(
        exercise.checks[0], World(Mock(), answers={"names": NAMES, "findings": findings})
    )
    assert (result.state, result.score) == (state, pytest.approx(score))


@pytest.mark.parametrize("milestone", MILESTONES, ids=lambda milestone: str(milestone.number))
def test_any_unmet_requirement_rules_out_full_marks(milestone: Milestone) -> None:
    met = dict.fromkeys(titles_of(milestone), "")
    for title in met:
        world = World(Mock(), answers={"names": NAMES, "findings": met | {title: "no"}})
        verdicts = judge_milestone(world, milestone.number)
        assert [verdict.expected for verdict in verdicts if not verdict.passed] == [title]


@pytest.mark.parametrize(
    ("release", "problem", "passed"),
    [
        ("0.9.0", "no", [False, True, True]),
        ("0.10.0", "", [False, True, True]),
        ("0.10.0", "no", [False, False, True, True]),
        ("", "no", [False, False, True, True]),
    ],
)
def test_an_added_requirement_costs_only_later_work_points(release, problem, passed) -> None:
    added = "redis is not healthy before it listens"
    findings = dict.fromkeys(titles_of(MILESTONES[4]), "")
    findings |= {"web waits until redis is healthy": "no", added: problem}
    world = World(Mock(), answers={"names": NAMES, "findings": findings})
    world.release = release
    assert [verdict.passed for verdict in judge_milestone(world, 5)] == passed


def test_a_requirement_that_was_not_judged_gives_no_mark(exercise: Exercise) -> None:
    findings = dict.fromkeys(titles_of(ROLLOUT))
    world = World(Mock(), answers={"names": NAMES, "findings": findings, "undecided": "no node:22"})
    result = evaluate(exercise.checks[0], world)
    assert (result.outcome, result.problem) == ("not judged", "no node:22")


def test_every_requirement_has_a_wrong_answer() -> None:
    untested = {title for milestone in MILESTONES for title in titles_of(milestone)}
    for answer in WRONG:
        titles = titles_of(MILESTONES[answer.milestone - 1])
        for part in answer.unmet:
            [title] = [title for title in titles if part in title]
            untested.discard(title)
    assert not untested


@pytest.mark.parametrize(
    ("number", "count"), list(enumerate([3, 4, 2, 5, 3, 6, 4, 3, 2, 1, 5, 6, 3], 1))
)
def test_work_of_the_last_release_is_marked_on_as_many_goals_as_before(number, count) -> None:
    milestone = MILESTONES[number - 1]
    findings = {
        item.check(POLL).title: "no" if milestone.release_without(item) == "0.10.0" else ""
        for item in milestone.requirements(POLL)
    }
    world = World(Mock(), answers={"names": NAMES, "findings": findings})
    world.release = "0.10.0"
    assert [verdict.passed for verdict in judge_milestone(world, number)] == [True] * count


@pytest.mark.parametrize(("release", "passed"), [("0.11.0", [True]), ("", [True, False])])
def test_an_outage_costs_only_later_work_the_last_milestone(release, passed) -> None:
    *earlier, outage = titles_of(MILESTONES[13])
    world = World(
        Mock(), answers={"names": NAMES, "findings": dict.fromkeys(earlier, "") | {outage: "no"}}
    )
    world.release = release
    assert [verdict.passed for verdict in judge_milestone(world, 14)] == passed


def test_titles_with_other_names_earn_the_same_points(exercise: Exercise) -> None:
    findings = {"api builds": "", "api drains": "", "api rolls out": "no"}
    names = dict(zip(findings, ("builds", "survives_deletion", "rolls_out"), strict=True))
    world = World(Mock(), answers={"findings": findings, "names": names})
    assert evaluate(exercise.checks[0], world).score == 5


def test_a_milestone_that_does_not_apply_is_left_to_the_instructor(exercise: Exercise) -> None:
    world = World(
        Mock(), answers={"names": NAMES, "findings": {}, "exemption": "it has one replica"}
    )
    result = evaluate(exercise.checks[0], world)
    assert (result.outcome, "one replica" in result.problem) == ("not judged", True)
