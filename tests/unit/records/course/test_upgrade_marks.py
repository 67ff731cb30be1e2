"""A lesson whose English words were its marks gets real ones, and means the same in any words."""

import json
from copy import deepcopy

import pytest

from labkit.base.errors import InvalidParameter
from labkit.lessons.checks.checks import check, check_of
from labkit.lessons.copy.cell_merge import hashes, merge
from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.lessons.tutor.cell_identity import CellMatcher
from labkit.records.course.markup import source_of
from labkit.records.course.upgrade_marks import levels_by_cell, upgrade_chapter, upgrade_exercise


def notebook(**sources):
    """Return a notebook. A cell is Markdown if its ID begins with `text`."""
    cells = []
    for cell_id, source in sources.items():
        kind = "markdown" if cell_id.startswith("text") else "code"
        cells.append({"cell_type": kind, "id": cell_id, "metadata": {}, "source": source})
    return {"cells": cells}


OLD = notebook(
    text1="# 30 · Guests\n\n**Other engines.** Part 2 needs\nthe lab.\n\n## 1. A guest book",
    part1='#| minutes: 5\nimport labkit; labkit.part("30.1")',
    text2="### Diagnose: no guests",
    ask="%%ask\nWho signs?\n- Ada and Ben\n- [x] only Ben",
    symptom="print('Ben')",
    text3="### Task: sign",
    sign="\n# Task 30.1\nprint('Ada')\n\n",
    write="%%writefile a.yaml\n# Task 30.1a\nkind: Pod\n#| begin gap\nspec: {}\n#| end gap",
    text4="## 2. More *guests* (optional)",
    part2='import labkit; labkit.part("30.2")',
    edit="#| exit 1: false\n# Task 30.2: edit a.yaml, and apply it\n!false",
)
GERMAN = {
    "# Task": "# Aufgabe",
    ": edit a.yaml, and apply it": ": Ändere a.yaml",
    "Diagnose:": "Fehlersuche:",
    "(optional)": "(freiwillig)",
    "only Ben": "nur Ben",
}


def structure(document):
    lesson = read_lesson("30", document)
    steps = [(s.task, s.edited_file, s.is_diagnosis, s.gap and s.gap.text) for s in lesson.steps]
    return [part.id for part in lesson.required_parts], lesson.parts[0].other_engines, steps


def translated(document):
    text = json.dumps(document)
    for english, german in GERMAN.items():
        text = text.replace(english, german)
    return json.loads(text)


@pytest.mark.parametrize(
    "document",
    [OLD, upgrade_chapter(OLD), translated(upgrade_chapter(OLD))],
    ids=["old", "new", "German"],
)
def test_a_chapter_means_the_same_as_published_as_converted_and_as_translated(document):
    assert structure(document) == (
        ["part1"],
        "Part 2 needs the lab.",
        [
            ("", "", True, None),
            ("Task 30.1", "", False, "print('Ada')\n\n"),
            ("Task 30.1a", "", False, "spec: {}"),
            ("Task 30.2", "a.yaml", False, "!false"),
        ],
    )


def test_the_conversion_changes_nothing_that_students_get_and_happens_once():
    original = deepcopy(OLD)
    converted = upgrade_chapter(OLD)
    assert original == OLD
    assert upgrade_chapter(converted) == converted
    assert learners_form(converted) == learners_form(OLD)
    shown = {cell["id"]: source_of(cell) for cell in learners_form(converted)["cells"]}
    assert shown["text1"] == "# 30 · Guests\n\n## 1. A guest book"
    assert shown["sign"] == "\n# Task 30.1\n____"
    assert "{#" not in shown["ask"]


def test_a_private_note_does_not_become_a_mark():
    document = deepcopy(OLD)
    document["cells"][0]["source"] = "# 30\n\n<!--\n**Other engines.** Secret.\n\n-->"
    assert read_lesson("30", upgrade_chapter(document)).parts[0].other_engines == ""


@pytest.mark.parametrize(
    ("source", "shown"),
    [
        ("#| task: 30.1\n# Aufgabe\n# a hint\nx = 1", "# Aufgabe\n____"),
        ("#| task: 30.1\n#| name: a\nx = 1\n", "____"),
        ("%%writefile a\ngiven\n#| Task: 30.1\nx\n#| name: a", "%%writefile a\ngiven\n____"),
    ],
)
def test_students_type_what_follows_a_tasks_mark_and_its_caption(source, shown):
    [step] = read_lesson("30", notebook(task=source)).steps
    assert (step.task, step.shown) == ("Task 30.1", shown)


def test_tasks_with_one_caption_are_told_apart_by_their_order_where_cells_have_no_ids():
    tasks = {name: f"#| task: 30.1{name}\n# Aufgabe\nx = 1" for name in "ab"}
    matcher = CellMatcher(read_lesson("30", notebook(**tasks)))
    for name in tasks:
        cell = matcher.match(None, "# Aufgabe\nx = 2")
        matcher.note(None, cell)
        assert cell.step.id == name


@pytest.mark.parametrize("source", ["#| edit: a.yaml\nx = 1", "#| task:\nx = 1", "#| task 30.1"])
def test_a_mark_that_cannot_take_effect_is_refused(source):
    with pytest.raises(InvalidParameter, match="cell 1"):
        read_lesson("30", notebook(task=source))


EXERCISE = notebook(text1="## Level 1: data", answer="", text2="## Level 2", text3="## Hand in")


def test_an_exercises_levels_outlast_their_headings():
    converted = upgrade_exercise(EXERCISE)
    assert upgrade_exercise(converted) == converted
    german = json.loads(json.dumps(converted).replace("Level", "Stufe"))
    assert levels_by_cell(EXERCISE) == levels_by_cell(german) == {"text1": 1, "text2": 2}


def test_a_levels_tag_is_no_update_of_a_students_copy():
    theirs = EXERCISE["cells"]
    assert merge(theirs, upgrade_exercise(EXERCISE)["cells"], hashes(theirs)) == theirs


@pytest.mark.parametrize(
    "options",
    [{"title": "Level 2: it runs (optional)"}, {"title": "es läuft", "level": 2, "optional": True}],
)
def test_a_check_can_state_its_level_and_that_it_is_optional(options):
    definition = check_of(check(**options)(lambda world: True))
    assert (definition.level, definition.is_optional) == (2, True)
