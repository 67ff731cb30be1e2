"""An assigned drill is replayed although the work holds the directory that the drill writes."""

import json

import pytest

from labkit.grading.runner import Grader
from labkit.grading.self_check import prepare_grader
from labkit.grading.submissions.attempts import Submission
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.assignment import exercise_files
from labkit.practice.drills.drill import choose_drill
from labkit.records.course.notebook_file import Attachment, parse_notebook
from tests.support.exercises import untouched

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.id_range]


def drill_with(fault):
    drills = (choose_drill(seed, "containers", 1, assigned=True) for seed in range(1, 1000))
    return next(drill for drill in drills if drill.names == (fault,))


@pytest.mark.parametrize("is_edited_in_a_cell", [False, True])
def test_a_repaired_file_earns_the_points_however_it_was_edited(
    factory, tmp_path, is_edited_in_a_cell
):
    (tmp_path / "week").mkdir()
    for name, text in exercise_files("week", "containers", 1).items():
        (tmp_path / "week" / name).write_text(text)
    exercise, drill = Exercise.load(tmp_path / "week"), drill_with("missing-variable")
    directory = drill.values["directory"]
    broken, repaired = drill.given_files(broken=True), drill.given_files(broken=False)
    [name] = [name for name in repaired if repaired[name] != broken[name]]

    work = f"!cd {directory} && sh deploy.sh"
    if is_edited_in_a_cell:
        # The edit works only on the original, as many that are made with sed do.
        work = f"assert open('{directory}/{name}').read() == {broken[name]!r}\n" + work
        edit = f"open('{directory}/{name}', 'w').write({repaired[name]!r})"
        work = work.replace("\n", f"\n!sed -i '' {directory}/{name}\n{edit}\n")
    document = json.loads(untouched(exercise.folder))
    next(cell for cell in document["cells"] if cell["id"] == "repair")["source"] = work
    data = json.dumps(document).encode()
    files = tuple(Attachment(f"{directory}/{n}", text.encode()) for n, text in repaired.items())

    grader = Grader(exercise, factory, exercise.limits, seed=drill.seed)
    prepare_grader(grader, print)
    result = grader.grade(
        Submission("ada", "", "1 of 1", data, parse_notebook(data), attachments=files)
    )
    assert (result.score, result.troubles) == (10, [])
