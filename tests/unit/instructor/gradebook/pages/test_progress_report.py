"""The students' progress in the class report ("Where the class is" in docs/gradebook.md)."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.pages.class_report import render_class_report
from labkit.instructor.gradebook.term import GradedExercise
from labkit.lessons.progress.export_file import (
    ChapterProgress,
    Prediction,
    Progress,
    Requirement,
    parse_progress,
)
from tests.unit.instructor.gradebook.pages.pages import parse, table, text, texts
from tests.unit.instructor.gradebook.test_gradebook import result

pytestmark = pytest.mark.long


def progress(finished=0, chosen=1, failures=2, question="Which PID?", repeats=1):
    return Progress(
        [ChapterProgress("Containers", 3, 3), ChapterProgress("Images", 4, finished)],
        [Prediction("01.2", "pid", question, ("one", "any"), 0, chosen)] * repeats,
        [Requirement("01.3", "task", "web runs", failures)] * repeats,
    ).to_bytes()


def report(*weeks, **options):
    exercises = [GradedExercise("", [result(student=s) for s in week], week) for week in weeks]
    return parse(render_class_report(exercises, **options))


def test_each_student_counts_once_with_their_furthest_file():
    first = {"ada": progress(2, 0, 0), "bo": progress(), "cy": b"{", "di": b""}
    page = report(first, {"ada": progress(), "ed": progress(failures=9999, repeats=50)})
    assert table(page.find(".//details/table")) == [
        ["ada", "Images", "5"],
        ["bo", "Containers", "3"],
        ["cy", "the progress file is damaged or was edited", "?"],
        ["di", "not sent", "?"],
        ["ed", "Containers", "3"],
    ]
    where, question, requirements, *_ = texts(page, ".//figure")
    assert where.endswith("Containers 2 Images 1")
    assert question == "01.2 · Which PID? (2 of 3 students were wrong) ✓ one 1 any 2"
    assert requirements.endswith("01.3 · web runs 12, by 2 of 3 students")


def test_the_anonymous_report_has_no_name_and_no_text_of_one_student():
    files = {"Quill": progress(), "Reed": progress(), "Vane": progress(question="Vane was here")}
    page = report(files, is_anonymous=True)
    shown = text(page)
    assert "Which PID?" in shown
    assert not [name for name in files if name in shown]


def test_a_reworded_question_stays_one():
    files = {"ada": progress(question="Wich PID?"), "bo": progress(), "cy": progress()}
    question = texts(report(files), ".//figure")[1]
    assert question.startswith("01.2 · Which PID? (3 of 3 students were wrong)")
    del files["cy"]
    assert "most got wrong" not in text(report(files, is_anonymous=True))


def test_markup_and_formulas_stay_text():
    page = report({"ada": progress(question='"><script>$\\x$\0')})
    assert page.find(".//script") is None
    assert '01.2 · "><script>$\\x$' in texts(page, ".//figure")[1]


@pytest.mark.parametrize(
    "data",
    [
        b"[]",
        b"\xff",
        b"[" * 100_000,
        b" " * (1 << 20) + progress(),
        b'{"version": 2}',
        progress(finished=5),
        progress(chosen=2),
        progress(chosen=-1),
        progress(failures=float("nan")),
        progress(question=["x"]),
        progress(repeats=3001),
    ],
    ids=len,
)
def test_a_file_that_labkit_did_not_write_is_refused(data):
    with pytest.raises(InvalidParameter, match="the progress file"):
        parse_progress(data)
