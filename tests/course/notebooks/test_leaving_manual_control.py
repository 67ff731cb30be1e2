"""However a learner leaves the part in which the controllers are off, they come back."""

import json
import os
import signal
from contextlib import closing

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from tests.course.instructor.authoring.test_own_lab import Tab

pytestmark = [pytest.mark.namespaces, pytest.mark.slow]

CELLS = {
    "p1": 'import labkit; labkit.part("99.1")',
    "cluster": "%lab kube start",
    "off": "%lab control off",
    "p2": 'import labkit; labkit.part("99.2")',
    "look": "%kubectl get nodes",
}
LEASE = "-n kube-system lease/labkit-manual-control"


@pytest.fixture
def tab(lab, tmp_path):
    course = tmp_path / "copy/.course"
    (course / "notebooks").mkdir(parents=True)
    (course / "course.toml").write_text('id = "cs"\ntitle = "T"\n[[weeks]]\nchapters = ["99-test"]')
    cells = [{"cell_type": "markdown", "id": "title", "source": "# 99 · Test", "metadata": {}}]
    for name, source in CELLS.items():
        metadata = {"tags": ["keep"] if name == "cluster" else []}
        cells.append({"cell_type": "code", "id": name, "source": source, "metadata": metadata})
    (course / "notebooks/99-test.ipynb").write_text(json.dumps({"cells": cells}))
    with closing(Tab(copy_course(tmp_path / "copy").folder / "notebooks/99-test.ipynb")) as tab:
        tab.run("p1", "cluster")
        yield tab


def kill_kernel(tab):
    os.kill(int(tab.add("import os; print(os.getpid())").split()[-1]), signal.SIGKILL)
    tab.restart()
    tab.run("p1")


WAYS_OUT = {
    "switching them on": lambda tab: tab.add("%lab control on"),
    "kill -9": kill_kernel,
    "a stopped lab": lambda tab: (tab.add("%lab down"), tab.add("%lab kube start")),
    "Start again": lambda tab: (tab.add("%lab again"), tab.run("cluster")),
    "a cell of another part": lambda tab: tab.run("look"),
    "absence": lambda tab: tab.add(
        "import labkit.jupyter.magics.manual_control as m; m.ABSENCE_S = 0"
    ),
}


def test_every_way_out_gives_the_controllers_back(tab):
    for way, leave in WAYS_OUT.items():
        tab.run("off", "off")
        assert "no Pod waits" in tab.add("%lab control bind kube-1"), way
        leave(tab)
        tab.add(f"%kubectl wait --for=delete {LEASE} --timeout=30s")
        assert "are on, and do their work themselves" in tab.add("%lab control bind kube-1"), way
