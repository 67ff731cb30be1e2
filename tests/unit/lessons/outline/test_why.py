"""A why question: how it is read, and what a learner's copy holds of it."""

import json

import pytest

from labkit.base.errors import InvalidParameter
from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.lessons.outline.why import parse_why
from labkit.lessons.tutor.why_question import why_html

SOURCE = """%%why
The file is still there.
Why?
- [x] It is in a volume
  `-v` mounted
  one.
- It is in the <b>image</b>
  A second container lacked it."""
PART = 'labkit.part("99.1")'


def chapter(*sources):
    cells = [{"cell_type": "code", "id": f"c{n}", "source": text} for n, text in enumerate(sources)]
    return {"cells": cells}


@pytest.mark.parametrize("source", [SOURCE, SOURCE.replace("\n", "\r\n").replace("  ", "\t")])
def test_each_choice_has_its_own_verdict(source):
    why = parse_why(source)
    assert why.question == "The file is still there. Why?"
    assert why.verdicts == {
        "It is in a volume": "✓ Right. `-v` mounted one.",
        "It is in the <b>image</b>": "✗ Not this one. A second container lacked it.",
    }
    assert "<b>" not in why_html(why)


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("[x] ", "", "exactly one choice"),
        ("- It", "- [X] It", "exactly one choice"),
        ("\n  A second container lacked it.", "", "has no feedback"),
        ("the <b>image</b>", "a volume", "two choices are the same"),
        ("The file is still there.\nWhy?", "", "needs a question"),
    ],
)
def test_a_malformed_question_is_refused(old, new, message):
    with pytest.raises(InvalidParameter, match=message):
        parse_why(SOURCE.replace(old, new))


def test_it_belongs_to_the_step_above_and_is_no_step_itself():
    lesson = read_lesson(
        "99", chapter(f"#| needs: lab\n{PART}", "ls", f"#| needs: pause\n{SOURCE}")
    )
    [step] = lesson.steps
    assert (lesson.why_key(step.why), step.why.needs) == ("99/c2", "lab pause")


@pytest.mark.parametrize("above", [[PART], ["ls", PART], [PART, "ls", SOURCE]])
def test_it_needs_evidence_in_its_own_part(above):
    with pytest.raises(InvalidParameter, match="has no experiment"):
        read_lesson("99", chapter(*above, SOURCE))


def test_a_learners_copy_shows_neither_the_result_nor_the_answer():
    form = learners_form(chapter(PART, "ls", SOURCE))
    cell = form["cells"][-1]
    assert "volume" not in json.dumps(cell)
    assert "still there" not in json.dumps(cell["outputs"])
    assert cell["metadata"]["jupyter"] == {"source_hidden": True}
    assert len(read_lesson("99", form).steps) == 1
