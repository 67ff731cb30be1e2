"""What is packed reaches the grader whole, with its modes and links, or Hand in refuses."""

import json
import stat
import tarfile
import zipfile
from dataclasses import replace

import pytest

from labkit.base.errors import Conflict
from labkit.grading.handin.packing import collect_work
from labkit.grading.submissions import archives, uploads
from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.receipt import Receipt
from labkit.instructor.gradebook.intake import _upload
from labkit.instructor.gradebook.record.contents import Contents, work_digest
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Attachment
from tests.lab.grading import tiny
from tests.unit.grading.handin.test_hand_in import NOTEBOOK, put

MILESTONE = b'files_only = true\neditable = ["project"]'


@pytest.fixture
def desk(tmp_path):
    directory = tmp_path / "class/ada" / tiny.NAME
    put(directory, {NOTEBOOK: json.dumps(tiny.notebook(tiny.SUM, "")).encode()})
    return directory


def exercise_with(tmp_path, files):
    folder = tiny.write_exercise(tmp_path / "author")
    put(folder, files)
    return Exercise.load(folder)


def received(tmp_path, archive, exercise):
    """Return the submission that a zip file makes within a platform's download."""
    with zipfile.ZipFile(tmp_path / "download.zip", "w") as download:
        download.writestr("Ada_1_assignsubmission_file/work.zip", archive)
    (submission,) = find_submissions(tmp_path / "download.zip", exercise)
    return submission


@pytest.mark.parametrize(
    ("files", "named"),
    [
        ({"image.tar": bytes(9 << 20), "a.py": b""}, "image.tar (9.0 MiB)"),
        ({f"lib/{number}": b"" for number in range(1001)}, "lib (1,001)"),
    ],
    ids=["size", "number"],
)
def test_work_that_does_not_fit_is_refused_with_what_to_move(desk, tmp_path, files, named):
    put(desk, files)
    with pytest.raises(Conflict, match="no more than 1,000 files or 8 MiB") as raised:
        collect_work(desk / NOTEBOOK, exercise_with(tmp_path, {}))
    assert named in raised.value.hint


def test_a_large_given_file_is_no_reason_to_refuse(desk, tmp_path):
    given = {"data.csv": bytes(9 << 20)}
    put(desk, {**given, "a.py": b""})
    work = collect_work(desk / NOTEBOOK, exercise_with(tmp_path, given))
    assert ([file.path for file in work.files], list(work.left_out)) == (["a.py"], ["data.csv"])
    put(desk, {"checks.py": b""})  # without the original, any file may be the student's own
    with pytest.raises(Conflict):
        collect_work(desk / NOTEBOOK, Exercise.load(tmp_path / "author" / tiny.NAME))


def test_a_milestone_arrives_whole_beyond_an_exercises_limits(desk, tmp_path, monkeypatch):
    for module in (uploads, archives):  # a file, and the zip file, may be larger than a notebook
        monkeypatch.setattr(module, "MAX_NOTEBOOK_BYTES", 10_000)
    exercise = exercise_with(tmp_path, {"exercise.toml": MILESTONE, "project/README.md": b""})
    files = {f"project/vendor/{number}": b"go" for number in range(1001)}
    files["project/model"] = bytes(9 << 20)
    put(desk, files)
    submission = received(tmp_path, collect_work(desk / NOTEBOOK, exercise).archive(), exercise)
    assert {file.path: file.data for file in submission.attachments} == files
    assert not submission.doubts


def test_links_within_the_directory_arrive_and_are_stored(desk, tmp_path):
    exercise = exercise_with(tmp_path, {})
    put(desk, {"app/v2/page": b"two"})
    (desk / "app/current").symlink_to("v2")
    (desk / "app/absolute").symlink_to(desk / "app/v2/page")
    (desk / "app/out").symlink_to(exercise.folder / "checks.py")
    work = collect_work(desk / NOTEBOOK, exercise)
    assert list(work.left_out) == ["app/out"]
    submission = received(tmp_path, work.archive(), exercise)
    links = {file.path: file.data for file in submission.attachments if file.is_link}
    assert links == {"app/current": b"v2", "app/absolute": b"v2/page"}
    contents = Contents(tmp_path / "contents")
    upload = _upload(submission, exercise, [], contents)
    assert contents.submission(upload, exercise).attachments == submission.attachments
    as_files = tuple(replace(file, is_link=False) for file in submission.attachments)
    assert work_digest(replace(submission, attachments=as_files)) != upload.work


def test_an_upload_whose_links_an_earlier_release_left_out_is_the_same_work(desk, tmp_path):
    exercise, contents = exercise_with(tmp_path, {}), Contents(tmp_path / "contents")
    (before,) = find_submissions(desk.parents[1], exercise)
    (desk / "link").symlink_to("page")
    (after,) = find_submissions(desk.parents[1], exercise)
    assert after.attachments == (Attachment("link", b"page", is_link=True),)
    known = _upload(before, exercise, [], contents)
    assert _upload(after, exercise, [known], contents).work == known.work


def test_a_link_in_a_tar_file_arrives(desk, tmp_path):
    (desk / "link").symlink_to("page")
    (tmp_path / "in").mkdir()
    with tarfile.open(tmp_path / "in/ada.tar", "w") as archive:
        archive.add(desk, desk.name)
    (submission,) = find_submissions(tmp_path / "in", exercise_with(tmp_path, {}))
    assert submission.attachments == (Attachment("link", b"page", is_link=True),)


@pytest.mark.parametrize(
    ("name", "target"),
    [("a", "/etc"), ("a", ".."), ("d/a", "../.."), ("a", "here/.."), ("a", ""), ("d", ".")],
)
def test_the_grader_takes_no_link_that_may_lead_out(desk, tmp_path, name, target):
    with zipfile.ZipFile(tmp_path / "work.zip", "w") as archive:
        archive.write(desk / NOTEBOOK, NOTEBOOK)
        archive.writestr("d/page", "")
        for path, text in (("here", "."), (name, target)):
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (stat.S_IFLNK | 0o777) << 16
            archive.writestr(entry, text)
    exercise = exercise_with(tmp_path, {})
    submission = received(tmp_path, (tmp_path / "work.zip").read_bytes(), exercise)
    assert {file.path for file in submission.attachments} == {"d/page", "here"}
    assert f"runs without {name}: it is a symbolic link" in submission.doubts[0]


def test_making_an_editable_file_executable_is_work(desk, tmp_path):
    exercise = exercise_with(tmp_path, {"exercise.toml": b'editable = ["a.sh"]', "a.sh": b"true"})
    put(desk, {NOTEBOOK: exercise.notebook_path.read_bytes(), "a.sh": b"true"})
    (submission,) = find_submissions(desk.parents[1], exercise)
    assert replace(submission, receipt=Receipt(executables=())).is_blank(exercise)
    assert not replace(submission, receipt=Receipt(executables=("a.sh",))).is_blank(exercise)
