"""Coming back to the course: a saved notebook, a new kernel and Run All."""

import json

import pytest

from labkit.lessons.outline.lesson import learners_form
from labkit.records.course.files import chapter_document

WIDGET = "application/vnd.jupyter.widget-view+json"


def open_cells(notebook, tmp_path, name, cells):
    path = tmp_path / name
    path.write_text(json.dumps({**chapter_document("01"), "cells": cells}))
    return notebook(name, path)


def code_cell(source, outputs=()):
    fields = {"cell_type": "code", "execution_count": None, "metadata": {}}
    return {**fields, "source": source, "outputs": list(outputs)}


def test_a_reopened_notebook_shows_its_saved_question_and_says_to_start_the_part(
    notebook, tmp_path
):
    data = {
        WIDGET: {"model_id": "0" * 32, "version_major": 2},
        "text/html": "<p>Saved question</p>",
    }
    saved = {"output_type": "display_data", "data": data, "metadata": {}}
    picture = {WIDGET: data[WIDGET], "image/svg+xml": "<svg/>", "text/plain": "Saved view"}
    cells = [
        code_cell('labkit.learn("01.2")'),
        code_cell("%%ask", [saved]),
        code_cell("%docker ps"),
        code_cell("%lab view disk", [{**saved, "data": picture}]),
    ]
    page = open_cells(notebook, tmp_path, "reopened.ipynb", cells)
    page.page.get_by_text("Saved question").wait_for()
    page.page.get_by_text("This view is old").wait_for()
    assert page.page.get_by_text("model not found").count() == 0
    page.page.evaluate("window.jupyterapp.shell.currentWidget.content.activeCellIndex = 2")
    page.page.evaluate("window.jupyterapp.commands.execute('notebook:run-cell')")
    page.page.get_by_text("has not started the part yet").wait_for()
    page.shoot(".jp-Notebook", "reopened.png")


@pytest.mark.slow
def test_run_all_stops_at_the_first_gap(notebook, tmp_path):
    cells = learners_form(chapter_document("01"))["cells"]
    page = open_cells(notebook, tmp_path, "run-all.ipynb", cells)
    page.page.evaluate("void window.jupyterapp.commands.execute('notebook:run-all-cells')")
    outputs = page.page.locator(".jp-Notebook .jp-OutputArea")  # the announcer repeats a verdict
    outputs.get_by_text("with your answer").wait_for(timeout=60_000)
    page.execute("%lab leave 01")
    assert outputs.get_by_text("This cell was not run").count() == 1
    assert page.page.get_by_text("NameError").count() == 0
    page.shoot(".jp-Notebook", "run-all.png")


def test_a_view_whose_model_arrives_at_the_last_moment_is_shown(notebook, tmp_path):
    cells = [code_cell("import ipywidgets\nipywidgets.Label('Here I am')")]
    page = open_cells(notebook, tmp_path, "late.ipynb", cells)
    page.page.evaluate("window.jupyterapp.commands.execute('notebook:run-cell')")
    labels = page.page.locator(".jp-OutputArea .widget-label")
    labels.wait_for()
    page.page.evaluate(
        """async () => {
          const { outputArea } = jupyterapp.shell.currentWidget.content.widgets[0];
          const manager = await outputArea.widgets[0].widgets[1]._manager.promise;
          manager.get_model = () => {
            delete manager.get_model;
            return Promise.reject(new Error("widget model not found"));
          };
          outputArea.model.add(outputArea.model.toJSON()[0]);
        }"""
    )
    labels.nth(1).wait_for()
