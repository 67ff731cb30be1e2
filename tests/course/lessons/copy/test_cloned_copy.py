"""In an editor without a Jupyter server, a cloned course draws its seed before any work counts."""

import shutil
from pathlib import Path

import pytest
from jupyter_client.manager import start_new_kernel

from labkit.cli import main
from labkit.lessons.copy.copy_seed import stored_seed
from labkit.records.course.notebook_file import read_notebook

pytestmark = [pytest.mark.release, pytest.mark.namespaces, pytest.mark.usefixtures("lab")]
NAME = "02-running-containers"


def test_the_setup_waits_until_the_editor_has_the_drawn_seed(tmp_path, monkeypatch):
    assert main(["course", "new", str(tmp_path / "cs"), "--start", "2020-01-06"]) == 0
    monkeypatch.chdir(tmp_path / "cs")
    assert main(["course", "publish", "../out", "--until", "2020-01-06"]) == 0
    copy = Path(shutil.copytree("../out", tmp_path / "laptop" / "clone"))
    notebook = copy / "exercises" / NAME / f"{NAME}.ipynb"
    monkeypatch.setenv("JPY_SESSION_NAME", notebook.name)
    manager, client = start_new_kernel(cwd=notebook.parent)

    def open_and_run():
        cells = read_notebook(notebook).code[:2]
        return [client.execute_interactive(cell.source)["content"] for cell in cells][-1]

    try:
        assert "now has your own seed" in open_and_run()["evalue"]
        assert open_and_run()["status"] == "ok"
        reply = client.execute_interactive(f"assert seed == {stored_seed(copy)}")
        assert reply["content"]["status"] == "ok"
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)
