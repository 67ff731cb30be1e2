"""Run with pytest, this makes docs/img and docs/samples in JupyterLab, from a running lab.

pytest collects this file only when it is named, so a test run never changes the images.
"""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from labkit.base.polling import wait_until
from tests.browser.conftest import ROOT, running_lab
from tests.browser.instructor.invented_class import LAPTOP, write_class
from tests.browser.jupyter.test_workspace import CHAPTER, type_in_editor
from tests.lab.conftest import private_lab
from tests.lab.practice.project.own_projects import write_weak_repository
from tests.support.browser.panel import Learner
from tests.support.browser.recording import record
from tests.support.browser.sample_parts import SamplePage
from tests.support.browser.workbench import Workbench, save_picture
from tests.unit.instructor.gradebook.review.instructor import opened
from tests.unit.practice.raft.answers import MISTAKES

SAMPLES = {"docker": ("04", 2), "kubernetes": ("16", 2)}
README_CELL = re.search(r"```ipython\n(.*?)\n```", (ROOT / "README.md").read_text(), re.DOTALL)[1]
LAYERS = """%docker run -d --name edited busybox sleep 1d
%docker exec edited sh -c 'echo hi >> /etc/passwd; rm /bin/vi; echo hi > /notes.txt'"""
OVERLAY = "%swarm service create -q --name shop -p 80 busybox httpd -f"
DOUBLE_VOTE = MISTAKES["votes twice"]._replace(stage=3)
RAFT_BUG = f"%%writefile myraft.py\n{DOUBLE_VOTE.source}"
WRONG_PORT = """\
name: counter
services:
  web:
    build: shop
    ports:
      - "${WEB_PORT}:80"
  redis:
    image: redis:8
"""
# Each image's setup code, its cell, and how often to press the view's Next button.
IMAGES = {
    "namespaces": (f"!{sys.executable} -m labkit.cli docker pull busybox", README_CELL, 0),
    "layers": (f"%load_ext labkit\n{LAYERS}", "%lab view layers edited", 0),
    "raft": ("%load_ext labkit", "%lab view raft tour at=7", 0),
    "raft-bug": (RAFT_BUG, "%load_ext labkit\n%lab view raft myraft.py stage=3", 0),
    "overlay": (f"%load_ext labkit\n{OVERLAY}", "%lab view overlay", 0),
}


@pytest.mark.parametrize("name", IMAGES)
def test_take_screenshot(name: str, notebook: Callable[..., Any]) -> None:
    setup, cell, steps = IMAGES[name]
    page = notebook(f"{name}.ipynb", [cell])
    page.page.set_viewport_size({"width": 1140, "height": 1100})
    page.page.add_style_tag(content=".jp-cell-toolbar, .jp-Collapser {visibility: hidden}")
    page.execute(setup)
    page.run_all()
    view = page.page.locator(".jp-OutputArea section").first
    view.locator("svg").first.wait_for()
    for _ in range(steps):
        view.locator("[data-key=next]:visible").first.click()
    if name == "namespaces":
        view.locator("[role=button]", has_text="httpd").first.click()
    page.page.mouse.move(0, 0)
    page.page.wait_for_timeout(2000)  # for the transitions
    screenshot = page.shoot(".jp-OutputArea section", f"{name}.png")
    assert page.errors() == []
    save_picture(screenshot, ROOT / f"docs/img/{name}.png")


@pytest.fixture
def workbench(browser: Any) -> Iterator[Workbench]:
    with running_lab(has_course=True) as lab, browser.new_page() as page:
        yield Workbench(page, lab)


def test_make_the_recording(workbench: Workbench) -> None:
    record(workbench, ROOT / "docs/img/workbench.gif")


def test_take_screenshot_of_the_workspace(browser: Any) -> None:
    with running_lab(has_course=True) as lab, Learner(browser, lab, CHAPTER) as student:
        student.wait_for_notebook(CHAPTER)
        student.page.add_style_tag(content=".jp-cell-toolbar {visibility: hidden}")
        student.run('learn."09.2')
        task = student.select("# Task 09.2a")
        student.click("Terminal")
        student.type_in_terminal("clear")
        student.click("Editor")
        type_in_editor(student, WRONG_PORT)
        student.click("Check")
        student.see_result("Port 8080 of web is published")
        student.type_in_terminal(f"docker compose up -d; touch {lab.folder}/started")
        assert wait_until((lab.folder / "started").exists, 120, every_s=0.2)
        student.type_in_terminal("clear")
        student.type_in_terminal("curl -sS localhost:$port/visits")
        task.evaluate("cell => cell.node.scrollIntoView({block: 'end'})")
        Workbench(student.page, lab).settle()
        save_picture(student.picture("workspace"), ROOT / "docs/img/workspace.png")


@pytest.mark.parametrize("name", SAMPLES)
def test_write_sample(name: str, workbench: Workbench) -> None:
    SamplePage(workbench, ROOT / f"docs/samples/{name}.md").write(*SAMPLES[name])


@pytest.mark.timeout(1200)
def test_take_screenshot_of_a_report(browser: Any, tmp_path: Path) -> None:
    write_weak_repository(tmp_path / "notes")
    report = tmp_path / "report.html"
    command = [sys.executable, "-m", "labkit.cli", "project", "check", "--report", str(report)]
    with private_lab() as lab:
        subprocess.run(command, cwd=tmp_path / "notes", env=lab.env, check=False)
    with browser.new_page(viewport={"width": 1100, "height": 900}) as page:
        page.goto(report.as_uri())
        page.get_by_text("Not ready: it loses data").wait_for()
        page.screenshot(path=tmp_path / "report.png")
    save_picture(tmp_path / "report.png", ROOT / "docs/img/report.png")


def test_take_screenshot_of_a_case(browser: Any, tmp_path: Path) -> None:
    write_class(tmp_path / "grades")
    with opened(tmp_path / "grades") as instructor, browser.new_page(viewport=LAPTOP) as page:
        page.goto(instructor.server.url)
        page.get_by_role("link", name="Decide the cases").click()
        page.get_by_role("navigation", name="Cases").get_by_text("Bo Reed").click()
        page.get_by_role("heading", name="Bo Reed").wait_for()
        page.screenshot(path=tmp_path / "review.png")
    save_picture(tmp_path / "review.png", ROOT / "docs/img/review.png")
