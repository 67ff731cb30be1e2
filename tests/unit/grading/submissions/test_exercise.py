"""An exercise's settings (docs/writing-exercises.md) and its notebooks (docs/grading.md)."""

import json

import pytest

from labkit.base.errors import InvalidParameter
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.records.course.notebook_file import parse_notebook
from tests.unit.grading.submissions import walls
from tests.unit.grading.submissions.walls import NAME, notebook
from tests.unit.grading.test_submissions import put


def load(exercise, settings):
    (exercise.folder / "exercise.toml").write_text(settings)
    return Exercise.load(exercise.folder)


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        ("title", '"Walls"', "Walls"),
        ("minutes", "45", 45),
        ("images", '["busybox"]', ("busybox",)),
        ("needs", '["memory"]', ("memory",)),
        ("lab", "false", False),
        ("editable", '["app/"]', ("app",)),
        ("files_only", "true", True),
        ("limits", '{ cell_s = 5, disk = "1m" }', Limits(cell_s=5, disk_bytes=1 << 20)),
    ],
)
def test_each_setting_is_read(exercise, key, text, value):
    assert getattr(load(exercise, f"{key} = {text}"), key) == value


def test_a_misspelt_setting_is_refused(exercise):
    with pytest.raises(InvalidParameter, match="imagse"):
        load(exercise, 'imagse = ["busybox"]')


@pytest.mark.parametrize(
    ("path", "counts"),
    [("app/page.html", True), ("planted/wrong.ipynb", False), ("app/__pycache__/a.pyc", False)],
)
def test_any_file_but_planted_solutions_and_caches_changes_the_exercise(exercise, path, counts):
    before = exercise.digest
    put(exercise.folder / path, b"new")
    assert (Exercise.load(exercise.folder).digest != before) is counts


@pytest.mark.parametrize(
    ("texts", "has_ids", "expected"),
    [
        (walls.TEXTS, True, True),
        (walls.OWN_TEXTS, False, True),
        (walls.OWN_TEXTS[:1], False, True),
        (["", "", "", "", ""], True, False),
        (walls.OTHER_TEXTS, True, False),
        (walls.OTHER_TEXTS, False, False),
        (["Another course's task with the same ID."] * 5, True, False),
        (walls.TEXTS[:2], True, True),
        (walls.CHAPTER, False, False),
        ([walls.IN_EVERY_EXERCISE], False, None),
        ([], False, None),
    ],
    ids=[
        "as handed out",
        "an editor dropped the IDs",
        "one task is left",
        "one common ID is too little",
        "another exercise",
        "another exercise without IDs",
        "the same IDs on other texts",
        "the tasks were deleted",
        "the chapter",
        "only a common sentence",
        "only code",
    ],
)
def test_a_notebook_is_recognised_by_what_only_this_exercise_has(
    exercise, texts, has_ids, expected
):
    assert exercise.recognises(parse_notebook(notebook(texts=texts, has_ids=has_ids))) is expected


def test_the_solution_is_recognised_under_other_names_and_comments(exercise):
    assert exercise.is_solution(parse_notebook(notebook('mine = ["pid", "mount"]  # my idea')))
    assert not exercise.is_solution(parse_notebook(notebook("walls = ['pid', 'net']")))


def test_earlier_editions_count_for_their_own_exercise(exercise):
    def edition(text, answer):
        files = {"notebook": notebook("", [text]), "solution": notebook(answer, [text])}
        return [{key: json.loads(data) for key, data in files.items()}]

    ours, other = "Last year's task about walls.", "Last year's task about ports."
    editions = {NAME: edition(ours, "old_walls()"), "04-ports": edition(other, "old_ports()")}
    put(exercise.folder.parent / "earlier-editions.json", json.dumps(editions).encode())
    submitted = parse_notebook(notebook("old_walls()", [ours], has_ids=False))
    assert exercise.editions(submitted)[0].cells[0].source == ours
    assert (exercise.recognises(submitted), exercise.is_solution(submitted)) == (True, True)
    foreign = parse_notebook(notebook("old_ports()", [other], has_ids=False))
    assert (exercise.recognises(foreign), exercise.is_solution(foreign)) == (False, False)
