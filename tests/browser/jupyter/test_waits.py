"""A learner sees what a cell waits for, and the next part's images arrive while they read."""

import re

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.records.labs.labs import all_labs
from tests.browser.conftest import running_lab
from tests.support.browser.panel import NOTEBOOK, Learner

CHAPTER = "notebooks/00-why-containers.ipynb"
STARTING = """%docker run -d --name slow busybox sh -c 'echo "<b>unpacking</b>"; sleep 600'
from labkit.lessons.outline.lesson import Wait
from labkit.lessons.tutor.waits import run_wait
wait = Wait("the shop to start", "docker exec slow ls /", until="ready", container="slow")
run_wait(get_ipython(), wait)"""


@pytest.fixture
def lab(monkeypatch):
    monkeypatch.delenv("LABKIT_PREFETCH")
    with running_lab(has_course=True) as lab:
        lab.labkit("course route workshop")
        yield lab


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_the_first_cell_and_a_starting_application_are_in_sight(lab, browser):
    from playwright.sync_api import expect

    with Learner(browser, lab, CHAPTER) as student:
        page, line = student.page, student.page.locator(".lk-wait:visible")
        student.wait_for_notebook(CHAPTER)
        student.see("parts done")
        assert student.panel.get_by_role("button", name="New drill").is_hidden()
        student.select("labkit.learn")
        page.keyboard.press("Shift+Enter")
        page.evaluate(f"{NOTEBOOK}.scrollToItem(30, 'start')")
        line.get_by_text("Fetching the image python:slim").wait_for()
        expect(line).to_be_in_viewport(ratio=1)
        expect(line).to_contain_text(re.compile(r"\d s$"))
        student.picture("wait-first-cell")
        line.wait_for(state="detached")
        student.select("labkit.learn")
        student.see("Fetched the image python:slim")
        assert page.get_by_text("Digest: sha256:").first.is_hidden()
        student.picture("wait-fetched")

        def has_prefetch_lab():
            return "prefetch" in [other.owner for other in all_labs(LabPaths(lab.home, lab.run))]

        assert wait_until(has_prefetch_lab, 120)
        assert wait_until(lambda: not has_prefetch_lab(), 120)
        student.run("%%writefile app.py", "%docker images --format 'has {{.Repository}}'")
        student.see("has python")
        assert page.get_by_text("has busybox").count() == 0

        student.select("has {{")
        page.evaluate(f"code => {NOTEBOOK}.activeCell.model.sharedModel.setSource(code)", STARTING)
        page.keyboard.press("Shift+Enter")
        line.get_by_text("Waiting for the shop to start: <b>unpacking</b>").wait_for()
        student.picture("wait-application")
        page.evaluate("jupyterapp.commands.execute('notebook:interrupt-kernel')")
        line.wait_for(state="detached")

        (following,) = lab.folder.glob("notebooks/01-*.ipynb")
        student.open_file(f"notebooks/{following.name}")
        student.wait_for_notebook(f"notebooks/{following.name}")
        student.run("labkit.learn")
        student.see("The lab is ready for chapter 01")
        assert page.get_by_text("Fetched the image busybox").count() == 0
