"""A chapter read as a lesson: what a learner sees at first, and what comes with the run."""

import json
from pathlib import Path

import pytest

from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.journal import ChapterJournal
from labkit.records.course.course_directory import course_files
from labkit.records.course.markup import BLANK, source_of

CHAPTERS = sorted((course_files() / "notebooks").glob("*.ipynb"))


def cell(kind, source, ident, tags=(), **labkit):
    metadata = {"tags": list(tags)} if tags else {}
    if labkit:
        metadata["labkit"] = labkit
    return {"cell_type": kind, "id": ident, "source": source, "metadata": metadata}


SMALL = {
    "cells": [
        cell("markdown", "# 99 · A chapter", "title"),
        cell("code", "seed = 0", "seed", ["parameters"]),
        cell("markdown", "## 1. The `first` part", "head"),
        cell("code", 'import labkit\nlabkit.part("99.1")', "part", minutes=12),
        cell("code", "%%ask\nWhat is 2 + 2?\n- 4\n- 5", "ask"),
        cell("code", "total = 2 + 2", "sum", gap={"text": "+", "holds": "total", "nudge": "Add."}),
        cell("code", "%%outcome\nstr(total)", "outcome"),
        cell("markdown", "Because it is four.", "why", ["explanation"]),
        cell("code", "print(total)", "print", ["keep"]),
    ]
}


def test_a_gap_of_whole_lines_is_named_with_its_file():
    source = "%%writefile Dockerfile\n#| begin gap\nFROM busybox\n#| end gap"
    lesson = read_lesson("99", {"cells": [*SMALL["cells"], cell("code", source, "file")]})
    assert lesson.steps[-1].title == "the step with the gap in `Dockerfile`"


def test_a_gap_in_a_file_is_named_with_that_file():
    gap = cell("code", "%%writefile a.yaml\n- tea", "file", gap={"text": "tea"})
    lesson = read_lesson("99", {"cells": [*SMALL["cells"], gap]})
    assert lesson.steps[-1].title == "the step with the gap in `a.yaml`"


def test_a_gap_can_be_named_by_the_requirement_that_is_not_met():
    [step] = [step for step in load_lesson("25").steps if step.name == "first dockerfile"]
    assert step.title_with("it has make") == "the step “it has make” in `bookings/Dockerfile`"


def test_a_gap_is_named_by_its_goal():
    titles = [step.title for step in load_lesson("09").steps if step.gap]
    assert "the step “web is on the network app”" in titles
    assert len(set(titles)) == len(titles)
    assert not [title for title in titles if "____" in title or "%%" in title or "valid" in title]


def test_of_two_open_gaps_in_sight_the_selected_or_the_nearer_is_judged():
    gap = cell("code", "print(1)", "lower", gap={"text": "1"})
    lesson = read_lesson("99", {"cells": [*SMALL["cells"], gap]})
    assert ChapterJournal().gap_in_sight(lesson, "", ["lower", "sum"]).id == "lower"
    assert ChapterJournal().gap_in_sight(lesson, "sum", ["lower", "sum"]).id == "sum"


def test_a_lesson_is_parsed_into_parts_and_steps_with_their_answers():
    lesson = read_lesson("99", SMALL)
    assert [(part.number, part.title, part.minutes) for part in lesson.parts] == [
        (1, "The first part", 12)
    ]
    first, second = lesson.steps
    assert sorted(first.question.splitlines()[2:]) == ["- 4", "- 5"]
    assert first.outcome == "str(total)"
    assert first.explanation == "Because it is four."
    assert first.shown == f"total = 2 {BLANK} 2"
    assert lesson.kept_before(2) == [second]


def test_the_learners_copy_has_no_answers_or_tutor_metadata():
    form = learners_form(SMALL)
    text = json.dumps(form)
    assert [cell["id"] for cell in form["cells"]] == [
        "title", "head", "part", "ask", "sum", "print",
    ]  # fmt: skip
    assert "four" not in text
    assert "holds" not in text
    assert "2 + 2" not in source_of(form["cells"][4])
    assert 'labkit.learn("99.1")' in source_of(form["cells"][2])


@pytest.mark.parametrize("path", CHAPTERS, ids=lambda path: path.stem)
def test_the_parts_gaps_and_questions_of_a_chapter_are_consistent(path: Path):
    document = json.loads(path.read_text(encoding="utf-8"))
    lesson = read_lesson(path.name[:2], document)
    assert [part.number for part in lesson.parts] == list(range(1, len(lesson.parts) + 1))
    for step in lesson.steps:
        if step.gap is not None:
            assert step.shown.replace(BLANK, step.gap.text) == step.source
            assert step.task or step.source.count(step.gap.text) == 1, step.gap.text
        assert not step.question or f"- {step.expected}" in step.question.splitlines()


def test_the_mark_for_a_lab_changes_no_lesson_and_stays_in_the_learners_copy():
    marked = {"cells": [dict(entry) for entry in SMALL["cells"]]}
    marked["cells"][3]["source"] = f"#| lab: own\n{SMALL['cells'][3]['source']}"
    assert read_lesson("99", marked) == read_lesson("99", SMALL)
    assert learners_form(marked)["cells"][2]["metadata"]["labkit"] == {"id": "part", "lab": "own"}


def test_a_task_is_recognised_whatever_the_learner_types():
    cell = {
        "cell_type": "code",
        "id": "a",
        "source": "# Task 02.1: start a container\n%docker run -d busybox",
        "metadata": {},
    }
    lesson = read_lesson("02", {"cells": [cell]})
    [step] = lesson.steps
    assert step.shown == "# Task 02.1: start a container\n____"
    assert step.is_task("# Task 02.1\n%docker container create --name x alpine true")
    assert not step.is_task("# Task 02.12\n%docker ps")


@pytest.mark.parametrize("path", CHAPTERS, ids=lambda path: path.stem)
def test_the_note_on_other_engines_is_not_in_the_learners_copy(path: Path):
    document = json.loads(path.read_text(encoding="utf-8"))
    opening = source_of(learners_form(document)["cells"][0])
    note = read_lesson("", document).parts[0].other_engines
    assert bool(note) == ("#| other engines:" in json.dumps(document))
    assert "other engines" not in json.dumps(learners_form(document)["cells"][:3]).lower()
    assert "**Objectives.**" in opening or "**Objectives.**" not in json.dumps(document)
