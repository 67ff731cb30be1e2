"""Course copies that were finished under earlier releases are updated, and then run."""

import json
import os
import re
import subprocess
import sys
import sysconfig

import nbformat
import pytest
from nbclient import NotebookClient

from labkit.base.lab.paths import LabPaths
from labkit.client import ownership
from labkit.client.selection import Selection
from labkit.grading.handin.hint_counts import hint_counts
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.lessons.progress import store as progress
from labkit.lessons.progress.review import cards
from labkit.lessons.progress.store import parts_done, steps_done, stored_predictions
from labkit.lessons.progress.upgrade import earlier_steps
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.practice.project.files import catch_up
from labkit.records.course.answers import answers_for
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import source_of
from tests.support.learners.writes import restore_all
from tests.support.release_sample import release_if
from tests.support.releases import LAST_RELEASE, RELEASES, since

from .conftest import ROOT, clients, over_unix_sockets

pytestmark = [pytest.mark.clean_home, pytest.mark.release]

# It runs on the release's own code, under the names that all releases have.
FINISH_COURSE = """
import json, pathlib, sys
from labkit.notebook.course.asking import read_question
from labkit.notebook.course.copying import copy_course
from labkit.notebook.course.files import chapter_document
from labkit.notebook.course.lesson import read_lesson
from labkit.notebook.grading.answers import record

folder, finished = pathlib.Path(sys.argv[1]), {}
copy_course(folder)
for path in folder.glob("notebooks/*.ipynb"):
    number, notebook = path.name[:2], json.loads(path.read_text())
    original = chapter_document(number)
    steps = {step.id: step for step in read_lesson(number, original).steps}
    for cell in notebook["cells"]:
        if step := steps.get(cell["id"]):
            output = {"output_type": "stream", "name": "stdout", "text": f"output of {step.id}"}
            cell.update(source=step.source, outputs=[output], execution_count=1)
            if step.question:
                question = read_question(step.question)
                record(f"predicted:{question.key}", question.choices[0])
    path.write_text(json.dumps(notebook))
    lesson = read_lesson(number, original)
    if hasattr(lesson, "question_key"):  # since 0.3.0
        from labkit.notebook.course.progress import complete_step
        for step in lesson.steps:
            complete_step(lesson, step)
            if step.question:
                choice = read_question(step.question).choices[0]
                record(f"predicted:{lesson.question_key(step)}", choice)
    else:
        record(f"steps:{number}", list(steps), exercise="course")
    finished[path.name] = {
        mark: [cell["id"] for cell in original["cells"] if mark in "".join(cell["source"])]
        for mark in ("%%ask", "labkit.part(")
    }
    finished[path.name]["answers"] = {s.id: s.gap.text for s in steps.values() if s.gap}
print(json.dumps(finished))
"""

PARTS_ADDED_IN_0_9 = ("04.4", "08.2", "15.3", "20.7")
PARTS_ADDED_IN_0_11 = ("26.5", "26.6")

ANSWER_EVERY_GAP = """
import json, os, pathlib, sys
sys.path[0] = os.getcwd()
if os.path.isdir("labkit/lessons"):  # since 0.11.0
    from labkit.lessons.copy.learner_copy import copy_course
    from labkit.lessons.tutor.chapter_checks import load_lesson
    from labkit.records.course.answers import record
else:
    from labkit.notebook.common.answers import record
    from labkit.notebook.course.chapter_checks import load_lesson
    from labkit.notebook.course.learner_copy import copy_course

os.chdir(copy_course(pathlib.Path(sys.argv[1])).folder / "notebooks")
chapters = {}
for path in pathlib.Path().glob("*.ipynb"):
    lesson, notebook = load_lesson(path.name[:2]), json.loads(path.read_text())
    answers = {step.id: f"my answer to {step.id}" for step in lesson.steps if step.gap}
    for cell in notebook["cells"]:
        if cell["id"] in answers:
            cell["source"] = "".join(cell["source"]).replace("____", answers[cell["id"]])
    path.write_text(json.dumps(notebook))
    steps, parts = [step.id for step in lesson.steps], [part.id for part in lesson.parts]
    record(f"ran:{lesson.number}", steps, exercise="course")
    record(f"parts:{lesson.number}", parts, exercise="course")
    chapters[path.name] = answers, steps, parts
print(json.dumps(chapters))
"""

CATCH_UP = """
import json, os, pathlib, sys
sys.path[0] = os.getcwd()
from labkit.practice.project.files import catch_up

print(json.dumps(catch_up(pathlib.Path(sys.argv[1]), 10)[0]))
"""

STOP_IN_A_CHAPTER = """
import json, os, pathlib, sys
import labkit
from labkit.client import ownership
from labkit.notebook.common.answers import record
from labkit.notebook.course import learner_copy, progress, review, workdir

sys.path[0] = os.getcwd()
folder = learner_copy.copy_course(pathlib.Path(sys.argv[1])).folder
os.chdir(folder / "notebooks")
progress.record_part("05", "21cc9b12")
review.record_result(review.Card("drill:dns", "networks"), is_right=False, now=0)
record("total", 648, exercise="07-volumes")
with ownership.acting_for("chapter:05", "a"):
    (workdir.workdir() / "Dockerfile").write_text("FROM busybox")
pathlib.Path("about.html").write_text("mine")
with open(folder / "start.md", "a") as page:
    page.write("my note")
print(json.dumps(labkit.__file__))
"""

FIRST_RELEASE = "21134b6"
ANSWER_WITHOUT_A_COPY = """
from labkit.notebook.course.predictions import predict
from labkit.notebook.grading.answers import record

predict("pid", "Which PID does it see?", "1", "another")._keep({"new": "1"})
record("total", 648, exercise="07-volumes")
print("null")
"""

READ_TWO_HINTS = """
from labkit.exercise.hint_counts import count_hint

count_hint("07-volumes", "total", 2)
print("null")
"""


@pytest.fixture(
    params=[
        pytest.param(RELEASES[version], marks=release_if(version != "0.1.0"))
        for version in ("0.1.0", "0.2.0", "0.3.0")
    ]
)
def finished(request, tmp_path):
    """The IDs of each chapter's questions and parts, after a release finished `course`."""
    return run_release(request.param, FINISH_COURSE, tmp_path)


def run_release(commit, script, tmp_path, home=None):
    archive = ["git", "archive", commit, ":!tests", ":!docs"]
    release = subprocess.run(archive, cwd=ROOT, capture_output=True, check=False)
    if release.returncode:
        pytest.skip("needs the repository's history")
    subprocess.run(["tar", "x"], cwd=tmp_path, input=release.stdout, check=True)
    # Without site, the editable install cannot redirect the imports to today's code.
    home = home or tmp_path / "home"
    paths = {"PYTHONPATH": sysconfig.get_path("purelib"), "LABKIT_HOME": str(home)}
    command = [sys.executable, "-S", "-c", script, tmp_path / "course"]
    return json.loads(subprocess.check_output(command, cwd=tmp_path, env=os.environ | paths))


def read_cells(path):
    return json.loads(path.read_text())["cells"]


def work_in(cells):
    return [(source_of(cell), cell["outputs"]) for cell in cells if cell.get("outputs")]


def code_of(cells):
    return [cell["id"] for cell in cells if cell["cell_type"] == "code"]


def would_replace_the_edited_file(step, earlier_cells):
    """Return whether an earlier answer writes the whole file that its task now has to edit."""
    [earlier] = [source_of(cell) for cell in earlier_cells if cell["id"] == step.id]
    return bool(step.edited_file) and f"%%writefile {step.edited_file}" in earlier


def updated_cell(step, answer, earlier_cells):
    """Return an answered cell after an update. A task that gives nothing keeps the earlier cell."""
    if re.fullmatch(r"# Task .*\n____", step.shown):
        [earlier] = [source_of(cell) for cell in earlier_cells if cell["id"] == step.id]
        answer = re.sub(r"# Task .*\n", "", earlier)
    return step.shown.replace("____", answer)


def test_an_update_keeps_every_answer_output_prediction_and_tick(finished, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    folder = tmp_path / "course"
    before = {name: read_cells(folder / "notebooks" / name) for name in finished}
    assert copy_course(folder).kept == {}
    predictions = stored_predictions()
    reviewed = {card.key for card in cards(course_files())}
    for name, ids in finished.items():
        number, path = name[:2], f"notebooks/{name}"
        [backup] = folder.glob(f".labkit/before-update/{number}-*")
        assert work_in(read_cells(backup)) == work_in(before[name])
        document = chapter_document(number)
        assert code_of(read_cells(folder / path)) == code_of(learners_form(document)["cells"])
        assert parts_done(number) == set(ids["labkit.part("])
        assert all(f"{number}/{question}" in predictions for question in ids["%%ask"])
        lesson = read_lesson(number, document)
        sources = {cell["id"]: source_of(cell) for cell in read_cells(folder / path)}
        gaps = {step.id: step for step in lesson.steps if step.gap}
        words = " ".join(" ".join(sources.values()).split())
        for cell_id, answer in ids["answers"].items():
            assert " ".join(answer.split()) in words
            if cell_id in gaps and would_replace_the_edited_file(gaps[cell_id], before[name]):
                assert sources[cell_id] == gaps[cell_id].shown  # the answer is in a note
            elif cell_id in gaps:
                assert sources[cell_id] == updated_cell(gaps[cell_id], answer, before[name])
        for step in lesson.steps:
            if step.question_id in ids["%%ask"] and step.expected and not step.needs:
                assert lesson.question_key(step) in reviewed
    assert copy_course(folder).kept == {}


@pytest.mark.parametrize(
    "commit",
    [pytest.param(commit, marks=release_if(commit != LAST_RELEASE)) for commit in since("0.4.0")],
)
def test_own_answers_stay_in_their_gaps_or_become_notes(commit, tmp_path, monkeypatch):
    chapters = run_release(commit, ANSWER_EVERY_GAP, tmp_path)
    assert len(chapters) == (26 if commit == RELEASES["0.4.0"] else 29)
    before = {name: read_cells(tmp_path / "course/notebooks" / name) for name in chapters}
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path / "course")
    assert copy_course(tmp_path / "course").kept == {}
    for name, (answers, step_ids, part_ids) in chapters.items():
        lesson, cells = load_lesson(name[:2]), read_cells(tmp_path / "course/notebooks" / name)
        steps = {step.id: step for step in lesson.steps}
        assert set(steps_done(lesson.number)) == set(step_ids) <= steps.keys() | lesson.retired
        assert parts_done(lesson.number) == set(part_ids) <= {part.id for part in lesson.parts}
        if commit in since("0.5.0"):  # a part that was only split off is finished too
            for part in lesson.required_parts:
                number = f"{lesson.number}.{part.number}"
                is_new = number in PARTS_ADDED_IN_0_9 and commit not in since("0.9.0")
                is_new |= number in PARTS_ADDED_IN_0_11 and commit not in since("0.11.0")
                assert progress.finished(lesson, part, step_ids) != is_new, part.title
        for step_id, answer in answers.items():
            [cell] = [cell for cell in cells if answer in source_of(cell)]
            has_no_gap = step_id in lesson.retired or steps[step_id].gap is None
            if has_no_gap or would_replace_the_edited_file(steps[step_id], before[name]):
                assert cell["cell_type"] == "markdown"
            else:
                assert cell["id"] == step_id
                assert source_of(cell) == updated_cell(steps[step_id], answer, before[name])


@pytest.mark.parametrize("commit", since("0.5.0"))
def test_catching_up_replaces_the_solutions_that_a_release_wrote(commit, tmp_path):
    assert "k8s/web.yaml" in run_release(commit, CATCH_UP, tmp_path)
    assert "k8s/web.yaml" in catch_up(tmp_path / "course", 7)[1]  # it is of a later milestone
    assert catch_up(tmp_path / "course", 12)[1] == []


def test_the_first_copy_inherits_what_the_first_release_stored(tmp_path, monkeypatch):
    run_release(FIRST_RELEASE, ANSWER_WITHOUT_A_COPY, tmp_path)  # it had no copies
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    folder = copy_course(tmp_path / "course").folder
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "another-laptop"))
    monkeypatch.chdir(folder)
    assert stored_predictions() == {"pid": "1"}
    assert answers_for("07-volumes")["total"] == 648


def test_progress_that_a_synced_computer_brings_back_joins_todays(tmp_path, monkeypatch):
    finished = run_release(RELEASES["0.2.0"], FINISH_COURSE, tmp_path)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "another-laptop"))
    folder = copy_course(tmp_path / "synced").folder
    monkeypatch.chdir(folder)
    [ids] = [ids for name, ids in finished.items() if name.startswith("07-")]
    changed, unchanged = (f"07/{question}" for question in ids["%%ask"][:2])
    progress.record_part("07", "today")
    progress.store_prediction(changed, "today")

    stored = {path.name: path.read_bytes() for path in (tmp_path / "home/answers").glob("*.json")}
    for name, data in stored.items():
        (folder / ".labkit/answers" / name).write_bytes(data)
    progress.record_step("07", "later")
    assert parts_done("07") == {"today", *ids["labkit.part("]}
    assert {"later", *ids["answers"]} <= set(steps_done("07"))
    assert stored_predictions()[changed] == "today" != stored_predictions()[unchanged]
    assert stored == {name: (folder / ".labkit/answers" / name).read_bytes() for name in stored}


def test_hint_counts_stay_in_the_home_until_a_copy_can_take_them(tmp_path, monkeypatch):
    run_release(RELEASES["0.8.0"], READ_TWO_HINTS, tmp_path)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    shared, copy = tmp_path / "home/hint-counts/07-volumes.json", tmp_path / "course"
    (copy / ".labkit").mkdir(parents=True)
    (copy / ".labkit-course.json").write_text("{}")
    (copy / ".labkit/local").touch()  # writing below it fails, as on a full disk
    assert hint_counts(LabPaths.from_environment(), "07-volumes", copy) == {"total": 2}
    assert shared.exists()
    (copy / ".labkit/local").unlink()
    assert hint_counts(LabPaths.from_environment(), "07-volumes", copy) == {"total": 2}
    assert not shared.exists()
    assert hint_counts(LabPaths.from_environment(), "07-volumes", copy) == {"total": 2}


def test_a_home_and_a_copy_from_before_the_trash_open_whole(tmp_path, monkeypatch):
    assert run_release(RELEASES["0.3.0"], STOP_IN_A_CHAPTER, tmp_path).startswith(str(tmp_path))
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    folder = copy_course(tmp_path / "course").folder
    assert (folder / "start.earlier.md").read_text().endswith("my note")
    assert [
        entry.kind
        for entry in ownership.remove("chapter:05", selection=Selection.from_environment()).removed
    ] == ["directory"]
    assert ownership.entries("chapter:05", LabPaths.from_environment()) == []
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "another-laptop"))
    monkeypatch.chdir(folder)
    restore_all()
    assert sorted(os.listdir("notebooks/work-05")) == ["Dockerfile", "about.html"]
    assert (parts_done("05"), answers_for("07-volumes")) == ({"21cc9b12"}, {"total": 648})
    assert [card.key for card in cards(course_files())] == ["drill:dns"]


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.usefixtures("finished", "lab")
def test_an_updated_chapter_runs(tmp_path):
    directory = copy_course(tmp_path / "course").folder / "notebooks"
    [path] = directory.glob("04-*.ipynb")
    notebook = nbformat.read(path, 4)
    with over_unix_sockets() as config:
        resources = {"metadata": {"path": directory}}
        NotebookClient(notebook, config=config, timeout=300, resources=resources).execute()
    outputs = json.dumps([cell.get("outputs") for cell in notebook.cells])
    assert "Correct." in outputs
    assert "earlier version" not in outputs
    assert "differs from the chapter's" not in outputs


@pytest.mark.namespaces
def test_an_earlier_version_prunes_only_what_its_own_cells_created(lab):
    step = min(earlier_steps("08"))
    cells = [
        ("part", 'import labkit; labkit.learn("08.1", earlier=True)'),
        ("added-by-the-learner", "%docker network create mine"),
        (step, "%docker network create theirs"),
        (step, "%docker network prune -f"),
    ]
    script = (
        "from IPython import InteractiveShell\n"
        f"for cell_id, source in {cells!r}:\n"
        "    InteractiveShell.instance().run_cell(source, cell_id=cell_id).raise_error()"
    )
    subprocess.run([sys.executable, "-c", script], check=True)
    with clients(lab) as (docker, _):
        names = {network["Name"] for network in docker.json("GET", "/networks")}
        assert names & {"mine", "theirs"} == {"mine"}
        docker.request("DELETE", "/networks/mine")
