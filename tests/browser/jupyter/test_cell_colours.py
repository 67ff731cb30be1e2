"""Cells in the colours of what they hold, and the course's first page."""

import pytest


@pytest.mark.slow
def test_a_file_or_a_command_in_a_cell_is_not_coloured_as_python(notebook):
    cells = {
        "%%writefile web/Dockerfile\nFROM busybox": "text/x-dockerfile",
        "%%writefile compose.yaml\nservices:": "text/x-yaml",
        "%%kubectl apply -f -\nkind: Pod": "text/x-yaml",
        "%docker run -d --name web nginx\n%kubectl get pods": "text/x-sh",
        "%docker run -d \\\n    --name web nginx": "text/x-sh",
        "%%ask\nWho?\n- you\n- I": "text/x-ipythongfm",
        "%docker ps\nprint(1)": "text/x-ipython",
        "print(1)": "text/x-ipython",
    }
    page = notebook("colours.ipynb", list(cells))
    types = "() => window.jupyterapp.shell.currentWidget.content.widgets.map(c => c.model.mimeType)"
    page.page.wait_for_function(f"() => ({types})()[7] === 'text/x-ipython'")
    assert page.page.evaluate(types) == list(cells.values())
    # Typing changes what a cell is, both ways.
    change = (
        "source => window.jupyterapp.shell.currentWidget.content.widgets[7]"
        ".model.sharedModel.setSource(source)"
    )
    page.page.evaluate(change, "%docker ps -a")
    assert page.page.evaluate(types)[7] == "text/x-sh"
    page.page.evaluate(change, "import os")
    assert page.page.evaluate(types)[7] == "text/x-ipython"
    page.shoot(".jp-Notebook", "cell-colours.png")
    assert page.problems == []


@pytest.mark.slow
def test_the_dashes_of_a_question_can_be_read_in_the_dark(notebook):
    page = notebook("dashes.ipynb", ["%%ask\nWho?\n- you\n- I"])
    page.theme("JupyterLab Dark")
    page.page.wait_for_function("() => document.body.dataset.jpThemeLight === 'false'")
    colour = (
        "() => [...document.querySelectorAll('.jp-Notebook .cm-line span')]"
        ".filter(mark => mark.textContent === '-').map(mark => getComputedStyle(mark).color)"
    )
    page.page.wait_for_function(f"() => ({colour})().length === 2")
    assert set(page.page.evaluate(colour)) == {"rgb(199, 146, 255)"}
