"""Each file of a download is graded or named, and no two students become one."""

import gzip
import io
import json
import tarfile

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from labkit.base.errors import InvalidParameter
from labkit.grading.handin.packing import collect_work
from labkit.grading.papermill_replay import _submission
from labkit.grading.submissions import tar_files
from labkit.grading.submissions.discovery import read_download
from labkit.grading.submissions.receipt import RECEIPT_FILE, Receipt
from tests.unit.grading.submissions.test_discovery import zipped
from tests.unit.grading.submissions.walls import NAME, OTHER_TEXTS, notebook
from tests.unit.grading.test_submissions import put

NAMED = f"{NAME}.ipynb"
WORK, NEWER, BLANK = notebook(), notebook("newer_work()"), notebook("# write here")
FOREIGN = notebook(texts=OTHER_TEXTS)
FIRST, SECOND = (f"Lab_ada_attempt_2026-11-0{day}-10-00-00" for day in (3, 8))
ILIAS = "Walls/Abgaben/Quill_Ada_aquill_701"
WORDS = st.sampled_from(["ada", "v", "2", "-", "_", " (1)", "final", "walls", NAME])
FILE_NAMES = st.lists(WORDS, min_size=1, max_size=4).map("".join)


def tarred(files, compression="gz", **header):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode=f"w:{compression}") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.mtime = 1_600_000_000
            if isinstance(content, str):
                member.type, member.linkname = tarfile.SYMTYPE, content
            else:
                member.size, member.pax_headers = len(content), header
            archive.addfile(member, io.BytesIO(content) if member.size else None)
    return data.getvalue()


@pytest.fixture
def read(tmp_path_factory, exercise):
    def write_and_read(files):
        """Read a download of these files, which are given from the oldest to the newest."""
        source = tmp_path_factory.mktemp("in")
        for number, (path, data) in enumerate(files.items()):
            put(source / path, data, age_s=-number)
        return read_download(source, exercise)

    return write_and_read


def doubts(download):
    return {found.student: " ".join(found.doubts) for found in download.submissions}


def attached(submission):
    return {file.path: file.data for file in submission.attachments}


@pytest.mark.parametrize("login", ["av1234", "petrov", "v2", "final", "hallwalls", "j.smith", "s3"])
@pytest.mark.parametrize("form", [f"{NAME}-%s.ipynb", f"%s_{NAME}.ipynb.json", "%s.ipynb", "%s"])
def test_a_name_is_never_shortened(read, login, form):
    assert doubts(read({form % login: WORK})) == {login: ""}


@settings(
    suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=40, deadline=None
)
@given(st.lists(FILE_NAMES, min_size=2, max_size=2, unique=True))
def test_two_files_with_different_work_never_become_one_student_silently(read, names):
    download = read({f"{names[0]}.ipynb": WORK, f"{names[1]}.ipynb": NEWER, "bo.ipynb": BLANK})
    assert not any(file.student for file in download.left_out) or any(doubts(download).values())


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"ada.ipynb": WORK, "ada (1).ipynb": WORK}, {"ada": ""}),
        ({"ada.ipynb": BLANK, "ada (1).ipynb": WORK}, {"ada": ""}),
        ({"hw.ipynb": WORK, "hw (1).ipynb": NEWER}, {"hw": "hold different work"}),
        ({"ada.ipynb": WORK, "ada-v2.ipynb": NEWER}, {"ada": "as ada-v2", "ada-v2": "as ada"}),
        ({"ada.ipynb": WORK, "ada-2.ipynb": NEWER}, {"ada": "as ada-2", "ada-2": "as ada"}),
        ({f"ada/{NAMED}": WORK, f"Ada (1)/{NAMED}": NEWER}, {"Ada (1)": "as ada", "ada": "as Ada"}),
        ({"team-1.ipynb": WORK, "team-2.ipynb": NEWER}, {"team-1": "", "team-2": ""}),
        ({NAMED: WORK, f"{NAME} (1).ipynb": NEWER}, {NAME: "the same", f"{NAME} (1)": "the same"}),
    ],
)
def test_names_that_may_be_one_student_get_a_doubt(read, files, expected):
    found = doubts(read(files))
    assert list(found) == list(expected)
    for student, text in expected.items():
        assert text in found[student] if text else not found[student]


@pytest.mark.parametrize("name", [f"{NAMED}.json", f"{NAMED}.txt", "work", "work.json", "a.zip"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_notebook_is_recognized_by_its_content(read, name, encoding):
    data = WORK.decode().encode(encoding)
    download = read({f"ada/{NAMED}": BLANK, f"ada/{name}": data, "bo.zip": zipped({name: data})})
    assert [(found.data, found.doubts) for found in download.submissions] == [(data, ())] * 2


def test_other_json_is_no_notebook(read):
    data = json.dumps({"metadata": {"name": "web"}, "cells": [1, 2]}).encode()
    download = read({"ada.ipynb": WORK, "pod.json": data})
    assert (list(doubts(download)), download.left_out[0].path) == (["ada"], "pod.json")


@pytest.mark.parametrize(
    ("suffix", "compression"),
    [("tar.gz", "gz"), ("tgz", "gz"), ("tar", ""), ("tar.bz2", "bz2"), ("tar.xz", "xz"),
     ("tar (1).gz", "gz"), ("zip", "")],
)  # fmt: skip
def test_a_tar_file_is_opened_like_a_zip_file(read, suffix, compression):
    files = {f"./w/{NAMED}": WORK, f"./w/._{NAMED}": b"\0", "./w/app/a.py": b"a"}
    download = read({f"ada.{suffix}": tarred(files, compression)})
    (ada,) = download.submissions
    assert (ada.student, ada.data, attached(ada)) == ("ada", WORK, {"app/a.py": b"a"})
    assert (ada.modified, download.left_out) == (1_600_000_000, ())


def test_a_class_may_come_as_a_tar_file(tmp_path, exercise):
    put(tmp_path / "all.tgz", tarred({"ada.zip": zipped({NAMED: WORK}), "bo.ipynb": NEWER}))
    assert doubts(read_download(tmp_path / "all.tgz", exercise)) == {"ada": "", "bo": ""}


def test_a_tar_file_reaches_nothing_outside_itself(read, tmp_path):
    put(tmp_path / "secret", b"secret")
    files = {f"../../{NAMED}": WORK, "link": str(tmp_path / "secret"), "/app.py": b"a"}
    download = read({"ada.tar.gz": tarred(files)})
    assert attached(download.submissions[0]) == {"app.py": b"a"}
    assert [file.path for file in download.left_out] == ["ada.tar.gz/link"]


@pytest.mark.parametrize(
    "data",
    [
        tarred({NAMED: WORK, "zeros": bytes(1 << 16)}),
        tarred({NAMED: WORK}, comment="x" * (2 << 20)),
        tarred({NAMED: WORK})[:-40],
        gzip.compress(b"no tar file"),
        b"",
    ],
    ids=["too large", "a huge header", "cut short", "no tar file", "empty"],
)
def test_an_unusable_tar_file_costs_only_its_owner(read, monkeypatch, data):
    monkeypatch.setattr(tar_files, "MAX_UNPACKED_BYTES", 1 << 15)
    ada, bo = read({"ada.tar.gz": data, "bo.ipynb": WORK}).submissions
    assert "cannot read ada.tar.gz" in ada.unreadable
    assert bo.data == WORK


@pytest.mark.parametrize(
    ("name", "data"),
    [("work.7z", b"7z"), ("work.zip", b"PK"), ("work.ipynb", b"{"), ("work.pdf", b"%PDF"),
     ("work.py", b"run()"), ("work.ipynb.gz", gzip.compress(WORK)), ("more/work.txt", b"run()")],
)  # fmt: skip
@pytest.mark.parametrize("blank", [{NAMED: BLANK}, {"first.zip": zipped({NAMED: BLANK})}])
def test_another_file_beside_a_blank_notebook_is_no_silent_zero(read, name, data, blank):
    files = {f"ada/{path}": content for path, content in {**blank, name: data}.items()}
    download = read(files | {"bo.ipynb": WORK})
    assert name.rpartition("/")[2] in doubts(download)["ada"]


def test_a_blank_hand_in_alone_needs_no_review(read):
    files = {NAMED: BLANK, RECEIPT_FILE: Receipt().encode(), "checks.py": b"", "x.ipynb": FOREIGN}
    assert doubts(read({"ada.zip": zipped(files)})) == {"ada": ""}


def test_older_work_is_not_graded_silently_for_a_damaged_upload(read):
    download = read({f"ada/{NAMED}": WORK, f"ada/{NAME}.rar": b"Rar!"})
    assert f"cannot read {NAME}.rar: labkit opens only zip and tar" in doubts(download)["ada"]


@pytest.mark.parametrize(
    "files",
    [{"cv.pdf": b"%PDF", "a.py": b""}, {"cv.ipynb": FOREIGN}, {"cv.ipynb": b""}, {"cv.7z": b"7z"}],
)
def test_a_wrong_upload_is_named(read, files):
    download = read({"bo/x.ipynb": WORK} | {f"ada/{name}": data for name, data in files.items()})
    assert all(name in download.submissions[0].unreadable for name in files)
    assert {file.path for file in download.left_out} == {f"ada/{name}" for name in files}


def test_a_download_without_a_submission_names_its_files(read):
    with pytest.raises(InvalidParameter, match=r"only ada\.py"):
        read({"ada.py": b""})


def test_each_file_is_graded_or_named(read):
    download = read(
        {
            f"ada/old/{NAMED}": BLANK,
            f"ada/new/{NAMED}": WORK,
            "ada/new/app.py": b"",
            "ada/new/data.zip": zipped({"x.ipynb": FOREIGN}),
            "ada/new/.DS_Store": b"",
            "ada/new/.git/HEAD": b"",
            "ada/new/scan.pdf": bytes(9 << 20),
            "ada/notes.txt": b"",
            "bo.zip": zipped({f"w/{NAMED}": NEWER, "diary.txt": b"", "__MACOSX/x": b""}),
            "di.ipynb": BLANK,
            "list.csv": b"",
            ".hidden/cy.ipynb": WORK,
        }
    )
    assert doubts(download) == {"ada": "", "bo": "", "di": ""}
    assert sorted(attached(download.submissions[0])) == ["app.py", "data.zip"]
    assert [(file.path, file.student) for file in download.left_out] == [
        (".hidden/cy.ipynb", ""),
        ("ada/new/scan.pdf", "ada"),
        ("ada/notes.txt", "ada"),
        (f"ada/old/{NAMED}", "ada"),
        ("bo.zip/diary.txt", "bo"),
        ("list.csv", ""),
    ]
    assert "8 MiB" in download.left_out[1].reason


@pytest.mark.parametrize(
    "files",
    [
        {f"{FIRST}.txt": b"Name: Ada (ada)", f"{FIRST}_{NAMED}": WORK},
        {f"1-9 - Ada - Nov 3, 2026 900 AM/{NAMED}": WORK, "index.html": b""},
        {f"{ILIAS}/{NAMED}": WORK, f"{ILIAS}2/{NAMED}": NEWER, "Walls/Walls.xlsx": b""},
    ],
)
@pytest.mark.parametrize("is_zipped", [False, True])
def test_a_platforms_own_files_are_not_named(read, files, is_zipped):
    assert read({"all.zip": zipped(files)} if is_zipped else files).left_out == ()


def test_each_attempt_has_its_own_files_receipt_and_time(read):
    old = {NAMED: WORK, "old.py": b"", RECEIPT_FILE: Receipt(3, 4).encode()}
    download = read({f"{SECOND}_w.zip": zipped({NAMED: NEWER}), f"{FIRST}_w.zip": zipped(old)})
    (ada,) = download.submissions
    (first,) = ada.earlier
    assert (ada.data, attached(ada), ada.receipt) == (NEWER, {}, None)
    assert (first.data, attached(first), first.receipt.score) == (WORK, {"old.py": b""}, 3)
    assert (first.origin.submitted, download.left_out) == ("2026-11-03 10:00:00", ())


def test_a_late_blank_copy_leaves_the_work_punctual(read):
    download = read({f"{FIRST}_{NAMED}": WORK, f"{SECOND}_{NAMED}": BLANK})
    (ada,) = download.submissions
    assert (ada.data, ada.origin.submitted, ada.earlier) == (WORK, "2026-11-03 10:00:00", ())
    assert [file.path for file in download.left_out] == [f"{SECOND}_{NAMED}"]


def test_a_late_file_beside_a_punctual_notebook_is_a_late_attempt(read):
    files = {f"{ILIAS}/Verspaetete Abgabe - app.py": b"late", f"{ILIAS}/{NAMED}": WORK}
    (ada,) = read(files).submissions
    (first,) = ada.earlier
    assert (ada.origin.late, attached(ada)) == ("late", {"app.py": b"late"})
    assert (first.origin.late, attached(first)) == ("", {})


def test_canvas_orders_files_by_their_id_and_keeps_their_real_time(read):
    (ada,) = read({f"ada_1_100_{NAMED}": NEWER, f"ada_1_99_{NAMED}": WORK}).submissions
    assert (ada.data, ada.origin.sequence, ada.modified) == (NEWER, 100, 1_700_000_000)
    assert ada.earlier == ()


@pytest.mark.parametrize("anonymous_id", ["k3Fz9", "12345"])
def test_late_anonymous_work_on_canvas_is_late(read, anonymous_id):
    (found,) = read({f"LATE_anon_{anonymous_id}_88_{NAMED}": WORK}).submissions
    assert (found.student, found.origin.late) == (f"anon_{anonymous_id}", "late")
    assert found.origin.feedback_prefix == f"anon_{anonymous_id}_88_"


@pytest.mark.parametrize(
    ("path", "is_doubtful"),
    [
        (f"Walls/Rendus/Quill_Ada_aquill_701/Remise tardive - {NAMED}", True),
        (f"Walls/Abgaben/Quill_Ada_aquill_701/Ada - {NAMED}", False),
        (f"ada/quillada_LATE_4101_88_{NAMED}", True),
        (f"ada/Late Submission - {NAMED}", True),
    ],
)
def test_a_late_mark_that_cannot_be_read_is_not_lost(read, path, is_doubtful):
    (found,) = read({path: WORK}).submissions
    assert ["late" in doubt for doubt in found.doubts] == [True] * is_doubtful


def test_attempts_with_unreadable_dates_have_no_known_order(read):
    attempts = {"9 novembre 2026 1000": WORK, "10 novembre 2026 1000": NEWER}
    download = read({f"1-9 - Bo - {date}/{NAMED}": data for date, data in attempts.items()})
    assert "unknown which is the last" in doubts(download)["Bo_1"]


def test_blackboards_title_is_taken_from_a_receipt(read):
    quill, reed = (f"Lab_a_{name}_attempt_2026-11-03-10-00-00" for name in ("quill", "reed"))
    files = {f"{quill}.txt": b"Name: Ada (a_quill)", f"{quill}_{NAMED}": WORK}
    assert list(doubts(read(files | {f"{reed}_{NAMED}": NEWER}))) == ["a_quill", "a_reed"]


OWN_FILES = {
    "report.pdf": b"%PDF",
    "helpers.ipynb": FOREIGN,
    "helpers.json": FOREIGN,
    ".env": b"A=1",
    ".github/workflows/ci.yml": b"on: push",
    "chart.tgz": tarred({"chart/Chart.yaml": b"name: web"}),
    "broken.tar": b"cut short",
}


def test_a_second_notebook_a_dot_folder_and_a_pdf_reach_the_replay(read):
    download = read({"ada.zip": zipped({NAMED: WORK, **OWN_FILES})})
    assert attached(download.submissions[0]) == OWN_FILES
    assert (doubts(download), download.left_out) == ({"ada": ""}, ())


def test_what_hand_in_packs_reaches_the_replay(read, tmp_path, exercise):
    desk = tmp_path / "desk" / NAME
    kept_back = {"copy.txt": NEWER, "old.tgz": tarred({NAMED: NEWER}), ".aws/credentials": b"key"}
    for path, data in {NAMED: WORK, **OWN_FILES, **kept_back}.items():
        put(desk / path, data)
    work = collect_work(desk / NAMED, exercise)
    assert sorted(work.left_out) == [".aws/", "copy.txt", "old.tgz"]
    download = read({"ada.zip": work.archive()})
    assert attached(download.submissions[0]) == {file.path: file.data for file in work.files}
    assert attached(download.submissions[0]) == OWN_FILES
    assert (doubts(download), download.left_out) == ({"ada": ""}, ())


def test_papermills_engine_gets_the_same_files_and_no_other_attempt(tmp_path, exercise):
    for path, data in {NAMED: NEWER, "executed.ipynb": NEWER, **OWN_FILES}.items():
        put(tmp_path / "ada" / path, data)
    submission = _submission(WORK, tmp_path / "ada", exercise)
    assert (submission.data, attached(submission)) == (WORK, OWN_FILES)
