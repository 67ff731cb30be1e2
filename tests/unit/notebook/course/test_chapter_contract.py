"""Every chapter keeps the rules of docs/chapters.md that can be checked without running it."""

import ast
import re
from collections import Counter
from functools import cache

import pytest
from IPython.core.inputtransformer2 import TransformerManager

from labkit.notebook.course.files import chapter_document, course_files
from labkit.notebook.course.lesson import read_lesson
from labkit.notebook.course.needs import describe_need
from labkit.notebook.course.questions import read_question
from labkit.notebook.course.waits import with_waits
from tests.notebooks.learner import read_attempts

NUMBERS = sorted(path.name[:2] for path in (course_files() / "notebooks").glob("*.ipynb"))
each_chapter = pytest.mark.parametrize("number", NUMBERS)
COMMAND = re.compile(r"get_ipython\(|\bsubprocess\b|\bos\.(system|popen)\b|\.(run|spawn|ps)\(")


@cache
def steps_of(number):
    return read_lesson(number, chapter_document(number)).steps


def form_of(answer):
    """Return an answer without the spacing, quotes and equals signs that do not change it."""
    return tuple(re.findall(r"""[^\s="'\\]+""", answer))


def as_python(code):
    python = TransformerManager().transform_cell(code)
    ast.parse(python)
    return python


@each_chapter
def test_an_outcome_reads_the_output_and_runs_no_command(number):
    for step in steps_of(number):
        if step.outcome:
            assert not COMMAND.search(as_python(step.outcome)), step.outcome_id


@each_chapter
def test_every_task_has_requirements_and_is_tried_with_several_answers(number):
    attempts = read_attempts(number)
    gaps = {step.id: step for step in steps_of(number) if step.gap}
    assert set(attempts) <= set(gaps)
    for step in gaps.values():
        right, wrong = (attempts.get(step.id, {}).get(key, []) for key in ("right", "wrong"))
        titles = [requirement["title"] for requirement in step.gap.requires]
        assert len(set(titles)) == len(titles), step.id
        assert {attempt["unmet"] for attempt in wrong if "unmet" in attempt} <= set(titles), step.id
        if step.task:
            assert titles, step.id
            right_forms = {form_of(typed) for typed in right}
            assert len(right_forms) >= 2, step.id
            assert len({attempt["typed"] for attempt in wrong} - set(right)) >= 2, step.id
            # A typo only shows that the command fails. A plausible mistake must reach the checks.
            assert any("unmet" in attempt for attempt in wrong), step.id
        else:
            for pattern in step.gap.mistakes:
                assert any(re.search(pattern, a["typed"]) for a in wrong), (step.id, pattern)


@each_chapter
def test_checks_waits_and_needs_are_well_formed(number):
    for step in steps_of(number):
        assert all(map(describe_need, step.needs.split()))
        for wait in step.waits:
            assert wait.when in ("before", "after", "line"), step.id
            assert wait.line in step.source, step.id
            assert not (wait.line and step.source.startswith("%%")), step.id
            as_python(with_waits(step.source, step))
        if step.gap:
            as_python(step.gap.setup)
            as_python(step.gap.undo)
            for holds in [entry["holds"] for entry in step.gap.requires] or [step.gap.holds]:
                assert isinstance(ast.parse(as_python(holds)).body[-1], ast.Expr), step.id


@pytest.mark.parametrize("choices", [2, 3])
def test_no_position_is_a_good_guess(choices):
    questions = [
        (read_question(step.question).choices, step.expected)
        for number in NUMBERS
        for step in steps_of(number)
        if step.question
    ]
    positions = Counter(c.index(expected) for c, expected in questions if len(c) == choices)
    assert max(positions.values()) / positions.total() < 1 / choices + 0.12, positions
