"""The site's recorded views can be stepped through without a kernel."""

from __future__ import annotations

import importlib.util
import os
from pathlib import Path
from typing import Any

import nbformat
import pytest

SITE = Path(__file__).parents[2] / "docs/site"
SETUP = """%load_ext labkit
%docker run -d --name site-web busybox sh -c 'echo hi > /index.html; exec httpd -f'
%lab capture site-web -- docker exec site-web ping -c 1 172.17.0.1"""
VIEWS = ["raft tour", "layers site-web", "packets"]


@pytest.mark.slow
def test_recorded_views_are_stepped_through(lab: Any, browser: Any, tmp_path: Path) -> None:
    pytest.importorskip("mkdocs", reason="the site extra is not installed")
    spec = importlib.util.spec_from_file_location("site_build", SITE / "build.py")
    build = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(build)
    sources = [SETUP, *(f"%lab view {view}" for view in VIEWS), "%docker rm -f site-web"]
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(s) for s in sources])
    environment = {**os.environ, "LABKIT_HOME": str(lab.home), "LABKIT_RUN": str(lab.run)}
    build.execute(notebook, environment, tmp_path / "views/01")
    outputs = "".join(html for cell in notebook.cells for html in build.outputs_of(cell))
    (tmp_path / "01.html").write_text(
        f"<style>iframe{{width:900px;height:100px}}</style>{outputs}"
        f"<script>{(SITE / 'views.js').read_text()}</script>"
    )
    page = browser.new_page()
    page.set_default_timeout(90_000)
    errors = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.goto((tmp_path / "01.html").as_uri())
    for view in VIEWS:
        element = page.get_by_title(f"The {view} view")
        element.scroll_into_view_if_needed()
        frame = element.content_frame
        caption = frame.locator("[role=group]:has(>[data-key=next]):visible [aria-live]").first
        before = caption.text_content()
        frame.locator("[data-key=next]:visible").first.click()
        assert caption.text_content() != before, view
        assert element.bounding_box()["height"] > 300, view
        assert frame.locator(".lk-needs-kernel:visible").count() == 0
    tour = page.get_by_title("The raft tour view").content_frame
    tour.locator("[data-action='stop:1'] circle").first.dispatch_event("click")
    assert "needs a running notebook" in tour.locator("#note").text_content()
    page.close()
    assert errors == []
