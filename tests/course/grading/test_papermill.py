"""papermill's command line with a real lab: the four views in a blank notebook, and a grade."""

import json
import re
import shutil
import subprocess
import sys

import pytest

from labkit.records.course.notebook_file import notebook_text
from tests.course.conftest import ROOT, remove_everything

pytestmark = [pytest.mark.quick, pytest.mark.namespaces, pytest.mark.busybox]

CELLS = {
    "load": "%load_ext labkit",
    "container": "%docker run -d --init --name box busybox sleep 600\n%docker exec box touch /note",
    "pid-namespace": "%docker exec box readlink /proc/1/ns/pid",
    "namespaces": "%lab view namespaces",
    "layers": "%lab view layers box",
    "swarm": "%swarm up --managers 1 --workers 1",
    "service": "%env DOCKER_CONTEXT=manager-1\n"
    "%docker network create -d overlay --attachable shop\n"
    "%docker service create -q --init --name web --network shop --update-monitor 1s "
    "--constraint node.role==worker busybox httpd -f -h /etc\n"
    "%docker run -d --init --name client --network shop busybox sleep 600\n"
    "%docker exec client sh -c 'until wget -T 2 -qO- web/hostname; do sleep 0.2; done'",
    "capture": "%lab capture --overlay manager-1/client -- "
    "docker exec client wget -qO- http://web/hostname",
    "overlay": "%lab view overlay",
    "raft": "%lab view raft",
}


def papermill(notebook, *options):
    """Return the executed notebook."""
    result = subprocess.run(
        [sys.executable, "-m", "papermill", *options, notebook.name, "../out.ipynb"],
        cwd=notebook.parent,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    return json.loads((notebook.parents[1] / "out.ipynb").read_text())


def shown(cell, mime_type="text/plain"):
    pieces = []
    for output in cell["outputs"]:
        pieces += output.get("data", {}).get(mime_type) or output.get("text", [])
    return "".join(pieces)


@pytest.mark.clean_home
def test_the_four_views_draw_what_a_blank_notebook_started(private_lab, tmp_path):
    blank = {"cell_type": "code", "metadata": {}, "outputs": [], "execution_count": None}
    notebook = tmp_path / "work/blank.ipynb"
    notebook.parent.mkdir()
    notebook.write_text(
        notebook_text([{**blank, "id": name, "source": source} for name, source in CELLS.items()])
    )
    try:
        cells = {cell["id"]: cell for cell in papermill(notebook)["cells"]}
    finally:
        remove_everything(private_lab)
    inode = re.search(r"\d+", shown(cells["pid-namespace"]))[0]
    expected = {
        "namespaces": (rf"container box .* pid {inode}", "box"),
        "layers": (r"written by the container\s+1 added\s+\+ /note", "note"),
        "overlay": (r"GET /hostname HTTP/1.1\nThe packet arrived", "worker-1"),
        "raft": (r"manager-1 +leader", "manager-1"),
    }
    for view, (text, label) in expected.items():
        assert re.search(text, shown(cells[view]))
        assert label in shown(cells[view], "image/svg+xml")


def test_the_engine_grades_a_solution(private_lab, tmp_path):
    notebook = tmp_path / "02-running-containers/02-running-containers.ipynb"
    notebook.parent.mkdir()
    shutil.copy(ROOT / "exercises/02-running-containers/solution.ipynb", notebook)
    grade = papermill(notebook, "--engine", "labkit")["metadata"]["labkit"]["grade"]
    assert (grade["score"], grade["max"]) == (12, 12), grade
