"""`labkit handin`, and what the grader makes of its archive."""

import errno
import json
import os
import subprocess
import zipfile
from types import SimpleNamespace

import pytest

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.grading.handin import hand_in, rehearsal
from labkit.grading.handin.hand_in_summary import HandIn
from labkit.grading.handin.last_check import remember_check
from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.receipt import PROGRESS_FILE, RECEIPT_FILE, Receipt
from labkit.lessons.checks.checks import CheckResult
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import Report
from labkit.records.course.answers import record
from labkit.records.course.judged_by import JudgedBy
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import tiny_grader
from tests.unit.grading.handin.test_rehearse_command import folder, labs  # noqa: F401

pytestmark = pytest.mark.long

ZIP, NOTEBOOK = f"{tiny.NAME}.zip", f"{tiny.NAME}.ipynb"


@pytest.fixture
def desk(folder):  # noqa: F811
    """Return the working directory: a release in which the student has 2 of 4 visible points."""
    tiny.write_exercise(folder / ".handout")
    return folder


def put(directory, files):
    for name, data in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(data)


def contents(desk):
    with zipfile.ZipFile(desk / ZIP) as archive:
        return {name.partition("/")[2]: archive.read(name) for name in archive.namelist()}


def failing(error):
    def fail(*_):
        raise error

    return fail


def test_the_mark_is_that_of_the_visible_checks_also_the_second_time(desk, capsys):
    for _ in range(2):
        assert hand_in.main([], Selection.from_environment()) == 0
        output = capsys.readouterr().out
        assert output.startswith(f"{ZIP} gets 2 of 4\n")
        assert "secret thing" not in output
        assert set(contents(desk)) == {NOTEBOOK, RECEIPT_FILE}
        assert Receipt.parse(contents(desk)[RECEIPT_FILE]) == Receipt(2, 4)


def test_a_script_reaches_the_grader_executable(desk, tmp_path):
    put(desk, {"start.sh": b"#!/bin/sh\n", "notes.txt": b"mine"})
    (desk / "start.sh").chmod(0o755)
    hand_in.main([], Selection.from_environment())
    put(tmp_path / "in", {"ada.zip": (desk / ZIP).read_bytes()})
    (submission,) = find_submissions(tmp_path / "in", tiny_grader(tmp_path / "instructor").exercise)
    executable = {file.path: file.is_executable for file in submission.attachments}
    assert executable == {"start.sh": True, "notes.txt": False}


def test_a_mark_below_the_live_lab_names_the_first_cell_that_differs(desk, capsys):
    document = tiny.notebook(tiny.SUM, "pass")
    document["cells"][-1]["outputs"] = [{"output_type": "stream", "text": "two pets\x1b[2J"}]
    (desk / NOTEBOOK).write_text(json.dumps(document))
    record("sum", 8)
    record("words", ["cat", "dog"])
    hand_in.main([], Selection.from_environment())
    output = capsys.readouterr().out
    for text in ("Your lab has 4", "0 of 2, but 2 in your lab", "` is the first", "two pets"):
        assert text in output
    assert "\x1b" not in output


def test_credentials_and_what_the_grader_would_ignore_are_left_out_by_name(desk, capsys):
    packed = {".env": b"PORT=80", "app/map.yaml": b"kind: ConfigMap\n"}
    left_out = {
        "app/notes.txt": b"-----BEGIN OPENSSH " + b"PRIVATE KEY-----",
        "cluster.yaml": "apiVersion: v1\r\nkind: Config\r\n".encode("utf-16"),
        "config.json": b'{"auths": {}}',
        "Client.P12": b"0",
        "draft.ipynb": (desk / NOTEBOOK).read_bytes(),
    }
    put(desk, {**packed, **left_out, ".kube/config": b"", "node_modules/a.js": b""})
    (desk / "link").symlink_to(desk.parent)
    os.mkfifo(desk / "pipe")
    hand_in.main(["--json"], Selection.from_environment())
    outcome = json.loads(capsys.readouterr().out)
    assert set(outcome["left_out"]) == {*left_out, ".kube/", "node_modules/", "link", "pipe"}
    assert set(outcome["packed"]) == set(contents(desk)) - {RECEIPT_FILE} == {NOTEBOOK, *packed}


def test_a_machine_without_a_sandbox_still_packs(desk, monkeypatch, capsys):
    monkeypatch.setattr(rehearsal, "open_grader", failing(SystemFailure("no user namespaces")))
    assert hand_in.main([], Selection.from_environment()) == 0
    assert "could not be graded:\n    no user namespaces" in capsys.readouterr().out
    assert Receipt.parse(contents(desk)[RECEIPT_FILE]).score is None


def test_a_full_disk_or_a_damaged_notebook_keeps_the_earlier_archive(desk, monkeypatch):
    hand_in.main([], Selection.from_environment())
    earlier = contents(desk)
    monkeypatch.setattr(os, "fsync", failing(OSError(errno.ENOSPC, "No space left")))
    with pytest.raises(SystemFailure, match="No space left"):
        hand_in.main([], Selection.from_environment())
    (desk / NOTEBOOK).write_text("{")
    with pytest.raises(InvalidParameter, match="not JSON"):
        hand_in.main([], Selection.from_environment())
    assert contents(desk) == earlier


def test_the_students_own_zip_file_is_not_replaced(desk):
    put(desk, {ZIP: b"mine"})
    with pytest.raises(Conflict, match="labkit did not pack it"):
        hand_in.main([], Selection.from_environment())
    assert (desk / ZIP).read_bytes() == b"mine"


def test_no_archive_with_the_solution_is_left_among_the_authors_files(desk, tmp_path):
    source = tiny.write_exercise(tmp_path / "author")
    with pytest.raises(InvalidParameter, match="the author's directory"):
        hand_in.main([str(source / "solution.ipynb")], Selection.from_environment())
    assert not (source / ZIP).exists()


@pytest.mark.parametrize(("path", "is_named"), [("/home/ada/x/auth", True), ("./auth", False)])
def test_an_absolute_path_in_a_cell_that_differs_is_explained(path, is_named):
    source = f"%docker run -v {path}:/auth busybox"
    cell = {"cell": 3, "source": source, "saved": "", "replay": "", "is_failure": True}
    outcome = HandIn("x", "/home/ada/x/x.zip", "", [], {}, 1, score=0, differences=[cell])
    outcome.omissions = ["a record"]
    text = outcome.text(SimpleNamespace(score=1, results=()))
    assert text.index("a record") < text.index(f"The cell with `{source}`")
    assert ("The grader has no /home/ada/x:" in text) == is_named


def test_names_stay_text_in_the_notebook():
    outcome = HandIn("x", '/"<i>.zip', "", ["<i>"], {"<i>": "<i>"}, 1, reason="<i>", notes=["<i>"])
    assert "<i>" not in outcome.html(Report("x", ()))


@pytest.mark.parametrize(
    ("entry", "student"),
    [
        (f"Ada Quill_5101_assignsubmission_file/{ZIP}", "Ada Quill_5101"),
        (f"Ada Quill_5101_assignsubmission_file_{ZIP}", "Ada Quill_5101"),
        (f"quillada_LATE_4101_880011_{tiny.NAME}-1.zip", "quillada_4101"),
        (f"Volumes_aquill_attempt_2026-11-03-10-00-00_{ZIP}", "aquill"),
        (f"ada/{ZIP}", "ada"),
        (f"ada-{ZIP}", "ada"),
    ],
)
def test_the_archive_is_found_in_a_download(desk, tmp_path, monkeypatch, entry, student):
    put(desk, {"app/compose.yaml": b"services: {}"})
    monkeypatch.setattr(hand_in, "progress_to_send", lambda _: (b"{}", "no answers"))
    hand_in.main([], Selection.from_environment())
    assert PROGRESS_FILE in contents(desk)
    with zipfile.ZipFile(tmp_path / "download.zip", "w") as download:
        download.write(desk / ZIP, entry)
    grader = tiny_grader(tmp_path / "instructor")
    (submission,) = find_submissions(tmp_path / "download.zip", grader.exercise)
    assert (submission.student, submission.progress) == (student, b"{}")
    assert [file.path for file in submission.attachments] == ["app/compose.yaml"]
    result = grader.grade(submission)
    assert (submission.receipt.score, result.score, result.review) == (2, 3, [])


@pytest.mark.parametrize(
    ("receipt", "reason"),
    [
        (Receipt(4, 4).encode(), "shows 4 of 4 points, but the visible checks give 2 here"),
        (b'{"score": NaN, "max": 4}', "is damaged"),
        (b"[" * 100_000, "is damaged"),
        (bytes(2 << 20), "is larger than 1 MiB"),
    ],
    ids=["higher", "nan", "nested", "large"],
)
def test_a_receipt_leads_to_review_and_never_to_points(tmp_path, receipt, reason):
    notebook = json.dumps(tiny.notebook(tiny.SUM, "")).encode()
    put(tmp_path / "in/ada", {NOTEBOOK: notebook, RECEIPT_FILE: receipt})
    grader = tiny_grader(tmp_path)
    result = grader.grade(*find_submissions(tmp_path / "in", grader.exercise))
    assert result.score == 3
    assert reason in result.review[0]


def test_a_mark_above_the_receipt_is_listed_only_if_the_same_checks_gave_that(tmp_path):
    notebook, grader = json.dumps(tiny.notebook(tiny.SUM, "")).encode(), tiny_grader(tmp_path)
    records = {"released": JudgedBy(labkit="0.9.0"), "same": grader.exercise.judged_by}
    for student, judged_by in records.items():
        receipt = Receipt(1, 4, judged_by=judged_by).encode()
        put(tmp_path / "in" / student, {NOTEBOOK: notebook, RECEIPT_FILE: receipt})
    released, same = map(grader.grade, find_submissions(tmp_path / "in", grader.exercise))
    assert (released.score, released.review) == (3, [])
    assert (same.score, same.review) == (3, released.notes)
    assert "shows 1 of 4 points" in same.review[0]


def test_a_replay_below_the_last_check_is_listed_with_both_marks(desk, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    grader = tiny_grader(tmp_path / "instructor")
    visible = [check for check in grader.exercise.checks if not check.hidden]
    passed = tuple(CheckResult(check, "passed", check.points) for check in visible)
    (tmp_path / "home").mkdir()
    remember_check(Report(tiny.NAME, passed), LabPaths.from_environment())
    hand_in.main([], Selection.from_environment())
    put(tmp_path / "in", {"ada.zip": (desk / ZIP).read_bytes()})
    result = grader.grade(*find_submissions(tmp_path / "in", grader.exercise))
    assert (result.score, result.saved_score) == (3, 5)
    assert "shows 4 points, but the same checks give 2" in result.review[0]


@pytest.mark.parametrize("wrapper", ["", "project/", "my-shop/", "week-3/project/"])
@pytest.mark.parametrize("place", ["ada", "ada.zip", "Ada_1_assignsubmission_file/shop.zip"])
def test_a_bare_project_is_a_submission(tmp_path, place, wrapper):
    source = tiny.write_exercise(tmp_path)
    settings = b'files_only = true\neditable = ["project"]'
    put(source, {"exercise.toml": settings, "project/README.md": b""})
    names, target = [".env", "Dockerfile", "app/main.py"], tmp_path / "in" / place
    target.parent.mkdir(parents=True)
    if target.suffix:
        with zipfile.ZipFile(target, "w") as archive:
            for name in names:
                archive.writestr(wrapper + name, "")
    else:
        put(target / wrapper, dict.fromkeys(names, b""))
    (submission,) = find_submissions(tmp_path / "in", Exercise.load(source))
    assert submission.notebook is not None
    assert [file.path for file in submission.attachments] == [f"project/{name}" for name in names]


def test_a_clone_was_submitted_at_its_last_commit(tmp_path, monkeypatch):
    clone = tmp_path / "in/week-3-ada"
    put(clone, {NOTEBOOK: json.dumps(tiny.notebook(tiny.SUM, "")).encode()})
    monkeypatch.setenv("GIT_COMMITTER_DATE", "2026-11-04 00:10:00")
    git = ["git", "-c", "user.name=Ada", "-c", "user.email=ada@example.edu"]
    for args in ("init -q", "commit -q --allow-empty -m done"):
        subprocess.run([*git, *args.split()], cwd=clone, check=True)
    (submission,) = find_submissions(clone.parent, tiny_grader(tmp_path).exercise)
    assert submission.origin.submitted == "2026-11-04 00:10:00"
    logged = subprocess.check_output([*git, "log", "--format=%ci"], cwd=clone, text=True)
    assert submission.origin.utc_offset == logged.split()[-1]
