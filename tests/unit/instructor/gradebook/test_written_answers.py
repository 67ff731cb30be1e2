"""Written answers, from the exercise's notebook to the returned marks (docs/gradebook.md)."""

import json
import re
from pathlib import Path

import pytest

from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.records.course.pictures import source_with_pictures
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.review.instructor import opened, student_page
from tests.unit.instructor.gradebook.test_gradebook import rows

pytestmark = pytest.mark.long

PLACEHOLDER = "YOUR ANSWER HERE"
TAG = {"tags": ["points-3"]}
NBGRADER = {"nbgrader": {"grade_id": "q", "solution": True, "grade": True, "points": 3}}


def markdown(source, cell_id, metadata=None):
    return {"cell_type": "markdown", "id": cell_id, "source": source, "metadata": metadata or {}}


def append(path, *cells):
    document = json.loads(Path(path).read_text())
    document["cells"] += [markdown("Why port 80?", "question"), *cells]
    Path(path).write_text(json.dumps(document))


def ask(room, metadata=TAG):
    append(room.exercise / f"{tiny.NAME}.ipynb", markdown(PLACEHOLDER, "why", metadata))
    append(room.exercise / "solution.ipynb", markdown("By convention.", "why", metadata))


def hand_in(room, metadata=TAG, **answers):
    for student, answer in answers.items():
        room.hand_in(student)
        cells = [markdown(answer, "why", metadata)] if isinstance(answer, str) else answer
        append(f"handed-in/{student}/{tiny.NAME}.ipynb", *cells)
    assert room.grade() == 0


def answers():
    return {row.student: row.written[0] for row in GradeDirectory(Path("grades")).grades()}


def mark(student, button="Save", **typed):
    """Submit the form of a student's answer, and return the text of its page."""
    digest = answers()[student].digest
    with opened() as instructor:
        page = instructor.get(f"answers/{digest}").text
        instructor.press(button, **typed)
    return page


@pytest.mark.parametrize("metadata", [TAG, NBGRADER])
def test_a_written_answer_reaches_every_total_and_report(classroom, metadata):
    ask(classroom, metadata)
    hand_in(classroom, metadata, ada="<b>Browsers</b> assume it.")
    assert "1 written answers to mark" in classroom.out
    assert "not marked yet" in classroom.review["ada"]
    assert "&lt;b&gt;Browsers" in student_page(Path("grades"), "ada")
    page = mark("ada", points="2,5", comment="Name the scheme.")
    assert "Why port 80? Your solution By convention." in page
    (row,) = rows(Path("grades/grades.csv"))
    assert (row["score"], row["max"], row["status"], classroom.review) == ("7.5", "8", "ok", {})
    report = Path("grades/reports/ada.html").read_text()
    assert "Name the scheme." in report
    assert "By convention." not in report
    classroom.labkit("gradebook", "gradescope", "grades")
    results = json.loads(Path("grades/results.json").read_text())
    assert results["score"] == sum(test["score"] for test in results["tests"]) == 7.5


def test_an_answer_in_a_cell_of_the_students_own_is_found(classroom):
    ask(classroom)
    added = markdown("Mine.", "new")
    forged = markdown("First.", "why", {"tags": ["points-99"]})
    hand_in(classroom, ada=[forged, added], bo=[added], cy=PLACEHOLDER)
    assert [answer.text for answer in answers().values()] == ["First.\n\nMine.", "Mine.", ""]
    assert answers()["ada"].points == 3


def test_a_comment_is_reused_by_its_letter_and_revised_everywhere(classroom):
    ask(classroom)
    hand_in(classroom, ada="One.", bo="Two.", cy="Two.", di="Three.")
    mark("ada", points="1", comment="Too short.")
    mark("bo", "A 1 Too short.")
    mark("di", points="1")
    mark("ada", points="2", everywhere="on")
    assert classroom.scores == {"ada": "7", "bo": "7", "cy": "7", "di": "6"}
    assert answers()["cy"].comment == "Too short."


def test_a_mark_outlasts_a_regrade_but_not_a_new_answer(classroom):
    ask(classroom)
    hand_in(classroom, ada="One.", bo="Two.")
    mark("ada", points="1")
    mark("bo", points="2")
    hand_in(classroom, bo="Better.")
    classroom.grade("--no-resume")
    assert (classroom.scores["ada"], list(classroom.review)) == ("6", ["bo"])
    assert "An earlier version got 2" in mark("bo", points="3")


def test_a_mark_by_hand_replaces_only_the_checks(classroom):
    ask(classroom)
    hand_in(classroom, ada="One.")
    assert classroom.labkit("gradebook", "mark", "grades", "ada", "8")
    assert "without the written answers" in classroom.err
    classroom.labkit("gradebook", "mark", "grades", "ada", "4")
    assert "not marked yet" in classroom.review["ada"]
    mark("ada", points="3")
    assert (classroom.scores, classroom.review) == ({"ada": "7"}, {})


def test_a_sheet_gets_no_mark_that_is_not_final(classroom):
    ask(classroom)
    hand_in(classroom, ada="One.", bo="Two.")
    mark("ada", points="1")
    Path("sheet.csv").write_text(
        "Student,ID,SIS Login ID,Section,Quiz (7)\nPoints Possible,,,,8\nA,1,ada,x,\nB,2,bo,x,\n"
    )
    classroom.labkit("gradebook", "fill", "grades", "sheet.csv")
    _, ada, bo = (row["Quiz (7)"] for row in rows(Path("grades/sheet.filled.csv")))
    assert (float(ada), bo) == (6, "")


@pytest.mark.parametrize("tag", ["points-three", "points-nan", "points--1"])
def test_points_that_are_no_number_are_refused(classroom, tag):
    ask(classroom, {"tags": [tag]})
    assert classroom.labkit("exercise", "validate", classroom.exercise)
    assert "cell 7 of the exercise cannot carry" in classroom.err


def test_points_with_a_plus_sign_set_no_mark(classroom):
    classroom.hand_in("ada")
    classroom.grade()
    assert classroom.labkit("gradebook", "mark", "grades", "ada", "+2")
    assert "--bonus" in classroom.err
    assert classroom.scores == {"ada": "5"}


def test_the_table_has_the_rosters_name_for_a_clone(classroom):
    classroom.hand_in("week-3-vader")
    Path("class.csv").write_text("identifier,github_username,github_id,name\nJohn Doe,vader,11,\n")
    classroom.grade("--roster", "class.csv")
    assert [row["name"] for row in rows(Path("grades/grades.csv"))] == ["John Doe"]


def test_different_pictures_are_shown_and_marked_separately(classroom):
    def pasted(data):
        cell = markdown("![](attachment:my%20path.png)", "why", TAG)
        return [{**cell, "attachments": {"my path.png": {"image/png": data}}}]

    ask(classroom)
    hand_in(classroom, ada=pasted("AAAA"), bo=pasted(["BB\n", "BB"]), cy=pasted('"><script>'))
    mark("ada", points="3")
    assert [answer.score for answer in answers().values()] == [3, None, None]
    with opened() as instructor:
        pages = [instructor.get(f"answers/{answer.digest}").html for answer in answers().values()]
    pictures = [re.findall('<img src="data:image/png;base64,(.*?)"', page) for page in pages]
    assert pictures == [["AAAA"], ["BBBB"], []]
    assert source_with_pictures(pasted("AAAA")[0]) == "![](data:image/png;base64,AAAA)"
