"""Cells in nbformat's formats 3 and 4, with the metadata of nbgrader and papermill."""

import json

from labkit.coursefiles.notebook_file import Cell, parse_notebook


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
