"""A supervised exam without a lab: its files, its clock, its journal and the doubts about it."""

import os
import re
import shutil
from contextlib import chdir
from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit.cli import main
from labkit.client.selection import Selection
from labkit.grading.sandbox.plan import STUDENT_HOME
from labkit.grading.submissions.discovery import find_submissions
from labkit.practice.drills.catalog import FAULTS
from labkit.practice.exam.definition import Exam
from labkit.practice.exam.grader import ExamGrader, with_exam_doubts
from labkit.practice.exam.recorder import Recorder
from labkit.practice.exam.replay import replay_of, transcript
from labkit.records import exam_journal
from labkit.records.help_policy import Help


@pytest.fixture
def exam(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    assert main(["exam", "assign", "exam-1", "networks", "design", "--minutes", "30"]) == 0
    assert main(["exercise", "release", "exam-1"]) == 0
    return Exam.load(Path("exam-1"))


def start(exam, student, variant="shop1"):
    directory = Path(shutil.copytree("release/exam-1", student)).resolve()
    with chdir(directory):
        assert main(["exam", "start", "--student", student]) == 0
    recorder = Recorder(directory, Selection.from_environment())
    paths = dict.fromkeys(("exam", "home", "run", "python"), "") | {"exam": str(directory)}
    empty = {"lab": "", "text": "", "given": "", "files": {}, "paths": paths}
    recorder.add(
        "built", task="task-1", seed=exam.seed(student, "task-1"), variant=variant, **empty
    )
    return recorder


def command(recorder, line):
    context = {"cwd": ".", "pasted": [], "environment": {}, "is_terminal": False}
    recorder.add("command", task="task-1", id=line, line=line, **context)


@pytest.mark.parametrize("task", ["nonsense", "kube-helm-install", "expose,header-route"])
def test_an_unfit_task_leaves_no_exam(exam, task):
    assert main(["exam", "assign", "other", "expose", task]) != 0
    assert not Path("other").exists()


def test_only_a_kind_that_is_named_may_need_a_freezer(exam):
    assert main(["exam", "assign", "other", "containers", "compose", "compose-paused"]) == 0
    *topics, named = Exam.load(Path("other")).tasks
    assert not any("freezer" in FAULTS[kind][1].needs for task in topics for kind in task.kinds)
    assert named.kinds == ("compose-paused",)


def test_help_is_withheld_from_start_to_finish(exam, capfd):
    start(exam, "ada")
    assert not Selection.from_environment().help.allows(Help.GENERAL)
    for argv in (["drill", "solution"], ["exam", "solution", "1"], ["handin"]):
        assert main(argv) != 0
        assert "supervised" in capfd.readouterr().err
    assert main(["exam", "finish"]) == 0
    assert Selection.from_environment().help.allows(Help.GENERAL)
    with chdir("ada"):
        assert main(["exam", "finish"]) == 0
        Path("exam-1-ada.zip").write_text("mine")
        assert main(["exam", "finish"]) != 0


def test_a_torn_entry_loses_no_other_and_a_late_file_does_not_count(exam):
    recorder = start(exam, "ada")
    command(recorder, "docker start web")
    with (recorder.directory / exam_journal.JOURNAL).open("ab") as journal:
        journal.write(b'\n{"kind": "comm\0\0')
    for name in ("early", "late"):
        Path("ada", name).write_text("text")
    os.utime("ada/late", (0, recorder.attempt.ends_at + 1))
    recorder.record_files("task-1")
    work = Recorder(recorder.directory, Selection.from_environment()).attempt.work_on("task-1")
    assert transcript(work) == "docker start web\n# early\ntext"
    recorder.add("again", task="task-1")
    assert recorder.attempt.work_on("task-1") == []


def test_the_replay_builds_the_task_itself_and_leaves_out_queries(exam):
    recorder = start(exam, "ada")
    command(recorder, "kubectl -n shop get pods -w")
    command(recorder, "docker exec logs ls")
    command(recorder, f"docker build {recorder.directory}/task-1")
    replay = replay_of(exam.exercises[0], recorder.attempt.work_on("task-1"))
    code = "\n".join(cell["source"] for cell in replay.cells if cell["cell_type"] == "code")
    assert (
        code.index("build_task(")
        < code.index(f"build {STUDENT_HOME}/task-1")
        < code.index("files(_")
    )
    assert "get pods" not in code
    assert "exec logs ls" in code


def test_a_command_runs_on_until_the_step_that_followed_its_end(exam):
    recorder = start(exam, "ada")
    for line in ("docker wait web", "docker stop web"):
        command(recorder, line)
    for line in ("docker stop web", "docker wait web"):
        recorder.add("end", id=line, status=0)
    command(recorder, "docker rm web")
    replay = replay_of(exam.exercises[0], recorder.attempt.work_on("task-1"))
    calls = re.findall(r"repeat\.(\w+)\W+(docker \w+)", str(replay.cells))
    assert calls == [
        ("command", "docker wait"),
        ("command", "docker stop"),
        ("finish", "docker wait"),
        ("command", "docker rm"),
    ]


def test_a_content_is_in_the_journal_once(exam):
    recorder = start(exam, "ada")
    for text in ("first" * 1000, "second", "first" * 1000):
        Path("ada/notes").write_text(text)
        Recorder(recorder.directory, Selection.from_environment()).record_files("task-1")
        work = Recorder(recorder.directory, Selection.from_environment()).attempt.work_on("task-1")
        assert transcript(work) == f"# notes\n{text}"
    assert (recorder.directory / exam_journal.JOURNAL).stat().st_size < 10_000


def test_copies_and_damage_are_named(exam):
    Path("in").mkdir()
    for student, variant, used in (("s1", "a1", "a1"), ("s2", "b2", "a1"), ("s3", "c3", "c3")):
        command(start(exam, student, variant), f"docker start {used}-web")
        assert main(["exam", "finish"]) == 0
        shutil.copy(f"{student}/exam-1-{student}.zip", "in")
    shutil.copy("in/exam-1-s3.zip", "in/exam-1-s4.zip")
    shutil.copy("s1/exam-1.ipynb", "in/exam-1-s5.ipynb")
    submissions = with_exam_doubts(find_submissions(Path("in"), exam.as_exercise()), exam)
    assert {s.student: s.unreadable or "".join(s.doubts) for s in submissions} == {
        "s1": "",
        "s2": "task-1 names a1, from the variant of: s1",
        "s3": "the exam was taken as s3, like that of: s4",
        "s4": "the exam was taken as s3, like that of: s3",
        "s5": "this is not the zip file that `labkit exam finish` writes",
    }
    code = ExamGrader.own_code(Mock(exam=exam), submissions[0])
    assert code == "# task-1 (APP stands for a1, this student's variant)\ndocker start APP-web"
