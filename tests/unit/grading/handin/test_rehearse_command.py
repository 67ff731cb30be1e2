"""`labkit rehearse` grades a saved notebook as the instructor will."""

import json

import pytest

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.client.selection import Selection
from labkit.grading.handin import rehearsal
from labkit.records.course.answers import record
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import FakeLabs

pytestmark = pytest.mark.long


@pytest.fixture
def labs(monkeypatch):
    factory = FakeLabs()
    monkeypatch.setattr(rehearsal, "open_grader", factory.open_grader)
    return factory


@pytest.fixture
def folder(tmp_path, monkeypatch, labs):
    """Return the working directory: a handed-out exercise in which the student has the sum."""
    directory = tiny.write_exercise(tmp_path)
    (directory / "solution.ipynb").unlink()
    (directory / f"{tiny.NAME}.ipynb").write_text(json.dumps(tiny.notebook(tiny.SUM, "")))
    monkeypatch.chdir(directory)
    for name in ("LABKIT_HOME", "LABKIT_RUN"):
        monkeypatch.setenv(name, str(tmp_path / name))
    for name in ("LABKIT_EXERCISE", "LABKIT_ANSWERS", "LABKIT_GRADING", "DOCKER_HOST"):
        monkeypatch.delenv(name, raising=False)
    return directory


def test_the_saved_notebook_is_graded_and_compared_with_the_live_lab(folder, capsys):
    assert rehearsal.main([], Selection.from_environment()) == 0
    output = capsys.readouterr().out
    assert output.startswith("rehearsal of 07-answers: 3 of 5\n")
    assert "≠ the sum is right: 2 of 2, but 0 of 2 in your lab" in output


def test_the_live_lab_is_checked_with_the_notebooks_seed(folder, capsys):
    record("sum", 8)
    rehearsal.main([], Selection.from_environment())
    assert "the same in every check" in capsys.readouterr().out


def test_the_files_beside_the_notebook_are_handed_in_with_it(folder, labs, tmp_path, capsys):
    original = tiny.write_exercise(folder / ".handout")
    (original / "solution.ipynb").unlink()
    (folder / "Dockerfile").write_text("FROM busybox")
    rehearsal.main(["--json", "--seed", "9"], Selection.from_environment())
    view = json.loads(capsys.readouterr().out)
    assert (view["score"], view["seed"]) == (3, 9)
    assert "Dockerfile" in [file.path for file in labs.opened[0].attachments]


def test_a_notebook_from_another_directory_is_handed_in_alone(folder, labs, tmp_path, capsys):
    notebook = tmp_path / "draft.ipynb"
    notebook.write_text(json.dumps(tiny.notebook(tiny.SUM, tiny.WORDS)))
    rehearsal.main(
        ["--json", "--exercise", str(folder), str(notebook)], Selection.from_environment()
    )
    assert json.loads(capsys.readouterr().out)["score"] == 5
    assert labs.opened[0].attachments == ()


def test_a_missing_image_ends_the_rehearsal(folder, monkeypatch, capsys):
    def prepare_images(_exercise, _factory, say):
        say("preparing the image app")
        return ["the image app is not available"]

    monkeypatch.setattr("labkit.grading.self_check.prepare_images", prepare_images)
    with pytest.raises(Unavailable, match="app is not available"):
        rehearsal.main([], Selection.from_environment())
    assert capsys.readouterr().err == "preparing the image app\n"


def test_a_missing_notebook_is_named(folder):
    with pytest.raises(InvalidParameter, match=r"unsaved\.ipynb: there is no such file"):
        rehearsal.main(["unsaved.ipynb"], Selection.from_environment())


def test_nothing_is_rehearsed_in_the_grader(folder, labs, monkeypatch):
    monkeypatch.setenv("LABKIT_GRADING", "1")
    assert (rehearsal.main([], Selection.from_environment()), labs.opened) == (0, [])
