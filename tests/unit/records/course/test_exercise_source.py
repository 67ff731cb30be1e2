"""The students' notebook that is generated from an exercise's source."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.records.course.exercise_source import solved, without_answers
from labkit.records.course.notebook_file import as_notebook


def source(text, *tags, kind="code"):
    return {"cells": [{"cell_type": kind, "metadata": {"tags": list(tags)}, "source": text}]}


@pytest.mark.parametrize(
    ("text", "given", "run"),
    [
        ("secret()", "# YOUR CODE HERE", "secret()"),
        ("#| gap: secret\nf(secret)", "f(____)", "f(secret)"),
        (
            "if a:\n  #| begin gap\n  secret()\n  #| end gap",
            "if a:\n  ____",
            "if a:\n  secret()",
        ),
        (
            "secret()\n#| starter: # Hier\n#| starter:\n#| starter:   f()",
            "# Hier\n\n  f()",
            "secret()",
        ),
        (
            (
                "a\n#| begin gap\nsecret\n#| starter: old\n#| end gap\n"
                "b\n#| begin gap\nsecret\n#| no starter\n#| end gap"
            ),
            "a\nold\nb",
            "a\nsecret\nb\nsecret",
        ),
        (
            "a\n### BEGIN SOLUTION\nsecret\n### END SOLUTION",
            "a\n### BEGIN SOLUTION\nsecret\n### END SOLUTION",  # `public_document` removes it
            "a\n### BEGIN SOLUTION\nsecret\n### END SOLUTION",
        ),
    ],
)
def test_an_answer_is_replaced_for_students_and_runs_without_its_marks(text, given, run):
    document = source(text, "answer-a")
    assert as_notebook(without_answers(document)).cells[0].source == given
    assert solved(as_notebook(document)).cells[0].source == run


@pytest.mark.parametrize(
    ("text", "given"),
    [
        ("#| task: till\nsecret()", "# YOUR CODE HERE"),
        ("#| task: till\n# Aufgabe\nsecret()\n", "# Aufgabe\n# YOUR CODE HERE"),
        ("%%writefile a\n#| task: till\nsecret", "%%writefile a\n# YOUR CODE HERE"),
        ("#| task: till\nsecret()\n#| starter: f()", "f()"),
        ("#| task: till\nf()\n#| begin gap\nsecret\n#| starter: old\n#| end gap", "f()\nold"),
        ("#| task: till\n#| gap: secret\nf(secret)", "f(____)"),
    ],
)
def test_a_chapters_task_mark_makes_a_cell_an_answer(text, given):
    document = source(text, "given-copied")
    (cell,), (answer,) = (
        as_notebook(without_answers(document)).cells,
        solved(as_notebook(document)).cells,
    )
    assert (cell.source, cell.grade_id, cell.solution) == (given, "till", True)
    assert (answer.grade_id, "#|" in answer.source) == ("till", False)


@pytest.mark.parametrize(
    ("text", "given"), [("Secret.", "Your answer"), ("Secret.\n#| starter: Antwort", "Antwort")]
)
def test_a_model_answer_is_replaced(text, given):
    document = source(text, "points-2", kind="markdown")
    assert as_notebook(without_answers(document)).cells[0].source == given


def test_a_cell_for_instructors_is_left_out():
    assert without_answers(source("#| anything\nsecret", "instructor"))["cells"] == []


@pytest.mark.parametrize(
    ("text", "tag", "message"),
    [
        ("#| begin gpa\nsecret\n#| end gap", "other", "cannot read the mark"),
        ("#| begin gap\nsecret\n#| starter: a", "answer-a", "between begin gap and end gap"),
        ("#| gap: a\nf(a, a)", "answer-a", "2 times"),
        ("#| gap: a\nf(a)", "given-a", "cannot have a gap"),
        ("secret()\n#| task: a", "other", "above the answer"),
        ("#| needs: lab\nf()", "answer-a", "only in a chapter"),
        ("#| example\nsecret()", "answer-a", "cannot be an example"),
    ],
)
def test_a_faulty_mark_is_refused_with_its_cell(text, tag, message):
    with pytest.raises(InvalidParameter, match=f"cell 1: .*{message}"):
        without_answers(source(text, tag))
