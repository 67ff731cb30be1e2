"""The comparison of an exercise's history with its notebook."""

from __future__ import annotations

import json

from labkit.client.ownership.record import Entry
from labkit.notebook.grading.submissions.given_cells import restore_given_cells
from labkit.notebook.grading.submissions.notebook_file import parse_notebook
from labkit.notebook.grading.unsaved_work import SavedNotebook, find_unsaved

CREATE, CONNECT = "%docker network create front", "%docker network connect front web"


def ran(number, source, *commands, **effect):
    """Return the entries of one run of a cell, whose commands changed the network `front`."""
    step = str(number)
    run = {"source": source, "at": number, "deleted": []}
    requests = [{"command": command, "request": "POST /networks"} for command in commands]
    return [
        Entry("", step, "run", "", f"cell-{number}", "n.ipynb", run),
        *(Entry("", step, "request", "", "", "front", request) for request in requests),
        Entry("", step, "effect", "", "", "", {"names": {"f00": ["front"]}, **effect}),
    ]


def unsaved(history, *cells):
    saved = SavedNotebook("n.ipynb", 100, {f"saved-{n}": cell for n, cell in enumerate(cells)})
    return [work.code or work.reason for work in find_unsaved(history, saved, {"f00"})]


def test_the_order_matters_only_for_cells_that_use_the_same_object():
    history = [*ran(1, CREATE, CREATE), *ran(2, "x = 1"), *ran(3, CONNECT, CONNECT)]
    assert unsaved(history, "x = 1", CREATE, CONNECT) == []
    (warning,) = unsaved(history, CONNECT, CREATE, "x = 1")
    assert warning.startswith(f"the cell `{CREATE}` ran before `{CONNECT}` but stands below it")


def test_a_deleted_cell_counts_while_its_variable_or_its_file_does():
    history = [*ran(1, "port = 80"), *ran(2, "!echo a > page", files=["page"])]
    assert unsaved(history, "print(port)") == ["port = 80", "!echo a > page"]
    history += ran(3, "!echo b > page", files=["page"])
    assert unsaved(history, "!echo b > page") == []


def test_the_python_that_prepared_a_lost_command_is_offered_with_it():
    source = f"prepare()\n{CREATE}"
    assert unsaved(ran(1, source, CREATE), "%docker ps") == [source]


def test_a_later_compose_cell_replaces_a_deleted_one_only_for_the_same_project():
    def run_up(number, project, image):
        source = f"%%compose up -d\nname: {project}\nservices: {{web: {{image: {image}}}}}"
        return source, ran(number, source, "%compose up -d")

    deleted, history = run_up(1, "shop", "busybox")
    corrected, correction = run_up(2, "'shop'", "nginx")
    other, other_run = run_up(2, "wiki", "nginx")
    assert unsaved([*history, *correction], corrected) == []
    assert unsaved([*history, *other_run], other) == [deleted]


def test_an_answer_that_became_markdown_runs_as_code_and_is_named():
    def notebook(kind, source):
        metadata = {"nbgrader": {"grade_id": "level-1", "solution": True}}
        cell = {"cell_type": kind, "source": source, "metadata": metadata}
        return parse_notebook(json.dumps({"cells": [cell]}).encode())

    restored, edits = restore_given_cells(notebook("markdown", CREATE), [notebook("code", "")])
    assert [cell.source for cell in restored.code] == [CREATE]
    assert "'level-1' is no longer a code cell" in edits[0]
