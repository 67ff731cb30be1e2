"""Whom the page admits, and that what students wrote stays text."""

import json
import re

import pytest

from labkit.grading.replay.difference import first_difference
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.review import server
from labkit.records.course.notebook_file import parse_notebook
from tests.unit.instructor.gradebook.records import offering, save
from tests.unit.instructor.gradebook.review.instructor import opened
from tests.unit.instructor.gradebook.test_gradebook import result

MARKUP = '"><script>alert(1)</script>'


@pytest.fixture
def directory(tmp_path):
    directory = GradeDirectory(tmp_path / "grades")
    cell = {"cell": 3, "source": MARKUP, "saved": MARKUP, "replay": MARKUP, "is_failure": True}
    for student in ("ada", MARKUP):
        row = result(
            student=student,
            review=[offering(3, MARKUP)],
            evidence={"cells": [cell], "warnings": [MARKUP]},
            code=MARKUP,
            written=[WrittenAnswer("why", MARKUP, 2, MARKUP)],
            origin=Origin("moodle", name=student, late=MARKUP, feedback_prefix=student),
        )
        save(directory, row)
    return directory


@pytest.fixture
def instructor(directory):
    with opened(directory.path) as instructor:
        yield instructor


def test_only_the_holder_of_the_token_reads_or_decides(instructor, directory):
    assert instructor.server.url.startswith("http://127.0.0.1:")
    root, (address, form) = instructor.server.root, instructor.student("ada").form("saved mark")
    assert instructor.send("/").status == 403
    assert instructor.send(address.replace(root, "/wrong/"), form).status == 403
    assert root not in instructor.html
    assert instructor.send(root, Host="example.org").status == 403
    assert instructor.send(address, form, Origin="http://example.org").status == 403
    assert instructor.send(f"{root}review/..%2Fstudent.html").status == 404
    assert instructor.send(f"{root}grader/record.jsonl").status == 404
    assert instructor.send(root, form).status == 405
    assert instructor.send(address, form + "&comment=" + "x" * (1 << 20)).status == 413
    assert all(row.review for row in directory.grades())


def test_another_users_connection_is_closed_unread(instructor, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(server, "is_own_connection", lambda _: False)
        with pytest.raises(ConnectionError):
            instructor.get("")
    assert instructor.get("").status == 200


@pytest.mark.long
def test_on_every_page_what_a_student_wrote_stays_text(instructor):
    addresses, seen = [instructor.home], {}
    while addresses:
        if (address := addresses.pop()) not in seen:
            seen[address] = instructor.send(address).html
            assert instructor.status == 200, address
            addresses += [link.get("href").partition("#")[0] for link in instructor.page.iter("a")]
            addresses = [each if each[:1] == "/" else instructor.home + each for each in addresses]
    assert len(seen) > 15
    assert not [address for address, html in seen.items() if "<script>" in html]
    assert "&lt;script&gt;" in instructor.student(MARKUP).html


def test_no_inline_code_runs_and_the_page_cannot_be_framed_or_cached(instructor):
    policy = instructor.headers["Content-Security-Policy"]
    assert "frame-ancestors 'none'" in policy
    assert "unsafe" not in policy
    assert instructor.headers["Cache-Control"] == "no-store"
    report = instructor.student("ada").follow("Student's report")
    assert not re.search("script-src|connect-src", report.headers["Content-Security-Policy"])


def test_a_damaged_record_is_named_on_the_page(instructor, directory):
    record = directory.folder / "record.jsonl"
    intact = record.read_bytes()
    record.write_bytes(intact + b"{\n")
    assert (instructor.get("").status, "record.jsonl" in instructor.text) == (500, True)
    record.write_bytes(intact)  # closing the server reads it


def test_the_first_difference_ignores_ids_and_times():
    def printed(text):
        return [{"output_type": "stream", "name": "stdout", "text": text}]

    saved = ["3f2a9c Up 5 minutes brave_curie", "web db", "db", "db"]
    replay = ["77b0e1 Up Less than a second calm_noether", "web", "x", "No such db\nexit code 1"]
    cells = [
        {"cell_type": "code", "source": f"cell {number}", "outputs": printed(text)}
        for number, text in enumerate(saved)
    ]
    notebook = parse_notebook(json.dumps({"cells": cells}).encode())
    differences = first_difference(notebook, enumerate(map(printed, replay), 1))["cells"]
    assert [(cell["cell"], cell["is_failure"]) for cell in differences] == [(2, False), (4, True)]
