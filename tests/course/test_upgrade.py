"""An installation of the last release is upgraded as docs/upgrading.md says, in mid-lesson.

LABKIT_TEST_CHAPTERS="05 17" selects other chapters to stop in.
"""

import csv
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import venv
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook

from labkit.base.files.stored_file import lock_file
from labkit.base.polling import wait_until
from labkit.client.disposable_lab import DisposableLab
from labkit.instructor.authoring.course.walkthrough import Walkthrough
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.progress.projects import milestones_done
from labkit.lessons.progress.store import chosen_route, parts_done, steps_done
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.upgrade_advice import changed_output_warning
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document
from tests.support.learners.kernel import Kernel
from tests.support.learners.terminal_student import TerminalStudent
from tests.support.release_sample import drawn, release_if
from tests.support.releases import EVERY_RELEASE, LAST_RELEASE, LAST_TWO, RELEASES, extract
from tests.support.seed import COPY_SEED, with_copy_seed
from tests.tools.incidents import incidents_of

from .conftest import ROOT, installed_programs

pytestmark = [pytest.mark.slow, pytest.mark.namespaces, pytest.mark.clean_home]

CHAPTERS = os.environ.get("LABKIT_TEST_CHAPTERS", "05 07 16").split()
PYTHON = ".venv/bin/python"
NOTE = "A note of my own"
COURSE = """
id = "cs340"
title = "CS 340"

[[weeks]]
chapters = ["labkit:00-why-containers", "labkit:02-running-containers"]
"""

# It runs on the release's own code: the first part, and half of the second.
STOP_IN_PART_TWO = """
import json, pathlib, sys
import nbformat
from labkit.instructor.authoring.course.kernel import Kernel
from labkit.instructor.authoring.course.walkthrough import Walkthrough
from labkit.lessons.progress.store import chosen_route, parts_done, steps_done
from labkit.lessons.tutor.chapter_checks import load_lesson

number, note = sys.argv[1:]
[path] = pathlib.Path.cwd().glob(f"{number}-*.ipynb")
lesson, notebook, sources = load_lesson(number), nbformat.read(path, 4), {}
walk = Walkthrough(lesson, path)
walk.answers_to = lambda gap: ((), [gap.text])
walk.kernel = Kernel(path.parent)
try:
    walk.run_opening()
    for part in lesson.parts[:2]:
        walk.start(part)
        steps = [step for step in lesson.steps if step.part == part.number]
        for step in steps if part.number == 1 else steps[: len(steps) // 2]:
            walk.do_step(step, with_mistakes=False)
            sources[step.id] = step.source
    walk.kernel.run("%docker run -d --init --name my-own busybox sleep 1d", "my-cell")
finally:
    walk.kernel.close()
assert not walk.problems, walk.problems
for cell in notebook.cells:
    if cell.id in sources:
        cell.update(source=sources[cell.id], execution_count=1)
notebook.cells.insert(3, nbformat.v4.new_markdown_cell(note))
nbformat.write(notebook, path)
answers = [step.gap.text for step in lesson.steps if step.gap and step.id in sources]
progress = {"steps": steps_done(number), "parts": sorted(parts_done(number))}
progress["route"] = chosen_route()
print(json.dumps({"sources": sources, "answers": answers, "part": part.id, **progress}))
"""

# It runs on the release's own code too.
MODEL_ANSWER = """
import json, pathlib, sys
from labkit.practice.drills.incident import drill_of
from labkit.practice.drills.incident_solution import evidence_cells, repair_cells

name, seed, exercise = sys.argv[1:]
drill = drill_of(name, int(seed), folder=pathlib.Path(exercise))
evidence = evidence_cells(drill)[-1]
print(json.dumps({"variant": drill.names[0], "evidence": evidence, "repair": repair_cells(drill)}))
"""
DRILL_REPAIR = """
import json, sys
from labkit.practice.drills.drill import Drill, choose_drill
from labkit.practice.drills.incident_solution import repair_cells

Drill.variant = property(lambda drill: drill.faults[0])
print(json.dumps(repair_cells(choose_drill(int(sys.argv[1]), "volumes", 1, assigned=True))))
"""
EXAM_REPAIR = """
from pathlib import Path
from labkit.practice.exam.definition import Exam
from labkit.practice.exam.supervised import variant

exam = Exam.load(Path("midterm"))
drill = variant(exam.seed("ada", "task-1"), exam.tasks[0].kinds, Path("task-1"))
print(drill.fill(drill.faults[0].repair))
"""
RELEASED_OFFER = """\
from labkit.jupyter.magics.panel_requests import publish_terminal_cells
publish_terminal_cells(get_ipython(), {!r})"""


def run(*command, cwd=None):
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def labkit(line, python=sys.executable, cwd=None):
    return run(python, "-P", "-m", "labkit.cli", *line.split(), cwd=cwd)


def clone_at(commit, folder):
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT, check=False).returncode:
        pytest.skip("needs the repository's history")
    run("git", "clone", "--quiet", "--shared", "--no-checkout", ROOT, folder)
    run("git", "checkout", "--quiet", commit, cwd=folder)
    return folder


def link_or_copy(source, target):
    try:
        os.link(source, target)
    except OSError:  # another file system, or another user's file
        shutil.copy2(source, target)


def install(clone):
    """Install a clone as `make lab` does, but with this environment's dependencies."""
    venv.create(clone / ".venv", symlinks=True, clear=True)
    python = clone / PYTHON
    run(sys.executable, "-m", "pip", "--python", python, "install", "--no-deps", "-e", clone)
    [packages] = clone.glob(".venv/lib/*/site-packages")
    # A .pth file would not do: the grader's sandbox sees only its own environment.
    for source in Path(sysconfig.get_path("purelib")).iterdir():
        if "labkit" in source.name or source.name == "__pycache__" or source.suffix == ".pth":
            continue
        if source.is_dir():
            shutil.copytree(source, packages / source.name, copy_function=link_or_copy)
        else:
            link_or_copy(source, packages / source.name)
    assert run(python, "-Pc", "import labkit; print(labkit.__file__)").startswith(str(clone))
    return python


@pytest.fixture(scope="module")
def built_once(request, tmp_path_factory):
    """A function that returns a directory, which only the first worker to ask for it builds."""
    shared = tmp_path_factory.getbasetemp()
    if hasattr(request.config, "workerinput"):
        shared = shared.parent

    def directory(name, build):
        folder, is_complete = shared / name, shared / f"{name}.complete"
        with open(shared / f"{name}.lock", "a") as lock:
            lock_file(lock)
            if not is_complete.exists():
                shutil.rmtree(folder, ignore_errors=True)
                folder.mkdir()
                build(folder)
                is_complete.touch()
        return folder

    return directory


@pytest.fixture(scope="module")
def installed(built_once):
    """A function that returns an installed clone of a commit. Tests share it, and only read it."""
    return lambda commit: built_once(commit, lambda folder: install(clone_at(commit, folder)))


@pytest.fixture(scope="module")
def released(installed):
    """The Python of an installation of the last release."""
    return installed(LAST_RELEASE) / PYTHON


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with DisposableLab() as lab:
        for name in ("LABKIT_HOME", "LABKIT_RUN"):
            monkeypatch.setenv(name, lab.environment()[name])
        yield


def stop_in_chapter(python, copy, number):
    return json.loads(run(python, "-c", STOP_IN_PART_TWO, number, NOTE, cwd=copy / "notebooks"))


def assert_work_is_kept(copy, number, before):
    [path] = copy.glob(f"notebooks/{number}-*.ipynb")
    words = " ".join(" ".join(map(source_of, json.loads(path.read_text())["cells"])).split())
    for text in (NOTE, *before["answers"]):
        assert " ".join(text.split()) in words
    assert before["parts"]
    assert set(before["parts"]) <= parts_done(number)
    assert set(before["steps"]) <= set(steps_done(number))
    assert chosen_route() == before["route"]


def finish_part(copy, number, before):
    """Go on at the next cell, or start the part again if the code above that has changed."""
    [path] = copy.glob(f"notebooks/{number}-*.ipynb")
    lesson = load_lesson(number)
    [part] = [part for part in lesson.parts if part.id == before["part"]]
    steps = [step for step in lesson.steps if step.part == part.number]
    above = {step.id: step.source for step in lesson.steps[: len(before["sources"])]}
    walk = Walkthrough(lesson, path)
    walk.answers_to = lambda gap: ((), [gap.text])
    with closing(Kernel(path.parent, os.environ | {"JPY_SESSION_NAME": str(path)})) as walk.kernel:
        assert "my-own" in walk.kernel.run("%docker ps", "my-cell").text
        if above == before["sources"]:
            steps = [step for step in steps if step.id not in above]
        else:
            banner = walk.kernel.run("%lab again", "my-cell").text
            assert re.search(rf"Part {part.number}( of \d+)?: ", banner)
        for step in steps:
            walk.do_step(step, with_mistakes=False)
    assert not walk.problems, "\n".join(walk.problems)
    assert part.id in parts_done(number)


@pytest.mark.parametrize("number", CHAPTERS)
@pytest.mark.release
def test_a_learner_keeps_their_home_and_finishes_the_part(number, released, tmp_path, monkeypatch):
    copy = tmp_path / "copy"
    labkit("course copy copy", released)
    labkit("docker run --name mine -v data:/data busybox touch /data/orders /draft", released)
    before = stop_in_chapter(released, copy, number)

    labkit("down")
    labkit("course copy copy")
    assert "A /draft" in labkit("docker diff mine")
    assert labkit("docker run --rm --pull never -v data:/data busybox ls /data") == "orders\n"
    monkeypatch.chdir(copy)
    assert_work_is_kept(copy, number, before)
    finish_part(copy, number, before)


@pytest.mark.release
def test_a_student_upgrades_first_and_then_the_instructor(released, tmp_path, monkeypatch):
    course, copy = tmp_path / "cs340", tmp_path / "copy"
    labkit("course new cs340", released)
    (course / "course.toml").write_text(COURSE)
    for kind in ("chapter", "exercise"):
        labkit(f"course add {kind} 25-variables", released, course)
    (course / "course.toml").write_text(f'{COURSE}[[weeks]]\nchapters = ["25-variables"]\n')
    labkit("course publish ../published", released, course)
    labkit("course copy copy --from published --trust", released)
    before = stop_in_chapter(released, copy, "02")
    exercise = copy / "exercises/25-variables"
    shutil.copy(course / "exercises/25-variables/solution.ipynb", exercise / "25-variables.ipynb")
    labkit("handin", released, exercise)
    (course / "submissions").mkdir()
    shutil.copy(exercise / "25-variables.zip", course / "submissions/ada.zip")

    labkit("down")
    monkeypatch.chdir(copy)
    labkit("course copy .")
    finish_part(copy, "02", before)

    labkit("course publish ../published", cwd=course)
    labkit("course copy .")
    assert_work_is_kept(copy, "02", before)
    assert_full_marks(course, sys.executable)


def code_cells(path):
    return [cell for cell in nbformat.read(path, 4).cells if cell.cell_type == "code"]


def points_by_check(student):
    return {check["name"]: check["score"] for check in student.check()["checks"]}


def work_until_the_repair(student, solution, evidence, *, types_last):
    """Do the first levels, start the incident, and record its evidence."""
    answers = {cell.id: cell.source for cell in code_cells(solution) if is_answer(cell)}
    ids = [cell.id for cell in student.notebook.cells if cell.cell_type == "code"]
    earlier_ids = ids[: ids.index("incident")]
    for cell_id in earlier_ids:
        if types_last and cell_id == earlier_ids[-1]:
            student.answer(cell_id, answers[cell_id])
        else:
            student.run(cell_id, answers.get(cell_id))
    student.run("incident")
    student.run("incident-evidence", evidence)


def is_answer(cell):
    return cell.metadata.get("nbgrader", {}).get("solution")


def run_repair(student, sources):
    position = [cell.id for cell in student.notebook.cells].index("incident-repair")
    student.run("incident-repair", sources[0])
    for offset, source in enumerate(sources[1:], 1):
        cell = new_code_cell(source)
        student.notebook.cells.insert(position + offset, cell)
        student.run(cell.id)


def grade(name, archive, python, out):
    """Return the row of grades.csv that a hand-in gets in the current directory's course."""
    submissions = Path(f"{out}-submissions")
    submissions.mkdir()
    shutil.copy(archive, submissions / "ada.zip")
    labkit(f"grade {name} --submissions {submissions} --out {out}", python)
    [row] = csv.DictReader(Path(out, "grades.csv").read_text("utf-8-sig").splitlines())
    return row


def contents(*paths):
    return {path: path.read_bytes() for path in paths if path.is_file()}


@pytest.mark.timeout(1500)
@pytest.mark.parametrize(
    ("name", "is_published"), [("07-volumes", True), ("16-deployments", False)]
)
@pytest.mark.release
def test_a_student_keeps_their_variant_and_their_marks_in_mid_incident(
    name, is_published, released, tmp_path, monkeypatch
):
    """The evidence and the repair are the release's, so they fit only the variant that it built."""
    monkeypatch.setenv("LABKIT_LESSON_LABS", "on")
    course, copy = tmp_path / "cs340", with_copy_seed(tmp_path / "copy")
    if is_published:
        labkit("course new cs340", released)
        labkit("course publish ../published --until all", released, course)
    labkit("course copy copy" + " --from published --trust" * is_published, released)
    monkeypatch.chdir(course if is_published else tmp_path)
    path = copy / "exercises" / name / f"{name}.ipynb"
    original = released.parents[2] / "exercises" / name
    [incident] = incidents_of(original)
    model = json.loads(run(released, "-Pc", MODEL_ANSWER, incident, str(COPY_SEED), original))
    with student_of(released, path, monkeypatch) as student:
        where = student.kernel.run("import labkit; labkit.__file__").text
        assert str(released.parents[2]) in where
        solution = original / "solution.ipynb"
        work_until_the_repair(student, solution, model["evidence"], types_last=is_published)
        points = points_by_check(student)
        hand_in_as_released(student)
    assert [check for check in points if not points[check]] == ["incident_repair"]
    half_done = shutil.move(path.with_suffix(".zip"), tmp_path / "half-done.zip")
    assert float(grade(name, half_done, released, "before")["score"]) == sum(points.values())
    work = code_cells(path)
    files = contents(course / "course.toml", *path.parent.glob("drill-*/**/*"))

    labkit("down")
    if is_published:
        labkit("course publish ../published --until all")
    labkit(f"course copy {copy}")
    assert code_cells(path) == work  # the text may have been corrected
    new_edition = path.with_suffix(".new.ipynb")
    assert set(path.parent.glob("*.ipynb")) - {new_edition} == {path}
    assert contents(*files) == files
    assert float(grade(name, half_done, sys.executable, "after")["score"]) == sum(points.values())
    with closing(TerminalStudent(path, is_real=False)) as student:
        # A new kernel lacks the variables, so the student repeats the cells that set them.
        for cell in [*work[:2], *(cell for cell in work[2:] if " = %" in cell.source)]:
            student.run(cell.id)
        student.run("incident")
        assert wait_until(lambda: points_by_check(student) == points, 60, every_s=3)
        run_repair(student, model["repair"])
        assert wait_until(lambda: all(points_by_check(student).values()), 90, every_s=3)
    receipt = student.hand_in()
    assert receipt["score"] == receipt["max"], str(receipt)
    row = grade(name, path.with_suffix(".zip"), sys.executable, "finished")
    assert float(row["score"]) == float(row["max"])
    assert model["variant"] in row.values()


def assert_full_marks(folder, python, exercise="25"):
    labkit(f"grade {exercise} --submissions submissions --out grades", python, folder)
    [row] = csv.DictReader((folder / "grades/grades.csv").read_text("utf-8-sig").splitlines())
    assert float(row["score"]) == float(row["max"]) > 0


def report_of(out):
    """Return the only row of a directory of grades, after asserting that nothing is to review."""
    [row] = csv.DictReader(Path(out, "grades.csv").read_text("utf-8-sig").splitlines())
    review = Path(out, "needs-review.csv").read_text("utf-8-sig")
    assert "ada" not in review, review
    return row


def assert_mark_survives(name, released, score):
    """Grade the directory `in` with the release, and again with today's code, in both ways."""
    line = f"grade {name} --submissions in --out"
    labkit(f"{line} grades", released)
    assert float(report_of("grades")["score"]) == score
    labkit("down")
    for out in ("grades", "fresh"):
        assert "corrected" not in labkit(f"{line} {out}")
        assert float(report_of(out)["score"]) == score


def hand_in_as_released(student):
    """Insert the cells that the release offers for typed commands, and hand in with it."""
    shown = student.kernel.run(RELEASED_OFFER.format(student.path.name), "labkit-panel")
    offer = shown.outputs[-1]["data"]["application/json"]
    assert offer["gaps"] == []
    for above, code in reversed(offer["cells"]):
        index = [cell.id for cell in student.notebook.cells].index(above)
        student.notebook.cells.insert(index + 1, new_code_cell(code))
    nbformat.write(student.notebook, student.path)
    return student.hand_in(options=())


@contextmanager
def student_of(released, path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(sys, "executable", str(released))
        student = TerminalStudent(path, is_real=False)
        with closing(student.kernel):
            yield student


@pytest.mark.timeout(900)
@pytest.mark.release
def test_a_hand_in_that_repeats_a_terminal_command_keeps_its_mark(released, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_LABS", "on")
    labkit("exercise new 30-ticket", released)
    labkit("exercise release 30-ticket", released)
    path = tmp_path / "release/30-ticket/30-ticket.ipynb"
    answers = {cell.id: cell.source for cell in code_cells("30-ticket/solution.ipynb")}
    with student_of(released, path, monkeypatch) as student:
        for cell in code_cells(path):
            if not cell.source.startswith(("%check", "%handin")):
                student.run(cell.id, answers[cell.id])
        student.type("echo FROM busybox > Dockerfile; docker build -q -t typed .; rm Dockerfile")
        receipt = hand_in_as_released(student)
    assert "from labkit import repeat" in path.read_text()
    assert receipt["score"] == receipt["max"] > 0
    Path("in").mkdir()
    shutil.copy(path.with_suffix(".zip"), "in/ada.zip")
    assert_mark_survives("30-ticket", released, receipt["max"] + 1)  # a hidden check

    with closing(TerminalStudent(path, is_real=False)) as student:
        cells = code_cells(path)
        for cell in (*cells[:2], *(cell for cell in cells if "repeat." in cell.source)):
            assert not student.run(cell.id).errors
        assert "no missing commands" in student.kernel.run("%check --add", "add").text
    assert student.hand_in()["score"] == receipt["max"]


@pytest.mark.timeout(900)
@pytest.mark.release
def test_an_assigned_drill_keeps_its_mark(released):
    labkit("drill assign volumes drill --faults 1", released)
    seed, notebook = 7, nbformat.read("drill/drill.ipynb", 4)
    cells = json.loads(run(released, "-Pc", DRILL_REPAIR, str(seed)))
    first, *others = (re.sub(r"!sh (\S+)/", r"!cd \1 && sh ", cell) for cell in cells)
    for cell in notebook.cells:
        cell.source = {"parameters": f"seed = {seed}", "repair": first}.get(cell.id, cell.source)
    after = [cell.id for cell in notebook.cells].index("check")
    notebook.cells[after:after] = map(new_code_cell, others)
    Path("in").mkdir()
    nbformat.write(notebook, "in/ada.ipynb")
    assert_mark_survives("drill", released, 10)


@pytest.mark.timeout(900)
@pytest.mark.release
def test_an_exam_keeps_its_mark(released, tmp_path):
    labkit("exam assign midterm set-quota", released)
    labkit("exercise release midterm", released)
    room = shutil.copytree("release/midterm", tmp_path / "ada")
    labkit("exam start --student ada", released, room)
    labkit("exam task 1", released, room)
    repair = run(released, "-Pc", EXAM_REPAIR)
    run(released, "-Pm", "labkit.cli", *shlex.split(repair), cwd=room)
    labkit("exam finish", released, room)
    Path("in").mkdir()
    shutil.copy(room / "midterm-ada.zip", "in")
    assert_mark_survives("midterm", released, 10)


@pytest.mark.timeout(900)
@pytest.mark.parametrize("version", EVERY_RELEASE)
@pytest.mark.release
def test_the_home_and_an_exercise_of_every_release_open_whole(version, installed, tmp_path):
    clone = installed(EVERY_RELEASE[version])
    python = clone / PYTHON
    labkit("docker run --name mine -v data:/data busybox touch /data/orders /draft", python)
    labkit("docker commit mine mine:1", python)
    labkit("docker network create shop", python)

    labkit("down")
    assert "A /draft" in labkit("docker diff mine")
    files = labkit("docker run --rm --network shop -v data:/data mine:1 ls /data/orders /draft")
    assert files.split() == ["/data/orders", "/draft"]
    exercise = shutil.copytree(clone / "exercises/07-volumes", tmp_path / "exercises/07-volumes")
    (tmp_path / "submissions").mkdir()
    shutil.copy(exercise / "solution.ipynb", "submissions/ada.ipynb")
    assert_full_marks(tmp_path, sys.executable, exercise)


def scores(out="grades"):
    rows = csv.DictReader(Path(out, "grades.csv").read_text("utf-8-sig").splitlines())
    return {row["student"]: row["score"] for row in rows}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("version", EVERY_RELEASE)
@pytest.mark.release
def test_the_grades_and_decisions_of_every_release_open_whole(version, installed, tmp_path):
    clone = installed(EVERY_RELEASE[version])
    python = clone / PYTHON
    exercise = shutil.copytree(clone / "exercises/07-volumes", tmp_path / "exercises/07-volumes")
    for student, source in (("ada", "solution"), ("bo", "07-volumes"), ("cy", "07-volumes")):
        Path("in", student).mkdir(parents=True)
        shutil.copy(exercise / f"{source}.ipynb", f"in/{student}/07-volumes.ipynb")
    Path("in/cy/07-volumes.ipynb").write_text("{")
    grading = f"grade {exercise} --submissions in --out grades"
    labkit(grading, python)
    if "gradebook" in labkit("--help", python):
        for decision in ("ada", "bo 3.5 --comment Come.", "cy 0"):
            labkit(f"gradebook mark grades {decision}", python)
        assert (scores()["bo"], scores()["cy"]) == ("3.5", "0")
    before, review = scores(), Path("grades/needs-review.csv").read_text("utf-8-sig")
    labkit("down")

    labkit("gradebook report grades")
    assert scores() == before
    assert Path("grades/needs-review.csv").read_text("utf-8-sig") == review
    assert not list(Path("grades").glob("**/*.new.*"))
    assert "changed" not in labkit(grading).replace("have not changed", "")
    assert scores() == before


@pytest.mark.timeout(900)
@pytest.mark.release
def test_a_class_in_mid_term_keeps_its_progress_and_its_decided_marks(
    released, tmp_path, monkeypatch
):
    course, copy, name = tmp_path / "cs340", tmp_path / "copy", "02-running-containers"
    labkit("course new cs340", released)
    (course / "course.toml").write_text(COURSE)
    labkit("course publish ../published", released, course)
    labkit("course copy copy --from published --trust", released)
    progress = stop_in_chapter(released, copy, "02")
    for line in ("project start", "project catch-up 2", "project check 1"):
        labkit(line, released, copy)
    project = contents(*copy.glob("project/**/*"))

    original = released.parents[2] / "exercises" / name
    solved, blank = ((original / f"{stem}.ipynb").read_text() for stem in ("solution", name))
    uploads = {"ada_1": solved, "bo_LATE_2": solved, "cy_3": blank, "dee_4": "{"}
    Path("canvas").mkdir()
    for student, text in uploads.items():
        Path(f"canvas/{student}_900_{name}.ipynb").write_text(text)
    policy, grades = tmp_path / "policy.toml", tmp_path / "grades"
    late = '[late]\npercent_per_day = 10\ndeducted_by = "labkit"\n'
    policy.write_text(f'[days_late]\n"bo_2" = 1\n{late}')
    grading = f"grade {name} --submissions ../canvas --out {grades}"
    labkit(grading, released, course)
    labkit(f"gradebook policy {grades} {policy}", released)
    for decision in ("ada_1", "cy_3 3.5", "dee_4 0"):
        labkit(f"gradebook mark {grades} {decision}", released)
    before = scores(grades)
    assert float(before["ada_1"]) > float(before["bo_2"]) > float(before["cy_3"]) == 3.5

    labkit("down")
    labkit("course publish ../published", cwd=course)
    labkit("course copy copy")
    labkit(grading, cwd=course)
    assert scores(grades) == before

    monkeypatch.chdir(copy)
    assert_work_is_kept(copy, "02", progress)
    assert contents(*project) == project
    assert milestones_done() == {1}
    labkit("project check 1")


def parts_on_route(folder, name):
    """Return the IDs of the single parts that a course's route takes."""
    course, ids = load_course(folder), []
    for number, taken in course.routes[name].parts.items():
        lesson = read_lesson(number, read_document(course.chapters[number]))
        ids += [part.id for part in lesson.parts if part.number in taken]
    return ids


@pytest.mark.release
def test_the_course_that_the_release_generated_is_published_again_unchanged(released):
    """It lists every chapter, in that release's order. The instructor has added a route."""
    labkit("course new cs340", released)
    with open("cs340/course.toml", "a") as file:
        file.write('\n[routes.own]\nchapters = ["08.2", "08.3", "15.3"]\n')
    labkit("course publish ../published --until all", released, "cs340")
    parts = parts_on_route(Path("published/.course"), "own")
    labkit("course check", cwd="cs340")
    labkit("course publish ../published --until all", cwd="cs340")
    assert len(parts) == 3
    assert parts_on_route(Path("published/.course"), "own") == parts


def changed_since(commit, directory):
    """Return the numbers of the lessons that differ from a commit's in more than their imports."""
    command = ["git", "diff", "--numstat", "--no-renames", "-Ifrom labkit", commit, "--", directory]
    listing = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout
    return set(re.findall(rf"(?m)^(?!0\t0\t).*\t{directory}/(\d\d)-", listing))


def released_lessons(pattern):
    """Yield each lesson of the last two releases. A release runs a sample of the changed ones.

    For the others, the tests of today's lessons run the same code.
    """
    names = sorted(path.stem for path in ROOT.glob(pattern))
    for version, commit in LAST_TWO.items():
        changed = changed_since(commit, pattern.partition("/")[0])
        sample = drawn([name for name in names if name[:2] in changed], 2, f"{version} {pattern}")
        for name in names:
            yield pytest.param(version, name, marks=release_if(name in sample))


@pytest.mark.timeout(1500)
@pytest.mark.parametrize(("version", "name"), list(released_lessons("exercises/[0-9]*")))
def test_a_released_exercise_gives_its_solution_full_marks(version, name, tmp_path):
    """The home is new, so the grader has only the images that the release's own files ask for."""
    if name == "24-control-plane" and not installed_programs():
        pytest.skip("needs etcd and kube-apiserver")
    exercise = extract(LAST_TWO[version], tmp_path, f"exercises/{name}") / "exercises" / name
    (tmp_path / "submissions").mkdir()
    shutil.copy(exercise / "solution.ipynb", "submissions/ada.ipynb")
    assert_full_marks(tmp_path, sys.executable, exercise)


@pytest.fixture
def published(version, installed, built_once):
    """The whole course, as one of the last two releases publishes it."""
    python = installed(LAST_TWO[version]) / PYTHON

    def publish(folder):
        with DisposableLab() as lab, pytest.MonkeyPatch.context() as patch:
            for name in ("LABKIT_HOME", "LABKIT_RUN"):
                patch.setenv(name, lab.environment()[name])
            labkit("course new cs340", python, folder)
            labkit("course publish ../published --until all", python, folder / "cs340")

    return built_once(f"course-{version}", publish) / "published"


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("version", "name"), list(released_lessons("notebooks/[0-9]*.ipynb")))
def test_a_published_chapter_passes_its_own_checks(published, version, name, tmp_path, monkeypatch):
    if name == "24-control-plane" and not installed_programs():
        pytest.skip("needs etcd and kube-apiserver")
    monkeypatch.setenv("LABKIT_LESSON_LABS", "on")
    labkit(f"course copy copy --from {published} --trust")
    path = tmp_path / f"copy/notebooks/{name}.ipynb"
    monkeypatch.chdir(path.parent)
    assert course_files() == tmp_path / "copy/.course"
    lesson = load_lesson(name[:2])
    outdated = [part for part in lesson.parts if changed_output_warning(lesson, part.number)]
    assert bool(outdated) == ((version, name) == ("0.10.0", "11-consensus"))
    others = tuple(part for part in lesson.parts if part not in outdated)
    walk = Walkthrough(replace(lesson, parts=others), path)
    walk.answers_to = lambda gap: ((), [gap.text])
    with closing(Kernel(path.parent, os.environ | {"JPY_SESSION_NAME": str(path)})) as kernel:
        walk.give_all_answers(kernel)
        for part in outdated:
            assert "publish again" in kernel.run(walk.sources[part.id], part.id).text
    assert not walk.problems, "\n".join(walk.problems)


def write_chapter(path):
    """Write a chapter as the manual of 0.3.0 describes it."""
    number, metadata = path.name[:2], {"labkit": {"minutes": 5}}
    cells = [
        new_markdown_cell(f"# {number} · {path.stem}\n\n*Why?*"),
        new_markdown_cell("## 1. A first part"),
        new_code_cell(f'import labkit\nlabkit.part("{number}.1")', metadata=metadata),
        new_code_cell("%docker volume create theirs"),
        new_code_cell(f"%lab leave {number}"),
    ]
    nbformat.write(new_notebook(cells=cells), path)


def list_chapters(course_file, names):
    with course_file.open("a") as file:
        file.write(f'\n[[sections]]\ntitle = "Ours"\nchapters = {names}\n')


@pytest.mark.parametrize("version", ["0.3.0", "0.4.0"])
@pytest.mark.release
def test_chapters_25_to_27_of_a_clone_take_precedence_after_a_pull(version, tmp_path):
    """The clone is moved to HEAD, so this tests only what is committed."""
    clone, copy = clone_at(RELEASES[version], tmp_path / "clone"), tmp_path / "copy"
    python, names = install(clone), ["25-terraform", "26-ansible", "27-vault"]
    for name in names:
        write_chapter(clone / f"notebooks/{name}.ipynb")
    labkit("exercise new 25-terraform", python, clone / "exercises")
    is_listed = (clone / "course.toml").exists()  # 0.4.0 ignores a chapter that it does not list
    if is_listed:
        list_chapters(clone / "course.toml", names)
    labkit("course copy copy", python)
    chapter = copy / "notebooks/25-terraform.ipynb"
    notebook = nbformat.read(chapter, 4)
    notebook.cells.insert(1, new_markdown_cell(NOTE))
    nbformat.write(notebook, chapter)

    run("git", "checkout", "--force", run("git", "rev-parse", "HEAD", cwd=ROOT).strip(), cwd=clone)
    if is_listed:  # as after a merge
        list_chapters(clone / "course.toml", names)
    install(clone)
    notices = " ".join(labkit("course copy copy", python).split())
    for name in names:
        assert f"notebooks/{name}.ipynb replaces labkit's chapter" in notices
        assert name in (copy / "start.md").read_text()
    assert sorted(path.stem for path in copy.glob("notebooks/2[5-7]-*")) == names
    assert [path.name for path in copy.glob("exercises/2[5-7]-*")] == ["25-terraform"]
    assert NOTE in chapter.read_text()
    for page in (*copy.glob("notebooks/*.*"), *copy.glob("*.md")):
        assert b"25-containerizing.ipynb" not in page.read_bytes(), page
    assert "replaces labkit's" in labkit("course check --run 26", python, clone)
    (tmp_path / "submissions").mkdir()
    shutil.copy(clone / "exercises/25-terraform/solution.ipynb", "submissions/ada.ipynb")
    assert_full_marks(tmp_path, python)
