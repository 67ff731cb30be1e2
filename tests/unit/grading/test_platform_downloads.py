"""Each platform's download yields its students once, with their files and lateness."""

from __future__ import annotations

import io
import zipfile

import pytest

from labkit.grading.submissions import archives
from tests.unit.grading.test_submissions import (
    NAME,
    by_student,
    exercise,
    notebook,
    put,
    zipped,
)

pytestmark = pytest.mark.long

__all__ = ["exercise"]  # the fixture

FILE = f"{NAME}.ipynb"


def archive(files: dict[str, bytes]) -> bytes:
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as file:
        for name, content in files.items():
            file.writestr(name, content)
    return data.getvalue()


CANVAS = {
    f"quillada_4101_880011_{FILE}": notebook("ada"),
    f"reedbo_4102_99_{FILE}": notebook("old"),
    f"reedbo_LATE_4102_880012_{NAME}-1.ipynb": notebook("new"),
    "lundcy_4103_880013_work.zip": archive({f"x/{FILE}": notebook("cy"), "x/Dockerfile": b"FROM"}),
    "mossdi_4104_text.html": b"<p>sorry</p>",
    f"quillada_4105_880016_{FILE}": notebook("another ada"),
    "quillada_4105_880017_Dockerfile": b"FROM",
    f"anon_k3Fz9_880015_{FILE}": notebook("anonymous"),
    f"李雷_4106_880018_{FILE}": notebook("lei"),
}


@pytest.mark.parametrize(
    "wrapping", ["zip", "directory in a zip", "zip in a zip", "zip in a directory"]
)
def test_a_canvas_download_is_read_in_any_wrapping(tmp_path, exercise, wrapping):
    files = {
        "zip": CANVAS,
        "directory in a zip": {f"submissions/{name}": data for name, data in CANVAS.items()},
    }.get(wrapping) or {"submissions.zip": archive(CANVAS)}
    source = zipped(tmp_path / "in" / "s.zip", CANVAS if "a directory" in wrapping else files)
    students = by_student(source.parent if "a directory" in wrapping else source, exercise)
    assert {name: (s.is_missing, s.origin.late) for name, s in students.items()} == {
        "anon_k3Fz9": (False, ""),
        "lundcy_4103": (False, ""),
        "mossdi_4104": (True, ""),
        "quillada_4101": (False, ""),
        "quillada_4105": (False, ""),
        "reedbo_4102": (False, "late"),
        "李雷_4106": (False, ""),
    }
    assert b"new" in students["reedbo_4102"].data
    for name in ("lundcy_4103", "quillada_4105"):
        assert [file.path for file in students[name].attachments] == ["Dockerfile"]


def test_every_moodle_file_naming_scheme_is_read(tmp_path, exercise):
    files = {
        f"Ada Quill_1_assignsubmission_file/{FILE}": notebook("a"),
        "Ada Quill_1_assignsubmission_onlinetext/onlinetext.html": b"",
        f"Ada Quill_2_assignsubmission_file_/{FILE}": notebook("b"),
        "Cy_3_assignsubmission_file_work.zip": archive({FILE: notebook("c")}),
        "Di_4_assignsubmission_file/work.zip": b"PK cut short",
        f"Default group_assignsubmission_file/{FILE}": notebook("d"),
        f"Team 3_77_assignsubmission_file/{FILE}": notebook("e"),
    }
    students = by_student(zipped(tmp_path / "s.zip", files), exercise)
    assert {name: s.notebook is not None for name, s in students.items()} == {
        "Ada Quill_1": True,
        "Ada Quill_2": True,
        "Cy_3": True,
        "Default group": True,
        "Di_4": False,
        "Team 3_77": True,
    }
    assert "cannot read work.zip" in students["Di_4"].unreadable


def test_blackboard_has_one_student_for_all_attempts(tmp_path, exercise):
    first, second = (f"Lab_3_a_quill_attempt_2026-11-03-{hour}-00-00" for hour in (10, 11))
    files = {
        f"{second}.txt": b"Name: Ada Quill (a_quill)\n",
        f"{second}_{FILE}": notebook("new"),
        f"{second}_app.py": b"new",
        f"{first}_{FILE}": notebook("old"),
        f"{first}_app.py": b"old",
        "Lab_3_breed_attempt_2026-11-03-10-00-00.txt": b"",
    }
    students = by_student(zipped(tmp_path / "s.zip", files), exercise)
    assert list(students) == ["a_quill", "breed"]
    ada = students["a_quill"]
    assert (ada.attempt[:6], ada.origin.submitted) == ("2 of 2", "2026-11-03 11:00:00")
    assert [(file.path, file.data) for file in ada.attachments] == [("app.py", b"new")]


def test_brightspace_orders_attempts_by_their_time(tmp_path, exercise):
    files = {
        f"31001-9001 - Ada Quill - Nov 3, 2026 110 PM/{FILE}": notebook("new"),
        f"31001-9001 - Ada Quill - Nov 3, 2026 900 AM - {FILE}": notebook("old"),
        f"31002-9001 - Bo Reed - 3 novembre 2026 1000 - {FILE}": notebook("bo"),
        "index.html": b"",
    }
    students = by_student(zipped(tmp_path / "s.zip", files), exercise)
    assert list(students) == ["Ada Quill_31001", "Bo Reed_31002"]
    assert students["Ada Quill_31001"].origin.submitted == "2026-11-03 13:10:00"


def test_an_ilias_download_is_read_with_teams_and_late_files(tmp_path, exercise):
    files = {
        "Walls/": b"",
        "Walls/Walls.xlsx": b"",
        f"Walls/Abgaben/Quill_Ada_aquill_701/Verspätete Abgabe - {FILE}": notebook("a"),
        f"Walls/Abgaben/Team 12/Reed_Bo_breed_702/{FILE}": notebook("b"),
        "Walls/Abgaben/Team 12/Lund_Cy_clund_703/Dockerfile": b"",
    }
    students = by_student(zipped(tmp_path / "s.zip", files), exercise)
    assert {name: s.origin.late for name, s in students.items()} == {
        "Quill_Ada_aquill_701": "late",
        "Team 12": "",
    }
    assert [file.path for file in students["Team 12"].attachments] == ["Dockerfile"]


@pytest.mark.parametrize("path", ["hw_1_2_final.ipynb", "my_work_v_2/a.ipynb"])
def test_students_own_names_are_not_taken_for_a_platforms(tmp_path, exercise, path):
    put(tmp_path / "s" / "ann" / path, notebook("a"))
    for name in ("ben", "cat"):
        zipped(tmp_path / "s" / f"{name}.zip", {path: notebook(name)})
    assert list(by_student(tmp_path / "s", exercise)) == ["ann", "ben", "cat"]


def test_nbgraders_timestamp_is_read(tmp_path, exercise):
    put(tmp_path / "s/ann" / NAME / FILE, notebook("a"))
    put(tmp_path / "s/ann" / NAME / "timestamp.txt", b"2026-11-03 10:00:00.123456 UTC")
    assert by_student(tmp_path / "s", exercise)["ann"].origin.submitted == "2026-11-03 10:00:00"


def test_an_archive_past_the_limits_costs_only_its_owner(tmp_path, exercise):
    nested = archive({FILE: notebook("deep")})
    for _ in range(archives._MAX_DEPTH):
        nested = archive({"a.zip": nested})
    put(tmp_path / "s/ann/work.zip", nested)
    put(tmp_path / "s/ben" / FILE, notebook("b"))
    students = by_student(tmp_path / "s", exercise)
    assert "nested in more than" in students["ann"].unreadable
    assert students["ben"].notebook is not None
