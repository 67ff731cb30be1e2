"""A merge keeps each edit and brings each correction, and marks those that disagree."""

import copy
import json
import random

import nbformat
import pytest

from labkit.instructor.authoring.course.corrections.file_version import FileVersion, cell_text
from labkit.instructor.authoring.course.corrections.three_way import (
    merge_file,
    merge_notebook,
    merge_text,
)
from tests.support.seed import SEED

MARK = "<<<<<<< yours"


def cell(ident, source=None, kind="markdown", **metadata):
    outputs = {"outputs": [], "execution_count": None} if kind == "code" else {}
    source = f"text of {ident}" if source is None else source
    return {"id": ident, "cell_type": kind, "metadata": metadata, "source": source, **outputs}


def notebook(*cells):
    cells = [cell(item) if isinstance(item, str) else item for item in cells]
    return {"cells": cells, "metadata": {}, "nbformat": 4, "nbformat_minor": 5}


def ids(document):
    return [cell["id"] for cell in document["cells"]]


def texts(document):
    return [cell_text(cell) for cell in document["cells"]]


@pytest.mark.parametrize(
    ("base", "yours", "corrected", "merged"),
    [
        ("a\nb\nc", "A\nb\nc", "a\nb\nC", "A\nb\nC"),
        ("Teh image", "Teh image\n\nDue Friday", "The image", "The image\n\nDue Friday"),
        ("Teh image\n", "Note\nTeh image\n", "The image\n", "Note\nThe image\n"),
        ("a\nb\nc", "A\nb\nC", "A\nb\nc", "A\nb\nC"),
        ("80", "81", "8080", f"{MARK}\n81\n=======\n8080\n>>>>>>> labkit"),
        (
            "port 80",
            "port 80 or 81",
            "port 8",
            f"{MARK}\nport 80 or 81\n=======\nport 8\n>>>>>>> labkit",
        ),
    ],
)
def test_lines(base, yours, corrected, merged):
    assert merge_text(base, yours, corrected) == merged


def test_a_line_that_both_have_added_is_not_doubled():
    assert merge_text("a", "a\nnew\nmine", "a\nnew").count("new") == 1


@pytest.mark.parametrize(
    ("yours", "corrected", "merged"),
    [
        ("axbc", "abyc", "axbyc"),
        ("cab", "aybc", "cayb"),
        ("axbc", "cab", "caxb"),
        ("ac", "abyc", "ayc"),
        ("abxc", "ac", "axc"),
        ("cab", "cab", "cab"),
    ],
)
def test_order(yours, corrected, merged):
    result = merge_notebook(notebook(*"abc"), notebook(*yours), notebook(*corrected))
    assert ids(result) == list(merged)


def test_two_different_orders_conflict():
    result = merge_notebook(notebook(*"abc"), notebook(*"bac"), notebook(*"acb"))
    assert ids(result)[:3] == list("bac")
    assert "text of c\n=======\ntext of a\ntext of c\ntext of b" in texts(result)[3]


def test_a_cell_that_one_side_deleted_and_the_other_changed_conflicts():
    base, changed = notebook("a"), notebook(cell("a", "new"))
    assert texts(merge_notebook(base, changed, notebook())) == [
        f"{MARK}\nnew\n=======\n>>>>>>> labkit"
    ]
    assert texts(merge_notebook(base, notebook(), changed)) == [
        f"{MARK}\n=======\nnew\n>>>>>>> labkit"
    ]


def test_tags_and_metadata_are_merged_by_key():
    base = notebook(cell("a", tags=["keep", "resume"], labkit={"minutes": 5}))
    yours = notebook(cell("a", tags=["keep", "resume", "mine"], labkit={"minutes": 6}))
    corrected = notebook(cell("a", tags=["keep", "new"], labkit={"minutes": 7, "lab": "own"}))
    [merged] = merge_notebook(base, yours, corrected)["cells"]
    assert merged["metadata"] == {
        "tags": ["keep", "mine", "new"],
        "labkit": {"minutes": 6, "lab": "own"},
    }
    assert "minutes: 6\n=======\ncell.metadata.labkit.minutes: 7" in merged["source"]


def test_a_cell_that_was_cut_and_pasted_is_corrected_and_keeps_its_new_id():
    yours = notebook("b", cell("pasted", "text of a"))
    merged = merge_notebook(notebook(*"ab"), yours, notebook(cell("a", "new"), "b"))
    assert (ids(merged), texts(merged)) == (["b", "pasted"], ["text of b", "new"])


def test_only_a_corrected_cell_loses_its_output():
    base = notebook(cell("a", kind="code"), cell("b", kind="code"))
    yours, corrected = copy.deepcopy(base), copy.deepcopy(base)
    for ran in yours["cells"]:
        ran["outputs"] = [{"output_type": "stream", "name": "stdout", "text": "x"}]
    corrected["cells"][0]["source"] = "new"
    assert [len(c["outputs"]) for c in merge_notebook(base, yours, corrected)["cells"]] == [0, 1]


def as_jupyterlab(document):
    for item in document["cells"]:
        item["metadata"] = {"editable": True, "slideshow": {"slide_type": ""}, "tags": []}
    document["metadata"]["language_info"] = {"name": "python", "version": "3.13.1"}
    return nbformat.writes(nbformat.from_dict(document)).encode()


def as_vs_code(document):
    for item in document["cells"]:
        item["metadata"] = {"vscode": {"languageId": "shellscript"}}
        item["source"] = item["source"].replace("\n", "\r\n").splitlines(keepends=True)
    document["metadata"]["kernelspec"] = {"name": "python3", "display_name": ".venv"}
    return json.dumps(document, indent=1).encode()


def without_ids(document):
    for item in document["cells"]:
        del item["id"]
    return json.dumps({**document, "nbformat_minor": 2}).encode()


def on_windows(encoding):
    return lambda document: json.dumps(document, indent=1).replace("\n", "\r\n").encode(encoding)


@pytest.mark.parametrize(
    "save", [as_jupyterlab, as_vs_code, without_ids, on_windows("utf-8-sig"), on_windows("utf-16")]
)
def test_an_editor_causes_no_conflict(save):
    base = notebook(cell("a", "Teh\nimage"), cell("b", "one\ntwo"), "c")
    yours = notebook(cell("a", "Teh\nimage"), cell("b", "one\ntwo\nmine é"), "c")
    corrected = notebook(cell("a", "The\nimage", tags=["keep"]), cell("b", "one\ntwo"))
    corrected["metadata"]["kernelspec"] = {"name": "python3", "display_name": "Python 3"}
    contents = json.dumps(base).encode(), save(yours), json.dumps(corrected).encode()
    [merged] = merge_file(*(FileVersion("a.ipynb", content) for content in contents))
    assert texts(merged.document) == ["The\nimage", "one\ntwo\nmine é"]
    assert merged.document["cells"][0]["metadata"]["tags"] == ["keep"]
    assert merged.document["metadata"] == yours["metadata"]
    nbformat.validate(merged.document)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_text_keeps_its_encoding_and_line_endings(encoding):
    contents = b"a\nb\nc\n", "é\r\nb\r\nc\r\n".encode(encoding), b"a\nb\nC\n"
    [merged] = merge_file(*(FileVersion("checks.py", content) for content in contents))
    assert merged.content == "é\r\nb\r\nC\r\n".encode(encoding)


def test_whole_files():
    base, yours, corrected = (FileVersion("a.png", b"\x89\0" + end) for end in (b"1", b"2", b"3"))
    beside = FileVersion("a.png.labkit-conflict", corrected.content)
    assert merge_file(base, base, corrected) == [corrected]
    assert merge_file(base, yours, corrected) == [yours, beside]
    assert merge_file(base, None, corrected) == [beside]
    assert merge_file(None, None, corrected) == [corrected]
    assert merge_file(base, base, None) == []
    assert merge_file(base, yours, None) == [yours]
    executable = FileVersion("a.png", base.content, is_executable=True)
    assert merge_file(base, yours, executable) == [FileVersion("a.png", yours.content, True)]
    assert merge_file(base, executable, corrected) == [
        FileVersion("a.png", corrected.content, True)
    ]


def randomly_edited(base, side, rng):
    """Return a version of a notebook. Each line that it adds is unique, and names the side."""
    cells = copy.deepcopy(base["cells"])
    for step in range(rng.randrange(4)):
        position, line = rng.randrange(len(cells)), f"{side} {step}"
        lines = cells[position]["source"].split("\n")
        index = rng.randrange(len(lines))
        match rng.choice(["add", "delete", "move", "insert", "replace", "replace", "shorten"]):
            case "add":
                cells.insert(position, cell(f"{side}-{step}", line))
            case "delete":
                del cells[position]
            case "move":
                cells.insert(rng.randrange(len(cells)), cells.pop(position))
            case "insert":
                lines.insert(index + rng.randrange(2), line)
                cells[position]["source"] = "\n".join(lines)
            case "replace":
                cells[position]["source"] = "\n".join([*lines[:index], line, *lines[index + 1 :]])
            case "shorten" if len(lines) > 1:
                cells[position]["source"] = "\n".join(lines[:index] + lines[index + 1 :])
    return notebook(*cells)


def lines_of(document):
    return [line for text in texts(document) for line in text.split("\n")]


def test_random_edits_and_corrections():
    rng, clean = random.Random(SEED), 0
    for _ in range(200):
        sources = {n: "\n".join(f"{n}{line}" for line in range(rng.randint(1, 6))) for n in "abcde"}
        base = notebook(*(cell(ident, source) for ident, source in sources.items()))
        yours, corrected = (randomly_edited(base, side, rng) for side in ("yours", "labkit"))
        merged = merge_notebook(base, yours, corrected)
        old, own, new, result = (set(lines_of(d)) for d in (base, yours, corrected, merged))
        expected = (own - old) | (new - old) | (own & new)
        assert expected <= result
        assert len(set(ids(merged))) == len(merged["cells"])
        assert merge_notebook(base, yours, base) == yours
        assert merge_notebook(base, base, corrected) == corrected
        assert merge_notebook(base, yours, yours) == yours
        if MARK not in result:
            clean += 1
            assert sorted(lines_of(merged)) == sorted(expected)
            for side in (yours, corrected):
                common = set(ids(base)) & set(ids(merged))
                order = [ident for ident in ids(side) if ident in common]
                if order != sorted(order):
                    assert [ident for ident in ids(merged) if ident in common] == order
    assert 100 < clean < 200
