"""A mistake is corrected in mid-term: publishing, the student's update, grading and the review."""

import json
import re
import subprocess
import zipfile
from pathlib import Path

import pytest

from labkit.base.files.trees import is_executable
from labkit.base.lab.lab_files import HOME
from labkit.base.lab.paths import LabPaths
from labkit.grading.review_reason import ReasonKind
from labkit.grading.submissions.receipt import RECEIPT_FILE, Receipt
from labkit.instructor.authoring.course import last_publication
from labkit.instructor.authoring.exercise import release
from labkit.instructor.authoring.exercise.incident_mistakes import incident_mistakes
from labkit.instructor.authoring.exercise.undefined_names import undefined_names
from labkit.instructor.authoring.toml_text import toml_lines
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.pages.page import render_page
from labkit.instructor.gradebook.result_details import answered_levels
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.variants import find_offer
from labkit.records.course.course_copy import MARK
from labkit.records.course.course_location import exercise_files
from labkit.records.course.judged_by import JudgedBy
from labkit.records.course.notebook_file import notebook_cell, parse_notebook
from labkit.records.labs.incident_records import VariantRecord
from tests.lab.grading import tiny
from tests.support.exercises import solution_text
from tests.unit.grading.conftest import classroom  # noqa: F401 - a fixture
from tests.unit.instructor.authoring.test_own_course import change
from tests.unit.instructor.gradebook.pages.pages import parse, text
from tests.unit.instructor.gradebook.review.instructor import opened, student_page
from tests.unit.instructor.gradebook.test_gradebook import rows

pytestmark = pytest.mark.long

TILL = Path("exercises/31-till")
WEEK = '[[weeks]]\ndate = 2020-01-06\nchapters = [{}]\nexercises = ["{}"]\n'


def write_course(exercise, chapters=""):
    Path("course.toml").write_text(f'id = "cs"\ntitle = "CS"\n{WEEK.format(chapters, exercise)}')


@pytest.fixture
def room(classroom, monkeypatch):  # noqa: F811
    """Provide the classroom in a course that has the tiny exercise."""
    classroom.exercise = tiny.write_exercise(Path("cs/exercises").absolute())
    monkeypatch.chdir("cs")
    write_course(tiny.NAME)
    return classroom


@pytest.fixture
def till(room):
    """Provide a published exercise with the example incident."""
    assert room.labkit("course", "add", "exercise", TILL.name, "--incident", "till") == 0
    write_course(TILL.name)
    assert publish(room) == 0, room.out + room.err
    return TILL / "incidents.py"


def publish(room):
    return room.labkit("course", "publish", "../out")


def update(room):
    assert room.labkit("course", "copy", "../copy", "--from", "../out", "--trust") == 0
    return room.out


def grades():
    return {row.student: row for row in GradeDirectory(Path("grades")).grades()}


def hand_in(room, student, words, seen, judged_by=None):
    room.hand_in(student, words=f'record("words", {words})')
    receipt = Receipt(seen, 4, judged_by=judged_by or Exercise.load(room.exercise).judged_by)
    Path("handed-in", student, RECEIPT_FILE).write_bytes(receipt.encode())


def hand_in_three(room, judged_by=None):
    """Once a hen is wanted instead of a dog, Ada gains a point, and Bo loses one."""
    hand_in(room, "ada", ["cat", "hen"], 3, judged_by)
    hand_in(room, "bo", ["cat", "dog"], 4, judged_by)
    hand_in(room, "cy", ["cat", "dog", "hen"], 4, judged_by)


def correct(room):
    for name in ("checks.py", "solution.ipynb"):
        change(room.exercise / name, "dog", "hen")


def test_publish_says_whether_this_version_was_validated(room):
    assert publish(room) == 0
    assert "has not been validated on this computer" in room.out
    assert room.labkit("exercise", "validate", room.exercise) == 0
    change(room.exercise / "checks.py", '"add"', '"count"')  # only a hint
    assert publish(room) == 0
    assert "validate" not in room.out
    correct(room)
    assert publish(room) == 0
    assert f"{tiny.NAME} has changed since it was validated" in room.out


def test_a_reset_knows_the_record_of_a_validation_as_its_own(room):
    assert room.labkit("exercise", "validate", room.exercise) == 0
    home = LabPaths.from_environment().home
    [record] = home.glob("validations/*")
    assert record in HOME.owned(home)


def test_publish_refuses_an_exercise_whose_solution_failed(room):
    change(room.exercise / "checks.py", "world.seed,", "world.seed.rael,")
    assert room.labkit("exercise", "validate", room.exercise) == 1
    assert publish(room) != 0
    assert "reference solution: no mark" in room.err
    assert not Path("../out").exists()


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        (
            "return expect(found",
            "return expcet(found",
            "expcet is not defined; did you mean expect?",
        ),
        ('world.answer("sum", 0)', 'world.anwser("sum")', "did you mean world.answer?"),
    ],
)
def test_publish_refuses_a_misspelt_name(room, old, new, message):
    change(room.exercise / "checks.py", old, new)
    assert publish(room) != 0
    assert message in room.out
    assert not Path("../out").exists()


def test_no_member_of_world_is_suggested_for_the_prefix_alone(tmp_path):
    (tmp_path / "checks.py").write_text("check = id\n@check(1)\ndef f(world): world.quiz()")
    [sentence] = undefined_names(tmp_path / "checks.py")
    assert sentence.endswith("world.quiz is not defined")


def test_no_defined_name_is_refused(tmp_path):
    (tmp_path / "checks.py").write_bytes(
        b"\xef\xbb\xbfimport os.path\r\nclass A:\r\n    size = 1\r\n    twice = size * 2\r\n"
        b"def f(x):\r\n    global late\r\n    late = [y for y in x if (z := y)]\r\n"
        b"    return lambda: (A, os, late, z, __file__, f)\r\n"
    )
    for folder in (tmp_path, *exercise_files()):
        assert list(undefined_names(folder / "checks.py")) == []


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("    command: sleep 1d", "   command: sleep 1d", "compose.yaml, line"),
        ("    environment:", "    enviroment:", "enviroment"),
        ("in page.stdout, expected", "in pgae.stdout, expected", "pgae is not defined"),
        ('{"ticket"', '{"shift": random.random(), "ticket"', "other values for <ticket>"),
        ("100_000)", "200_000)", "other values for <ticket>"),
    ],
)
def test_publish_refuses_a_broken_incident_or_moved_values(room, till, old, new, message):
    change(till, old, new)
    assert publish(room) != 0
    assert message in room.out


def test_an_unchanged_course_is_published_from_another_lab(room, till, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "another home"))
    monkeypatch.setenv("LABKIT_RUN", str(tmp_path / "run"))
    assert publish(room) == 0, room.out + room.err


def test_a_value_can_be_drawn_after_the_old_ones_or_in_a_new_edition(room, till):
    change(till, "100_000)}", '100_000), "shift": random.random()}')
    assert publish(room) == 0
    assert room.labkit("exercise", "edition", TILL, "spring") == 0
    change(till, "100_000)", "200_000)")
    assert publish(room) == 0, room.out


def test_settings_in_another_layout_are_no_correction(room, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(release, "toml_lines", lambda **values: f"\n{toml_lines(**values)}")
        patch.setattr(last_publication, "source_identity", lambda: "an earlier labkit")
        publish(room)
    update(room)
    settings = Path("../copy/.course/exercises", tiny.NAME, "exercise.toml")
    before = settings.read_text()
    publish(room)
    assert "corrected" not in update(room)
    assert settings.read_text() != before


def test_the_students_update_names_the_corrected_exercise_once(room):
    publish(room)
    assert "corrected" not in update(room)
    correct(room)
    publish(room)
    assert f"the exercise {tiny.NAME} was corrected" in update(room)
    assert "corrected" not in update(room)


def test_naming_the_level_of_a_check_is_no_correction(room):
    publish(room)
    update(room)
    change(room.exercise / "checks.py", "@check(", "@check(level=1, optional=False, ")
    assert publish(room) == 0, room.out + room.err
    assert "corrected" not in update(room)
    assert "level=1" in Path("../copy/.course/exercises", tiny.NAME, "checks.py").read_text()


def give(room, *names):
    """Add scripts that are not executable to the exercise's files."""
    settings = room.exercise / "exercise.toml"
    settings.write_text(toml_lines(files=list(names)) + settings.read_text())
    for name in names:
        (room.exercise / name).write_text("#!/bin/sh\n")
    return [room.exercise / name for name in names]


def test_a_new_mode_reaches_the_student_and_their_own_stays(room):
    scripts = give(room, "run.sh", "own.sh")
    published, copied = (Path(top, "exercises", tiny.NAME) for top in ("../out", "../copy"))
    assert publish(room) == 0, room.out + room.err
    update(room)
    (copied / "own.sh").chmod(0o755)
    for mode in (0o755, 0o644):
        scripts[0].chmod(mode)
        publish(room)
        assert f"the exercise {tiny.NAME} was corrected" in update(room)
        modes = [path.stat().st_mode & 0o777 for path in Path("..").rglob("run.sh")]
        assert set(modes) == {mode}
        assert is_executable(copied / "own.sh")
    assert not is_executable(published / "own.sh")


def test_restoring_the_modes_that_a_copy_has_lost_is_no_correction(room):
    give(room, "run.sh")[0].chmod(0o755)
    publish(room)
    update(room)
    scripts = list(Path("../copy").rglob("run.sh"))
    for script in scripts:
        script.chmod(0o644)
    manifest = json.loads(Path("../copy", MARK).read_text())
    del manifest["executables"]  # as an earlier release wrote it
    Path("../copy", MARK).write_text(json.dumps(manifest))
    assert "corrected" not in update(room)
    assert all(map(is_executable, scripts))


def test_a_new_mode_is_graded_again_but_not_one_that_was_never_recorded(room):
    script = room.exercise / "run.sh"
    script.touch(0o755)
    room.hand_in("ada")
    room.grade()
    record = Path("grades/grader/record.jsonl")
    record.write_text(re.sub(r', ?"executables": ?\["/run.sh"\]', "", record.read_text()))
    assert GradeDirectory(Path("grades")).record.checks.executables is None
    room.grade()
    assert "1 of 1 are graded already" in room.out
    script.chmod(0o644)
    room.grade()
    assert "graded already" not in room.out
    room.grade()
    assert "1 of 1 are graded already" in room.out


def test_a_new_edition_is_no_correction_of_the_one_that_a_student_has(room, till):
    update(room)
    room.labkit("exercise", "edition", TILL, "spring")
    change(till, "checked", "tested")
    publish(room)
    assert "corrected" not in update(room)


@pytest.mark.parametrize("judged_by", [None, JudgedBy(labkit="0.9.0")], ids=["today", "0.9.0"])
def test_grading_again_lists_the_changes_and_reviews_only_a_fall(room, judged_by):
    hand_in_three(room, judged_by)
    room.grade()
    assert (room.scores, room.review) == ({"ada": "4", "bo": "5", "cy": "5"}, {})
    correct(room)
    room.grade()
    assert (
        "2 marks have changed; the exercise was corrected:\n  ada: 4 → 5\n  bo: 5 → 4 (undecided)\n"
    ) in room.out
    for _ in range(2):
        assert list(room.review) == ["bo"]
        bo = grades()["bo"]
        assert [reason.kind for reason in bo.review] == [ReasonKind.EARLIER_MARK]
        assert "corrected" in bo.review[0]
        assert (bo.saved_score, bo.evidence) == (5, {})
        assert Path("grades/reports/ada.html").read_text().count("corrected") == 1
        room.grade()
        assert "have changed;" not in room.out


def test_a_correction_before_the_first_grading_is_known_from_the_receipts(room):
    hand_in_three(room)
    correct(room)
    room.grade()
    assert room.review == {
        "bo": "the checks were corrected after this work was done: the visible ones gave 4 points "
        "then, and give 3 now"
    }
    assert room.labs.runs.count("bo") == 1


def test_a_fall_in_a_hidden_check_is_listed_also_after_a_run_without_a_mark(room):
    room.hand_in("ada", total=f"{tiny.SUM}\nopen('machine-is-well').close()\nrecord('extra', 1)")
    Path("machine-is-well").touch()
    room.grade()
    change(room.exercise / "checks.py", "> 0", '> 0 and not world.answer("extra", 0)')
    Path("machine-is-well").unlink()
    room.grade()
    assert room.scores == {"ada": ""}
    Path("machine-is-well").touch()
    room.grade()
    assert room.review == {"ada": "the same files got 5 before; the exercise was corrected"}


def test_a_mark_that_was_set_by_hand_stays_and_the_list_says_so(room):
    hand_in_three(room)
    room.grade()
    room.labkit("gradebook", "mark", "grades", "ada", "4.5")
    correct(room)
    room.grade()
    assert "ada: 4.5 → 4.5 (undecided)" in room.out
    assert "the mark was set when the checks gave 4, and they give 5 now" in room.out
    assert (grades()["ada"].score, room.scores["ada"]) == (4.5, "")


def test_an_undecided_mark_is_undecided_in_every_table(room):
    hand_in_three(room)
    correct(room)
    room.grade()
    reasons = [row["undecided"] for row in rows(Path("grades/grades.csv"))]
    assert reasons == ["", room.review["bo"], ""]
    with zipfile.ZipFile("grades/grades.xlsx") as sheet:
        assert ">undecided<" in sheet.read("xl/sharedStrings.xml").decode()
    assert "not decided yet" in Path("grades/reports/bo.html").read_text()
    assert "bo 4 undecided (maximum 5)" in text(parse(student_page(Path("grades"), "bo")))
    room.labkit("gradebook", "report", "grades")
    assert "bo,,?,0" in Path("class-report.term.csv").read_text()
    students = "".join(f"{name},{number},,{name},A,\n" for number, name in enumerate(grades(), 1))
    Path("sheet.csv").write_text(
        f"Student,ID,SIS User ID,SIS Login ID,Section,Sum (7)\nPoints Possible,,,,,5\n{students}"
    )
    assert room.labkit("gradebook", "fill", "grades", "sheet.csv") == 0, room.err
    assert [row["Sum (7)"] for row in rows(Path("grades/sheet.filled.csv"))[1:]] == [
        "5.00",
        "",
        "5.00",
    ]
    room.labkit("gradebook", "mark", "grades", "bo")
    assert "undecided" not in Path("grades/grades.csv").read_text()


def test_any_students_answers_can_be_read_and_marked_on_the_review_page(room):
    hand_in_three(room)
    room.grade()
    with opened() as instructor:
        assert "both words are there 1 of 2" in instructor.follow("ada").text
        assert "['cat', 'hen']" in text(instructor.page.find(".//div[@class='level']/pre"))
        instructor.press("Set", points="5")
    assert room.scores["ada"] == "5"


def test_an_added_cell_belongs_to_the_level_above_it(room):
    room.labkit("exercise", "new", "21-ticket")
    document = json.loads(solution_text(Path("21-ticket")))
    added = [notebook_cell("markdown", "", "## My notes"), notebook_cell("code", "", "!true")]
    document["cells"][5:5] = added
    del document["cells"][3]  # the first level's text
    notebook = parse_notebook(json.dumps(document).encode())
    first, second = answered_levels(Exercise.load(Path("21-ticket")), notebook)
    assert (first["title"], first["checks"]) == ("Level 1", ["worker_runs"])
    assert first["answer"].endswith("sleep 600\n\n!true")
    assert (second["answer"], second["checks"]) == ('answer("pid", 1)', ["pid_is_right"])


def test_a_question_is_rendered_and_its_html_is_not():
    question = "Why **`ps`**? <script>x</script> [here](javascript:alert(1))"
    answer = {"question": question, "score": 1, "points": 1, "text": "**a**", "comment": ""}
    view = dict.fromkeys(("title", "student", "exercise", "attempt", "status"), "")
    view |= {"score": 1, "max": 1, "checks": [], "cells": [], "notes": [], "written": [answer]}
    page = render_page("student.html", view=view, explanation="", states={})
    assert "<strong><code>ps</code></strong>" in page
    assert "<script" not in page
    assert "javascript:" not in page


def withdraw(*names):
    lines = "".join(f'{name} = "It misleads."\n' for name in names)
    with (TILL / "exercise.toml").open("a") as settings:
        settings.write(f"\n[withdrawn]\n{lines}")


def test_a_withdrawal_moves_only_the_students_who_have_not_begun_that_variant(room, till):
    before = [find_offer("till", TILL).selected(seed) for seed in range(40)]
    withdraw("renamed-file")
    assert publish(room) == 0
    offer = find_offer("till", Path("../out/.course", TILL))
    for seed, old in enumerate(before):
        new = offer.selected(seed)
        assert new == VariantRecord(seed, "wrong-port", old.values_seed)
        for begun in (old, VariantRecord(seed)):
            assert offer.drill(seed, begun).names == (old.name,)
        assert offer.doubt_about(seed, old) == offer.doubt_about(seed, new) == ""
    kept = next(record for record in before if record.name == "wrong-port")
    assert offer.doubt_about(kept.seed, VariantRecord(kept.seed, "renamed-file", kept.values_seed))


@pytest.mark.parametrize(
    ("names", "message"),
    [(["renamed"], "which is no variant"), (["renamed-file", "wrong-port"], "every variant")],
)
def test_a_wrong_withdrawal_is_explained(till, names, message):
    withdraw(*names)
    assert message in next(incident_mistakes(Exercise.load(TILL)))


@pytest.mark.parametrize(
    ("chapters", "options", "platform"),
    [
        ('"labkit:02-running-containers", "labkit:15-pods"', (), "kubernetes"),
        ('"labkit:02-running-containers"', (), "compose"),
        ('"labkit:15-pods"', ("--platform", "compose"), "compose"),
    ],
)
def test_the_example_incident_follows_the_courses_subject(room, chapters, options, platform):
    write_course(tiny.NAME, chapters)
    assert room.labkit("course", "add", "exercise", TILL.name, "--incident", "till", *options) == 0
    assert [scene.platform for scene in find_offer("till", TILL).incident.scenes] == [platform]
    assert list(incident_mistakes(Exercise.load(TILL))) == []


@pytest.mark.parametrize("out", ["marks/07", "grades"])
def test_git_adds_no_grades_wherever_they_are(room, out):
    room.hand_in("ada")
    Path("handed-in").rename("../handed-in")
    room.labkit("grade", room.exercise, "--submissions", "../handed-in", "--out", out)
    room.labkit("gradebook", "feedback", out)
    subprocess.run(["git", "init", "-q"], check=True)
    added = subprocess.run(["git", "add", "-An"], check=True, capture_output=True, text=True).stdout
    assert "course.toml" in added
    assert out not in added


def test_the_users_gitignore_is_kept_and_no_grades_are_put_beside_it(room):
    room.hand_in("ada")
    Path("grades").mkdir()
    Path("grades/.gitignore").write_text("*.zip\n")
    assert (room.grade(), "Git could pick up" in room.err) == (2, True)
    assert [path.name for path in Path("grades").iterdir()] == [".gitignore"]
    assert Path("grades/.gitignore").read_text() == "*.zip\n"
