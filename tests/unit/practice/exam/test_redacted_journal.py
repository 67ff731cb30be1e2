"""The handed-in journal lacks the student's secrets, and keeps the task's. All are made up."""

import json
import stat
import zipfile
from base64 import b64decode, b64encode
from contextlib import chdir
from pathlib import Path

from labkit.cli import main
from labkit.practice.exam.attempt import METADATA_KEY, ExamAttempt
from labkit.practice.exam.supervised import variant
from tests.unit.practice.exam.test_exam import command, exam, start  # noqa: F401


def test_the_journal_is_handed_in_with_dummies(exam, monkeypatch):  # noqa: F811
    monkeypatch.setenv("CAMPUS_TOKEN", "MadeUp-in-shell")
    recorder = start(exam, "ada")
    drill = variant(exam.seed("ada", "task-1"), exam.tasks[0].kinds, Path())
    given = f"docker run -e TOKEN={drill.values['token']} x key=a1:NoSchedule"
    command(recorder, given)
    command(recorder, "kubectl create secret generic db --from-literal=password=MadeUp-typed1")
    command(recorder, "docker run -e A=MadeUp-in-shell x")
    login = "docker login -u ada --password-stdin"
    command(recorder, login)
    recorder.add("input", id=login, data=b64encode(b"MadeUp-piped\n").decode())
    inherited = {"COLOR": "blue", "GH": "MadeUp0123456789abcdefgh"}
    step = {"task": "task-1", "id": "1", "cwd": ".", "pasted": []}
    recorder.add("command", line="docker run -e COLOR -e GH x", environment=inherited, **step)
    Path("ada/.env").write_text("DB_PASSWORD=MadeUp-typed1\n")
    assert main(["exam", "finish"]) == 0
    archive = Path("ada/exam-1-ada.zip").read_bytes()
    with zipfile.ZipFile("ada/exam-1-ada.zip") as file:
        entries = json.loads(file.read("exam-1/exam-1.ipynb"))["metadata"][METADATA_KEY]
    work = ExamAttempt(entries, 30).work_on("task-1")
    decoded = b"".join(b64decode(entry.get("data", "")) for entry in work).decode()
    assert "MadeUp" not in json.dumps(entries) + decoded
    assert (work[1]["line"], work[6]["environment"]["COLOR"]) == (given, "blue")
    assert f"DB_PASSWORD={work[2]['line'].rpartition('=')[2]}\n" in decoded
    monkeypatch.delenv("CAMPUS_TOKEN")
    with chdir("ada"):
        assert main(["exam", "finish"]) == 0
    assert Path("ada/exam-1-ada.zip").read_bytes() == archive


def test_every_directory_of_an_exam_is_private(exam):  # noqa: F811
    recorder = start(exam, "ada")
    recorder.directory.chmod(0o755)  # as a zip file is unpacked
    assert main(["exam", "status"]) == 0
    for directory in ("exam-1", "release/exam-1", "ada"):
        assert stat.S_IMODE(Path(directory).stat().st_mode) == 0o700
