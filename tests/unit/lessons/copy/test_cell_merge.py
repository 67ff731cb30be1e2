"""The merge of a learner's cells with a new version, as docs/upgrading.md promises it."""

import nbformat
import pytest

from labkit.lessons.copy.cell_merge import (
    digest,
    has_work,
    hashes,
    is_work_unaffected,
    merge,
    merge_chapter,
    unapplied_corrections,
)


def cell(ident, source, cell_type="code", **fields):
    return {"cell_type": cell_type, "id": ident, "metadata": {}, "source": source, **fields}


def cells(listing):
    """Return a code cell for each word of a listing such as "a1 b2". Its letter is the ID."""
    return [cell(word[0], word) for word in listing.split()]


def shown(merged):
    """Return the listing of merged cells. A note shows the text that it keeps, in brackets."""
    words = []
    for item in merged:
        text = item["source"].split()[-1]
        words.append(f"({text})" if item["cell_type"] == "markdown" else text)
    return " ".join(words)


@pytest.mark.parametrize(
    ("learner", "course", "exercise", "chapter"),
    [
        pytest.param("a b", "a b2", "a b2", "a b2", id="a correction"),
        pytest.param("a b", "b n a", "b n a", "b n a", id="moved and new cells"),
        pytest.param("a b", "a", "a", "a", id="dropped by the course"),
        pytest.param("a1 b", "a b2", "a1 b2", "a1 b2", id="an edit"),
        pytest.param("a2 b", "a2 b", "a2 b", "a2 b", id="the same edit"),
        pytest.param("a1 b", "a2 b", "a1 b", "a2 (a1) b", id="edited and corrected"),
        pytest.param("a b1", "a", "a b1", "a (b1)", id="edited and dropped"),
        pytest.param("b", "a b2", "b2", "b2", id="deleted by the learner"),
        pytest.param("b", "a2 b", "b", "a2 b", id="deleted and corrected"),
        pytest.param("x a y z b", "a n b", "x a y z n b", "x a y z n b", id="own cells"),
        pytest.param("a x b", "b", "x b", "x b", id="an own cell below a dropped one"),
    ],
)
def test_an_update_takes_the_courses_changes_and_keeps_the_learners(
    learner, course, exercise, chapter
):
    versions = cells(learner), cells(course), hashes(cells("a b"))
    assert shown(merge(*versions)) == exercise
    assert shown(merge_chapter(*versions)) == chapter


@pytest.mark.parametrize(
    ("old", "filled", "new", "expected"),
    [
        ("x = ____", "x = 1", "y = ____  # why", "y = 1  # why"),
        ("x = ____", "x = 1", "y = ____", "y = 1"),
        ("f(____)", "f(1)\n", "g(____)", "g(1)"),
        ("f(____)", "f(1)", "g(____, '____')", "g(1, '____')"),
        ("f(____)", "f(1)", "# Task 01.1\ng(____)", "# Task 01.1\ng(1)"),
        ("f(____)", "f(1)", "# Task 01.1\n____", "# Task 01.1\nf(1)"),
        ("# Task 01.1\n____", "# Task 01.1\nf(1)", "# Aufgabe\n____", "# Aufgabe\nf(1)"),
        ("f(____)", "g(1)", "g(____)", "g(1)"),
        ("f(____)", "g(1) + 2", "g(____)", None),
        ("f(____)", "h(1)", "g(____)", None),
    ],
)
def test_an_answer_moves_into_the_new_gap_if_it_can_be_found(old, filled, new, expected):
    merged = merge_chapter([cell("a", filled)], [cell("a", new)], hashes([cell("a", old)]))
    if expected:
        assert [item["source"] for item in merged] == [expected]
    else:
        assert merged[0]["source"] == new
        assert filled in merged[1]["source"]


@pytest.mark.parametrize(("edited", "cell_type"), [("", "code"), ("shop.yaml", "markdown")])
def test_an_answer_becomes_a_note_if_it_would_replace_a_given_file(edited, cell_type):
    start = "%%writefile shop.yaml\n# Task 26.2\n"
    learner, course = cell("a", f"{start}kind: Pod"), cell("a", "# Task 26.2: shop.yaml\n____")
    given = hashes([cell("a", f"{start}____")])
    merged = merge_chapter([learner], [course], given, {"a": edited})
    assert [item["cell_type"] for item in merged if "kind: Pod" in item["source"]] == [cell_type]


def test_a_note_keeps_the_learners_markdown_and_its_pictures():
    ident, pictures = "x" * 64, {"a.png": {"image/png": "AA=="}}  # the longest ID of nbformat
    edited = cell(ident, "![](attachment:a.png)", "markdown", attachments=pictures)
    [note] = merge_chapter([edited], [], hashes([cell(ident, "text", "markdown")]))
    assert note["source"].endswith("\n\n![](attachment:a.png)")
    assert note["attachments"] == pictures
    nbformat.validate({**nbformat.v4.new_notebook(), "cells": [note]})


def test_the_course_decides_its_own_metadata_and_the_learner_the_rest():
    learner = cell("a", "mine", metadata={"nbgrader": {"points": 1}, "labkit": 1, "scrolled": True})
    course = cell("a", "a", metadata={"nbgrader": {"points": 2}, "scrolled": False})
    [merged] = merge([learner], [course], hashes([course]))
    assert merged["metadata"] == {"nbgrader": {"points": 2}, "scrolled": True}


def test_cells_without_metadata_are_merged():
    bare = {"cell_type": "code", "id": "a", "source": "a"}
    assert shown(merge([bare], [bare], hashes([bare]))) == "a"


@pytest.mark.parametrize(
    ("source", "fields", "expected"),
    [
        ("x", {}, False),
        ("x", {"execution_count": 1}, True),
        ("x", {"outputs": ["1"]}, True),
        ("%%ask", {"outputs": ["the preview"]}, False),
        ("%%why", {"outputs": ["the preview"]}, False),
        ("%%ask", {"outputs": ["the answer"], "execution_count": 1}, True),
    ],
)
def test_a_cell_that_has_run_is_work(source, fields, expected):
    assert has_work(cell("a", source, **fields), hashes([cell("a", source)])) is expected


@pytest.mark.parametrize(
    ("learner", "course", "expected"),
    [
        pytest.param("a b c", "a2 b2 c2", True, id="no work"),
        pytest.param("a1 b c", "a b2 c", True, id="a change after the work"),
        pytest.param("a b1 c", "a b2 c", False, id="a change of the same cell"),
        pytest.param("a b1 c", "a n b c", False, id="a new cell before the work"),
        pytest.param("x a b c", "a2 b c", False, id="an own first cell may use the setup"),
        pytest.param("x a b c", "a b2 c", True, id="but nothing later"),
        pytest.param("a1 b", "a b2 c", False, id="a deletion is work"),
    ],
)
def test_work_is_affected_by_the_code_up_to_its_last_cell(learner, course, expected):
    assert is_work_unaffected(cells(learner), cells(course), hashes(cells("a b c"))) is expected


def test_the_corrections_that_a_merge_could_not_apply_are_numbered_from_one():
    merged, course = cells("a1 b2 c1"), cells("a b2 c2 d2")
    assert unapplied_corrections(merged, course, hashes(cells("a b c d"))) == [3, 4]


def test_the_hashes_in_existing_copies_stay_valid():
    assert digest(b"abc") == "ba7816bf8f01cfea"  # the start of the test vector of FIPS 180-2
    assert hashes([cell("a", ["a", "bc"])]) == {"a": digest(b"abc")}


def test_half_of_a_surrogate_pair_does_not_stop_an_update():
    assert has_work(cell("a", "\ud83d"), hashes(cells("a")))
