"""Every chapter keeps the rules of docs/chapters.md that can be checked without running it."""

import ast
import inspect
import re
from contextlib import suppress
from functools import cache
from types import SimpleNamespace

import pytest
from IPython.core.inputtransformer2 import TransformerManager

from labkit.lessons.outline.lesson import Gap, read_lesson
from labkit.lessons.outline.question import question_before
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.needs import describe_need
from labkit.lessons.tutor.upgrade_advice import refuse_checks_in_metadata
from labkit.lessons.tutor.waits import with_waits
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document, chapter_path
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document
from labkit.records.course.upgrade_marks import upgrade_chapter

pytestmark = pytest.mark.long

NUMBERS = sorted(path.name[:2] for path in (course_files() / "notebooks").glob("*.ipynb"))
each_chapter = pytest.mark.parametrize("number", NUMBERS)
COMMAND = re.compile(
    r"get_ipython\(|\bsubprocess\b|\bos\.(system|popen)\b|\.(run|run_image|read|rows|exec|spawn|ps)\("
)


@cache
def steps_of(number):
    return load_lesson(number).steps


def form_of(answer):
    """Return an answer without the spacing, quotes and equals signs that do not change it."""
    return tuple(re.findall(r"""[^\s="'\\]+""", answer))


def as_python(code):
    python = TransformerManager().transform_cell(code)
    ast.parse(python)
    return python


@each_chapter
def test_no_code_that_judges_is_in_the_notebook(number):
    document = chapter_document(number)
    lesson = read_lesson(number, document)
    refuse_checks_in_metadata(lesson, document, number)
    for step in lesson.steps:
        assert (step.outcome, step.waits) == ("", ()), step.id
        assert step.gap is None or step.gap == Gap(step.gap.text), step.id


@each_chapter
def test_every_choice_has_a_name_and_no_word_stands_for_a_mark(number):
    document = read_document(chapter_path(number))
    assert upgrade_chapter(document) == document


@each_chapter
def test_the_checks_file_addresses_steps_by_name_or_task_label(number):
    source = chapter_path(number).with_suffix(".checks.py").read_text()
    keys = set(re.findall(r'chapter\.step\(\s*"(.+?)"', source))
    assert keys
    assert keys <= {step.name or step.task for step in steps_of(number)}


@each_chapter
def test_an_outcome_reads_the_output_and_runs_no_command(number):
    for step in steps_of(number):
        assert bool(step.question) == bool(step.read_outcome), step.id
        if step.read_outcome:
            assert not COMMAND.search(inspect.getsource(step.read_outcome)), step.id


@each_chapter
def test_an_unrelated_output_does_not_prove_a_prediction(number):
    world = Attempt(SimpleNamespace(user_ns={}), output="error: something else\n")
    for step in steps_of(number):
        if step.question:
            assert step.expected, step.id
            outcome = None
            with suppress(Exception):  # the tutor takes that for no outcome
                outcome = step.read_outcome(world)
            names = question_before(load_lesson(number), step).names
            assert names.words_of(str(outcome)) != step.expected, step.id


@each_chapter
def test_a_chapter_that_skips_cells_on_another_engine_says_so(number):
    if any("lab" in step.needs.split() for step in steps_of(number)):
        assert "the lab" in load_lesson(number).parts[0].other_engines


@each_chapter
def test_every_requirement_has_a_wrong_answer_and_every_task_several_answers(number):
    for step in steps_of(number):
        gap = step.gap
        if gap is None:
            continue
        titles = [check.title for check in gap.checks]
        wrong = {answer.typed for answer in gap.wrong}
        assert gap.nudge, step.id
        assert titles, step.id
        assert sorted(titles) == sorted({answer.unmet for answer in gap.wrong} - {""}), step.id
        assert not wrong & {gap.text, *gap.right}, step.id
        if step.task:
            assert len({form_of(typed) for typed in (gap.text, *gap.right)}) >= 2, step.id
            assert len(wrong) >= 2, step.id
        for pattern in map(re.compile, gap.mistakes):
            # An explanation that fits a right answer would be false after any small slip in it.
            assert not any(map(pattern.search, (gap.text, *gap.right))), (step.id, pattern)
            assert step.task or any(map(pattern.search, wrong)), (step.id, pattern)


@each_chapter
def test_waits_and_needs_are_well_formed(number):
    for step in steps_of(number):
        assert all(map(describe_need, step.needs.split()))
        for wait in step.waits:
            assert wait.when in ("before", "after", "line"), step.id
            assert wait.line in step.source, step.id
            assert not (wait.line and step.source.startswith("%%")), step.id
            as_python(with_waits(step.source, step))


@each_chapter
def test_every_diagram_has_alt_text(number):
    text = "\n".join(source_of(cell) for cell in chapter_document(number)["cells"])
    assert "![](" not in text


@each_chapter
def test_each_choice_of_a_why_question_has_its_own_feedback(number):
    for why in load_lesson(number).whys.values():
        assert len(set(why.feedback.values())) == len(why.choices), why.question
