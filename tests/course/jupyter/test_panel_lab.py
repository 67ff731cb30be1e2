"""The course panel's buttons act on the lab that it lists, wherever the lesson's kernel is."""

from contextlib import closing

import pytest

from labkit.jupyter.server.workloads import lesson_workloads
from labkit.records.course.course_panel import DRILL_NOTEBOOK, LISTED_LAB, PANEL_CELL
from tests.course.conftest import temporary_lab
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.release]
RUN = "%docker run --name later busybox expr 400 + 20"


class Panel:
    """A kernel of the drills' notebook, with what the page sends to it."""

    def __init__(self, own, kernel, folder):
        self.own, self.kernel, self.folder = own, kernel, folder

    def add(self, source):
        return self.kernel.run(source, "added").text

    def listing(self, notebook=DRILL_NOTEBOOK):
        return lesson_workloads(self.own, self.folder, self.folder / notebook)

    def press(self, listing, command, *, is_for_row=False):
        metadata = {LISTED_LAB: {**listing["paths"], "is_for_row": is_for_row}}
        return self.kernel.run(command, PANEL_CELL, metadata=metadata).text

    def log(self):
        listing = self.listing()
        row = listing["groups"][0]["rows"][0]
        return self.press(listing, f"%{row['commands']['log']}", is_for_row=True)


@pytest.fixture
def panel(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_LABS", "on")
    with temporary_lab() as own, closing(Kernel(tmp_path)) as kernel:
        panel = Panel(own, kernel, tmp_path)
        panel.add(f"%load_ext labkit\n%lab env practice\n{RUN}")
        yield panel


def test_a_row_reaches_its_lab_and_leaves_the_notebook_where_it_is(panel, used_home):
    panel.add("%lab env own")  # as the end of a drill does
    assert "420" in panel.log()
    assert "your own lab" in panel.add("%lab env")
    panel.add(f"%lab env practice\n%env DOCKER_HOST=tcp://{used_home.address}")
    assert "420" in panel.log()
    assert used_home.address in panel.add("%env DOCKER_HOST")


def test_a_rows_commands_name_the_lab_host_while_another_context_is_in_use(panel):
    panel.add("%lab nodes add other\n%docker context use other")
    commands = panel.listing()["groups"][0]["rows"][0]["commands"]
    assert commands["log"].startswith("docker --context default logs")
    assert "420" in panel.log()


def test_a_lessons_button_brings_the_notebook_to_the_listed_lab(panel):
    assert "your own lab" in panel.press(panel.listing("start.md"), "%lab env")
    assert "the lab practice" in panel.press(panel.listing(), "%lab env")
    assert "later" in panel.add("%docker ps -a")
