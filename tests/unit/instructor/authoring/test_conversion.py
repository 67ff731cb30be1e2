"""An exercise with two notebooks becomes one source, and its students notice nothing."""

import json
import random
from copy import deepcopy
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.client.selection import Selection
from labkit.instructor.authoring.exercise import upgrade
from labkit.instructor.authoring.exercise.cli import main
from labkit.instructor.authoring.exercise.conversion import one_source
from labkit.instructor.authoring.exercise.planted import read_planted, with_cells
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.authoring.exercise.upgrade import upgrade_exercise_directory
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.fingerprint import exercise_digest
from labkit.records.course.course_location import exercise_files
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.exercise_source import read_for_students, solved, without_answers
from labkit.records.course.notebook_file import as_notebook, read_document, read_notebook
from labkit.records.course.private_content import public_document
from labkit.records.course.upgrade_marks import upgrade_exercise
from tests.support.releases import RELEASES, extract

CORRECTED_SINCE = {"17-services", "20-capstone", "21-access-control"}
"""Our exercises that have changed on purpose since they were converted."""
CHECKS = "from labkit.checks import check\n@check(title='a', cell='a')\ndef a(world): return True\n"


def cell(cell_id, text, *tags, kind="code"):
    outputs = {"execution_count": None, "outputs": []} if kind == "code" else {}
    return {
        "cell_type": kind,
        "id": cell_id,
        "metadata": {"tags": list(tags)},
        "source": text,
        **outputs,
    }


def text(cell_id, words, *tags):
    return cell(cell_id, words, *tags, kind="markdown")


def notebook(*cells):
    return {"cells": list(cells), "metadata": {}, "nbformat": 4, "nbformat_minor": 5}


def code(document):
    return [cell.normal for cell in solved(as_notebook(document)).code if cell.normal]


def files(folder):
    return {p.relative_to(folder): p.read_bytes() for p in folder.rglob("*") if p.is_file()}


# The author has added cells to each notebook separately, so their IDs differ.
STUDENTS = notebook(
    text("intro", "# Till"),
    cell("setup", "import os", "given-setup"),
    text("s1", "Start `worker`."),
    cell("s2", "# here", "answer-a"),
    cell("s3", "%%writefile f\nFROM a\nUSER root", "answer-b"),
    cell("s4", "print('try this')"),
    text("s5", "Why?"),
    text("why", "Ihre Antwort", "points-2"),
    cell("s6", ""),
)
SOLUTION = notebook(
    text("intro", "# Till  "),
    cell("setup", "import os", "given-setup"),
    text("o1", "Start `worker`."),
    cell("o2", "start()", "answer-a"),
    cell("o3", "wait()"),
    cell("o4", "%%writefile f\nFROM a\nUSER 1000\nCMD b", "answer-b"),
    cell("o5", "print('try this')"),
    text("o6", "Why?"),
    text("why", "Because.", "points-2"),
    cell("o7", "finish()"),
    text("o8", "Most students forget to wait."),
)


@pytest.fixture
def folder(tmp_path):
    folder = tmp_path / "till"
    (folder / "planted").mkdir(parents=True)
    wrong = deepcopy(SOLUTION)
    wrong["cells"][2]["source"] = "An outdated statement"
    wrong["cells"][3]["source"] = "start(wrong)"
    wrong["cells"][4:5] = []
    wrong["cells"].insert(5, cell("w1", "more()"))
    for name, document in (("till", STUDENTS), ("solution", SOLUTION), ("planted/wrong", wrong)):
        (folder / f"{name}.ipynb").write_text(json.dumps(document))
    (folder / "planted/points.toml").write_text("wrong = 0")
    (folder / "checks.py").write_text(CHECKS)
    return folder


def test_students_and_marks_stay_the_same_and_the_earlier_files_are_kept(folder):
    before, earlier = Exercise.load(folder), files(folder)
    facts = before.notebook.document, before.digest, before.judged_by, before.solutions
    wrong = code(read_document(folder / "planted/wrong.ipynb"))

    converted, outdated = upgrade_exercise_directory(folder)

    after = Exercise.load(folder)
    assert (after.notebook.document, after.digest, after.judged_by, after.solutions) == facts
    assert code(after.solution().document) == code(SOLUTION)
    assert after.provides("till.ipynb")
    assert not (folder / "till.ipynb").exists()
    kept = files(folder / ".before-conversion")
    assert kept == {name: data for name, data in earlier.items() if name.suffix == ".ipynb"}
    assert ".before-conversion" in converted
    assert "wrong.ipynb had another text or given code in cell 3" in outdated
    assert code(read_planted(folder, after.solution())[0].notebook.document) == wrong
    assert len(read_notebook(folder / "planted/wrong.ipynb").cells) == 4
    assert upgrade_exercise_directory(folder) == []


def test_a_later_change_of_the_code_changes_the_digest_and_one_of_the_prose_does_not(folder):
    upgrade_exercise_directory(folder)
    digest, source = Exercise.load(folder).digest, folder / "solution.ipynb"
    source.write_text(source.read_text().replace("Why?", "Warum?"))
    assert Exercise.load(folder).digest == digest
    source.write_text(source.read_text().replace("USER root", "USER 0"))
    assert Exercise.load(folder).digest != digest


def test_texts_that_disagree_are_shown_and_only_the_author_chooses(folder, tmp_path):
    handout = folder / "till.ipynb"
    handout.write_text(handout.read_text().replace("worker", "porter"))
    earlier, digest = files(folder), Exercise.load(folder).digest
    difference = r"cell 3 of till.ipynb.*\n  - Start `porter`.\n  \+ Start `worker`."
    with pytest.raises(InvalidParameter, match=difference):
        upgrade_exercise_directory(folder)
    with pytest.raises(InvalidParameter, match=difference):
        release_exercise(Exercise.load(folder), tmp_path / "release")
    assert files(folder) == earlier
    assert not (folder / ".before-conversion").exists()
    upgrade_exercise_directory(folder, "students")
    assert "porter" in Exercise.load(folder).notebook.cells[2].source
    assert Exercise.load(folder).digest == digest


def test_the_convert_command_takes_the_chosen_text_and_leaves_a_release_alone(folder, monkeypatch):
    def convert(*args):
        main(["convert", *map(str, args)], Selection.from_environment())

    monkeypatch.chdir(folder.parent)
    handout = folder / "till.ipynb"
    release = release_exercise(Exercise.load(folder), Path("release"))
    handout.write_text(handout.read_text().replace("worker", "porter"))
    for args, message in (
        ([folder], "disagree"),
        (["--text", "both", folder], "cannot be 'both'"),
        ([release], "it is a release"),
    ):
        with pytest.raises(InvalidParameter, match=message):
            convert(*args)
    convert("--text", "solution", folder)
    assert "worker" in Exercise.load(folder).notebook.cells[2].source


def test_choosing_other_given_code_makes_the_marks_outdated(folder):
    handout = folder / "till.ipynb"
    handout.write_text(handout.read_text().replace("import os", "import sys"))
    digest = Exercise.load(folder).digest
    upgrade_exercise_directory(folder, "solution")
    assert Exercise.load(folder).notebook.cells[1].source == "import os"
    assert Exercise.load(folder).digest != digest


def test_code_in_another_order_is_refused():
    first, second = cell("a", "a()", "given-a"), cell("b", "b()", "given-b")
    with pytest.raises(InvalidParameter, match="another order"):
        one_source(notebook(first, second), notebook(second, first), "till", "students")


@pytest.mark.parametrize("writes", range(5))
def test_an_interrupted_conversion_is_completed(folder, monkeypatch, writes):
    before, replace_file, left = Exercise.load(folder), upgrade.replace_file, [writes]
    facts, earlier = (before.notebook.document, before.digest), set(files(folder).values())

    def fill_disk(*args):
        left[0] -= 1
        if left[0] == -1:
            raise OSError(28, "No space left on device")
        replace_file(*args)

    monkeypatch.setattr(upgrade, "replace_file", fill_disk)
    with pytest.raises(SystemFailure, match="No space"):
        upgrade_exercise_directory(folder)
    assert (Exercise.load(folder).notebook.document, Exercise.load(folder).digest) == facts
    upgrade_exercise_directory(folder)
    after = Exercise.load(folder)
    assert (after.notebook.document, after.digest) == facts
    assert earlier <= set(files(folder).values())
    assert len(read_notebook(folder / "planted/wrong.ipynb").cells) == 4


def test_a_notebook_that_an_editor_saves_again_is_not_lost(folder):
    upgrade_exercise_directory(folder)
    (folder / "till.ipynb").write_text(json.dumps(STUDENTS).replace("Why?", "Why not?"))
    with pytest.raises(InvalidParameter, match="is back after"):
        upgrade_exercise_directory(folder)
    assert (folder / "till.ipynb").exists()


def test_any_starter_and_answer_come_back_unchanged():
    rng = random.Random(182)
    lines = ["", "a", "  b", "c ", "# d", "%%writefile e", "\tf\r"]
    for _ in range(300):
        start, answer = ("\n".join(rng.choices(lines, k=rng.randrange(6))) for _ in "ab")
        students, solution = (notebook(cell("a", s, "answer-a")) for s in (start, answer))
        source = one_source(students, solution, "till")
        assert without_answers(source) == students
        assert code(source) == code(solution)


def test_a_wrong_answer_replaces_its_cell_and_an_unknown_one_is_refused():
    solution = as_notebook(SOLUTION)
    changes = notebook(text("n", "A note"), cell("x", "wrong()", "answer-a"), cell("y", "more()"))
    wrong = code(with_cells(solution, as_notebook(changes)).document)
    assert wrong[:4] == ["import os", "wrong()", "more()", "wait()"]
    for tags in ((), ("answer-misspelt",)):
        with pytest.raises(InvalidParameter, match="`wrong\\(\\)` replaces no cell"):
            with_cells(solution, as_notebook(notebook(cell("x", "wrong()", *tags))))


@pytest.mark.long
def test_each_of_our_exercises_gives_what_was_handed_out_before_its_conversion(tmp_path):
    earlier = extract(RELEASES["0.11.0"], tmp_path, "exercises") / "exercises"
    folders = {path.name: path for path in exercise_files() if path.name not in CORRECTED_SINCE}
    names = {path.parent.name for path in earlier.glob("*/checks.py")} - CORRECTED_SINCE
    for name in sorted(names):
        handout = public_document(read_document(earlier / name / f"{name}.ipynb"))
        generated = public_document(read_for_students(folders[name] / "solution.ipynb"))
        assert upgrade_exercise(generated) == upgrade_exercise(handout), name
        solutions = [
            read_document(Path(f, "solution.ipynb")) for f in (earlier / name, folders[name])
        ]
        assert code(solutions[0]) == code(solutions[1]), name
        listed = read_exercise_settings(folders[name]).get("files")
        assert exercise_digest(folders[name], listed) == exercise_digest(earlier / name, listed)
