"""An exercise whose containers are not root says so where there is only one user ID."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit.daemon.labkitd.status import one_id_warning
from labkit.grading.self_check import run_self_check, unmet_needs
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.state.errors import NotGradableHere
from labkit.lessons.checks.state.world import World
from labkit.records.course.course_directory import course_files


def test_the_grader_needs_a_range_for_exercise_21() -> None:
    exercise = Exercise.load(course_files() / "exercises/21-access-control")
    assert unmet_needs(exercise, Mock(has_user_ids=False)) == ("user-ids",)
    assert unmet_needs(exercise, Mock(has_user_ids=True)) == ()


def test_a_check_recognizes_the_warning_of_the_daemon(tmp_path: Path) -> None:
    uid_map = tmp_path / "uid_map"
    world = World(Mock(), Mock(get=lambda _: {"warnings": one_id_warning(uid_map)}))
    uid_map.write_text("0 1000 1\n1 100000 65536\n")
    world.require_user_ids()
    uid_map.write_text("0 1000 1\n")
    with pytest.raises(NotGradableHere, match="labkit doctor"):
        world.require_user_ids()


def test_a_need_that_labkit_does_not_know_is_named():
    grader = Mock(
        exercise=Mock(needs=("memory-limit", "user-ids")),
        factory=Mock(has_user_ids=False, id_base=None, controllers=frozenset()),
    )
    lines = run_self_check(grader, count=1, jobs=1, say=print).problems
    assert lines[0].startswith("exercise.toml needs 'memory-limit', which labkit cannot")
