"""`%handin` in JupyterLab saves the notebook, and links to the file that it graded."""

import json
import zipfile

from labkit.coursefiles.notebook_file import notebook_cell, notebook_text

CHECKS = """
from labkit.checks import check

@check(title="The volume exists", points=2)
def exists(world):
    return bool(world.volumes(name="till"))
"""
CELLS = "window.jupyterapp.shell.currentWidget.content.widgets"


def test_an_unsaved_answer_is_in_the_downloaded_file(notebook, lab):
    path = lab.folder / "till/till.ipynb"
    path.parent.mkdir()
    path.with_name("checks.py").write_text(CHECKS)
    cells = [
        notebook_cell("code", "setup", "%load_ext labkit"),
        notebook_cell("code", "task", "", is_solution=True),
        notebook_cell("code", "handin", "%handin"),
    ]
    path.write_text(notebook_text(cells))
    view = notebook("till/till.ipynb", path)
    view.page.evaluate(f"{CELLS}[1].model.sharedModel.setSource('%docker volume create till')")
    view.run_all()
    view.page.get_by_text("till.zip gets 2 of 2").wait_for()
    view.shoot(".jp-Notebook", "hand-in.png")
    with view.page.expect_download() as download:
        view.page.get_by_role("link", name="Download till.zip").click()
    with zipfile.ZipFile(download.value.path()) as archive:
        assert b"volume create till" in archive.read("till/till.ipynb")
        assert json.loads(archive.read("till/labkit-receipt.json"))["score"] == 2
    view.execute("%docker volume rm till")
