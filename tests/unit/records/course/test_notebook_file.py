"""Cells in nbformat's formats 3 and 4, with the metadata of nbgrader and papermill."""

import json

import pytest

from labkit.base.errors import InvalidParameter
from labkit.records.course.notebook_file import (
    Cell,
    document_text,
    notebook_cell,
    notebook_text,
    parse_notebook,
    read_document,
)


def parse(document):
    return parse_notebook(json.dumps(document).encode())


def test_a_cell_is_found_by_its_grade_id_or_its_tag():
    metadata = {"nbgrader": {"grade_id": "level-1", "solution": True}, "tags": ["parameters"]}
    answer = {"cell_type": "code", "source": ["a = 1\n", "b = 2"], "metadata": metadata}
    notebook = parse({"cells": [{"cell_type": "markdown", "source": "Task"}, answer]})
    expected = Cell("code", "a = 1\nb = 2", "level-1", True, ("parameters",))
    assert notebook.by_grade_id("level-1") == notebook.by_grade_id("parameters") == expected
    assert notebook.by_grade_id("level-2") is None


def test_format_3_has_its_code_as_the_input_of_cells_in_worksheets():
    sheets = [{"cells": [{"cell_type": "code", "input": [code]}]} for code in ("a = 1", "b = 2")]
    notebook = parse({"nbformat": 3, "worksheets": sheets})
    assert [cell.source for cell in notebook.code] == ["a = 1", "b = 2"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_document_is_the_same_however_it_was_saved(tmp_path, encoding):
    path = tmp_path / "chapter.ipynb"
    text = notebook_text([notebook_cell("code", "a", "é\nb")])
    path.write_text(text, encoding=encoding, newline="\r\n")
    assert '"source": [\n    "é\\n",\n    "b"\n' in document_text(read_document(path))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "is empty"),
        ("{}", "no list of cells"),
        ('{"cells": [], "metadata": 1}', "metadata is not an object"),
        ('{"cells": [1]}', "cell 1 has no cell_type"),
        ('{"cells": [{"cell_type": "code", "source": null}]}', "cell 1 is not text"),
    ],
)
def test_a_damaged_document_is_named_with_the_reason(tmp_path, text, reason):
    (tmp_path / "chapter.ipynb").write_text(text)
    with pytest.raises(InvalidParameter, match=f"chapter.ipynb: .*{reason}"):
        read_document(tmp_path / "chapter.ipynb")
