"""The evidence of a case, and the page that takes decisions."""

from __future__ import annotations

import http.client
import json
import threading
from contextlib import closing
from urllib.parse import urlencode

import pytest

from labkit.grading.replay.difference import first_difference
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.pages.review_page import case_key
from labkit.instructor.gradebook.review_server import ReviewServer
from labkit.records.course.notebook_file import parse_notebook
from tests.unit.instructor.gradebook.records import offering, save
from tests.unit.instructor.gradebook.test_gradebook import result

MARKUP = '"><script>alert(1)</script>'


def case(student, detail="cell 3 fails"):
    cell = {"cell": 3, "source": MARKUP, "saved": MARKUP, "replay": MARKUP, "is_failure": True}
    evidence = {"cells": [cell], "warnings": [MARKUP]}
    review = [offering(3, f"the saved %check shows more; {detail}")]
    return result(student=student, score=1.0, review=review, evidence=evidence)


@pytest.fixture
def server(tmp_path):
    directory = GradeDirectory(tmp_path)
    for student in ("ada", "bo", MARKUP):
        save(directory, case(student))
    with ReviewServer(directory) as running:
        thread = threading.Thread(target=running.serve_forever, args=[0.01])
        thread.start()
        yield running
        running.shutdown()
        thread.join()


def send(server, path, form=None, **headers):
    connection = http.client.HTTPConnection(*server.server_address, timeout=60)
    body = None if form is None else urlencode(form, doseq=True)
    connection.request("GET" if form is None else "POST", path, body, headers)
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    return response.status, text


def decide(server, students, **form):
    keys = [case_key(row) for row in server.directory.grades() if row.student in students]
    return send(server, f"/{server.token}/decide", {"case": keys, **form})[0]


def marks(server):
    return {row.student: (row.score, bool(row.review)) for row in server.directory.grades()}


def test_only_the_holder_of_the_token_reads_or_decides(server):
    assert server.server_address[0] == "127.0.0.1"
    form = {"case": case_key(server.directory.grades()[1]), "choice": "saved"}
    assert send(server, "/")[0] == send(server, "/wrong/decide", form)[0] == 403
    assert send(server, f"/{server.token}/", Host="example.org")[0] == 403
    assert send(server, f"/{server.token}/decide", form, Origin="http://example.org")[0] == 403
    assert send(server, f"/{server.token}/reports/..%2Freview.html")[0] == 404
    assert send(server, f"/{server.token}/grader/record.jsonl")[0] == 404
    assert marks(server)["ada"] == (1, True)


def test_what_a_student_wrote_stays_text(server):
    status, html = send(server, f"/{server.token}/")
    assert status == 200
    assert "<script" not in html
    assert "&lt;script&gt;" in html


def test_decisions_are_taken_for_many_at_once_and_survive_a_regrade(server):
    assert decide(server, ["ada", MARKUP], choice="saved") == 303
    assert decide(server, ["bo"], choice="points", points="9") == 409
    assert decide(server, ["bo"], choice="replayed", comment="See me.") == 303
    for student in ("ada", "bo"):
        save(server.directory, case(student, "cell 2 has another output"))
    assert marks(server) == {"ada": (3, False), "bo": (1, False), MARKUP: (3, False)}
    assert "See me." in send(server, f"/{server.token}/reports/bo.html")[1]


def test_saved_marks_are_given_although_one_student_lost_nothing(server):
    save(
        server.directory,
        result(student="bo", score=2.0, review=[ReviewReason(ReasonKind.OTHER, "handed in late")]),
    )
    assert decide(server, ["ada", "bo"], choice="saved") == 303
    assert marks(server) == {"ada": (3, False), "bo": (2, True), MARKUP: (1, True)}


def test_a_page_that_is_out_of_date_decides_nothing(server):
    keys = [case_key(row) for row in server.directory.grades()]
    save(server.directory, case("bo", "something else"))
    assert send(server, f"/{server.token}/decide", {"case": keys, "choice": "saved"})[0] == 409
    assert set(marks(server).values()) == {(1, True)}


def test_the_page_cannot_be_framed_by_another_site_or_cached(server):
    with closing(http.client.HTTPConnection(*server.server_address, timeout=60)) as connection:
        connection.request("GET", f"/{server.token}/")
        with connection.getresponse() as response:
            response.read()
    assert "frame-ancestors 'none'" in response.headers["Content-Security-Policy"]
    assert response.headers["Cache-Control"] == "no-store"


def test_only_the_forms_address_takes_a_decision(server):
    assert send(server, f"/{server.token}/", {"choice": "saved"})[0] == 400


def test_a_damaged_record_is_named_on_the_page(server):
    record = server.directory.folder / "record.jsonl"
    intact = record.read_bytes()
    record.write_bytes(intact + b"{\n")
    status, html = send(server, f"/{server.token}/")
    assert (status, "record.jsonl" in html) == (500, True)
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
