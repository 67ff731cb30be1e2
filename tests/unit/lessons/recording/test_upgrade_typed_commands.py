"""What 0.7.0 stored and handed in. Its own code wrote the JSON file, apart from the home."""

import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest
from IPython.core.inputtransformer2 import TransformerManager

from labkit import repeat
from labkit.base.lab.paths import LabPaths
from labkit.cli import main
from labkit.client.ownership import record
from labkit.grading.sandbox.plan import STUDENT_HOME
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.lessons.recording.typed_cells import missing_commands
from labkit.practice.exam.attempt import ExamAttempt
from labkit.practice.exam.definition import Exam
from labkit.practice.exam.replay import replay_of
from labkit.records.course.upgrade_imports import upgrade_imports

STORED = json.loads(Path(__file__).with_name("stored_by_0_7_0.json").read_text())
INTERRUPTED = "a01384"
"""The ID of a command for which 0.7.0 wrote no cell."""


@pytest.fixture(autouse=True)
def lab(short_tmp, monkeypatch):
    for name, text in {**STORED["files"], "work/k8s/a.yaml": "edited\n"}.items():
        (short_tmp / name).parent.mkdir(parents=True, exist_ok=True)
        (short_tmp / name).write_text(text)
    (short_tmp / "run").mkdir()
    (short_tmp / "run/typed-commands.key").write_bytes(bytes.fromhex(STORED["key"]))
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    monkeypatch.chdir(short_tmp / "work")


def offered(cells=()):
    transcript = LessonTranscript("test", Path.cwd(), LabPaths.from_environment())
    transcript.begin()
    return missing_commands(transcript, "\n".join([INTERRUPTED, *cells]))


def run(cells):
    """Return each magic's line, with the files that it saw."""
    calls = []

    def magic(name, line):
        files = {str(path): path.read_text() for path in Path().rglob("*") if path.is_file()}
        calls.append((f"{name} {line}", files))

    names = {"get_ipython": lambda: SimpleNamespace(run_line_magic=magic)}
    for cell in cells:
        exec(TransformerManager().transform_cell(upgrade_imports(cell)), names)
    return calls


def test_its_cells_run_and_its_records_give_cells_that_do_the_same():
    edited = {"k8s/a.yaml": "edited\n"}
    expected = [
        ("kubectl apply -f k8s", {"k8s/a.yaml": f"path: {Path.cwd()}/data\n"}),
        ("docker run -e PASSWORD=hunter2 db", edited),
        ("docker exec -i db tee /log < .typed-input", {**edited, ".typed-input": "piped\n"}),
    ]
    assert run(STORED["cells"]) == expected
    assert run(offered()) == expected
    assert offered(STORED["cells"]) == []


def test_a_secret_that_a_restart_has_cleared_is_asked_for(short_tmp):
    (short_tmp / "run/typed-commands.key").unlink()
    assert "Fill in" in offered()[1]
    assert offered()[1].endswith("%docker run -e 'PASSWORD=…' db")


def test_the_commands_that_0_6_recorded_are_moved_once():
    for line in ("%compose up", "%compose up", "!labkit chaos heal", "%compose up"):
        detail = {"command": line, "directory": "my app", "request": "POST /"}
        entry = record.OwnershipEntry("history:test", "", "request", "", "", "", detail)
        record.add(entry, paths=LabPaths.from_environment())
    codes = offered(STORED["cells"])
    lines = [code.splitlines()[-1].strip() for code in codes]
    assert lines == ["%compose up", "%lab chaos heal", "%compose up"]
    assert "cwd='my app'" in codes[0]
    assert offered(STORED["cells"]) == codes
    assert offered([*STORED["cells"], *codes]) == []


def test_its_exam_journal_is_replayed(monkeypatch):
    assert main(["exam", "assign", "exam-1", "networks"]) == 0
    exercise = Exam.load(Path("exam-1")).exercises[0]
    replay = replay_of(exercise, ExamAttempt(STORED["journal"], 60).work_on("task-1"))
    sources = [cell["source"] for cell in replay.cells]
    assert any('repeat.write(\'note\', """\\\ntext\n""")' in source for source in sources)
    calls = []

    def command(line, _cwd, stdin=b"", **_):
        calls.append((line.strip(), stdin, os.environ.get("COLOR")))

    monkeypatch.setattr(repeat, "command", command)
    run(source for source in sources if "repeat.command" in source)
    assert calls == [
        (f"docker cp {STUDENT_HOME}/note web:/", b"", None),
        ("docker exec -i -e COLOR web sh", b"echo $COLOR\n", "blue"),
    ]
