"""`%check --add` in JupyterLab appends a command that was typed in a terminal."""

import pytest

CHECKS = """
from labkit.lessons.checks.checks import check

@check(title="The volume exists")
def exists(world):
    return bool(world.volumes(name="shop"))
"""
CELLS = "window.jupyterapp.shell.currentWidget.content.widgets"


def run_cell(page, index):
    page.evaluate(f"window.jupyterapp.shell.currentWidget.content.activeCellIndex = {index}")
    page.evaluate("window.jupyterapp.commands.execute('notebook:run-cell')")


@pytest.mark.slow
def test_the_missing_code_appears_in_a_new_cell(notebook, lab):
    folder = lab.folder / "shop"
    folder.mkdir()
    (folder / "checks.py").write_text(CHECKS)
    sources = ["%load_ext labkit", "%docker volume ls", "%check --add"]
    view = notebook("shop/shop.ipynb", sources)
    page = view.page
    run_cell(page, 0)
    run_cell(page, 1)
    page.wait_for_function(f"{CELLS}[1].model.executionCount > 0")
    lab.labkit("docker volume create shop")
    run_cell(page, 2)
    page.wait_for_function(f"{CELLS}.length === 4")
    source = page.evaluate(f"{CELLS}[3].model.sharedModel.getSource()")
    assert source.endswith("\n%docker volume create shop")
    view.shoot(".jp-Notebook", "check-add.png")
    page.evaluate("window.jupyterapp.commands.execute('docmanager:save')")
    run_cell(page, 2)
    page.get_by_text("There are no missing commands to add").wait_for()
    view.execute("%docker volume rm shop")
