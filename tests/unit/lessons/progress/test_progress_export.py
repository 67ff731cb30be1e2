"""What a student sends of their progress ("Where the class is" in docs/gradebook.md)."""

from dataclasses import replace

from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.checks.checks import CheckResult
from labkit.lessons.progress import export as progress_export
from labkit.lessons.progress.export_file import parse_progress
from labkit.lessons.progress.store import record_attempt, record_part, record_step
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.questions import question_of
from labkit.records.course.answers import record
from labkit.records.course.course_copy import MARK
from labkit.records.course.course_location import current_course


def test_progress_is_sent_only_if_the_course_asks(tmp_path, monkeypatch):
    lesson, course = load_lesson("00"), current_course()
    task = next(step for step in lesson.steps if step.gap)
    question = question_of(lesson, next(step for step in lesson.steps if step.expected))
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    (tmp_path / MARK).write_text("{}")
    record(f"predicted:{question.key}", question.choices[1])
    record("note", "PRIVATE")
    record_part("00", lesson.parts[0].id)
    unmet = Checklist((CheckResult(task.gap.checks[0], "failed", 0),))
    for report in (None, unmet, unmet):
        record_attempt("00", task.id, report)
    record_step("00", task.id)
    record_attempt("00", task.id, unmet)  # an experiment with a solved task
    assert progress_export.progress_to_send(tmp_path) is None

    asking = replace(course, share_progress=True)
    monkeypatch.setattr(progress_export, "current_course", lambda: asking)
    data, description = progress_export.progress_to_send(tmp_path)
    progress = parse_progress(data)
    assert [chapter.finished for chapter in progress.chapters[:2]] == [1, 0]
    assert [(p.question, p.chosen) for p in progress.predictions] == [(question.question, 1)]
    assert [requirement.failures for requirement in progress.requirements] == [1, 2]
    assert "(3 in all)" in description
    assert b"PRIVATE" not in data
    assert progress_export.progress_to_send(tmp_path.parent) is None
