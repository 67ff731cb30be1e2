"""An empty view's example, the last election, and the pictures that a saved notebook keeps."""

import base64
import io

import nbformat
import pytest
from PIL import Image

pytestmark = pytest.mark.slow


def test_an_example_runs_at_a_click_and_is_saved_as_last_shown(notebook):
    page = notebook("blank.ipynb", ["%load_ext labkit", "%lab view overlay"])
    try:
        page.run_all()
        page.shoot(".jp-Notebook", "example-offer.png")
        page.page.get_by_role("button", name="Run this example").click()
        view = page.page.locator(".lkpk")
        page.page.get_by_text("The example ran these commands").wait_for()
        view.get_by_text("Encapsulation: the VTEP").first.wait_for()
        view.get_by_role("button", name="Next").press("Home")
        for _ in range(2):
            view.get_by_role("button", name="Next").click()
        page.page.evaluate("jupyterapp.shell.currentWidget.context.save()")
    finally:
        page.execute("%swarm down")
    data = nbformat.read(page.lab.folder / "blank.ipynb", 4).cells[1].outputs[-1].data
    for form in ("text/plain", "image/svg+xml"):
        assert "DNAT replaces the published" in data[form]
    box = view.bounding_box()
    size = pytest.approx((box["width"], box["height"]), abs=2)
    assert Image.open(io.BytesIO(base64.b64decode(data["image/png"]))).convert("RGB").size == size
    assert len(str(data)) < 100_000

    view.get_by_role("button", name="Next").click()
    page.page.evaluate("jupyterapp.shell.currentWidget.sessionContext.restartKernel()")
    picture = page.page.locator(".jp-RenderedSVG img")
    assert "4%20of%20" in picture.get_attribute("src")
    page.shoot(".jp-Notebook", "example-saved.png")
    assert tuple(picture.evaluate("image => [image.width, image.height]")) == size
    assert page.errors() == []


def test_raft_opens_on_the_last_election_until_the_next_fault(notebook):
    start = """%load_ext labkit
%swarm up --managers 5 --clock fast --hollow
%lab chaos kill leader
%lab until ' leader ' -- labkit raft
%lab clock docker"""
    page = notebook("election.ipynb", [start, "%lab view raft"])
    try:
        page.run_all()
        view = page.page.locator(".lkr")
        sentence = view.locator(".lkv-say")
        sentence.scroll_into_view_if_needed()
        view.get_by_text("2 of 6").wait_for()  # it plays by itself
        buttons = view.locator("button:visible").all_inner_texts()
        replay = ["◀ Back", "Pause", "Next ▶", "Go to now"]
        assert buttons == ["More", *replay]
        view.get_by_label("moment", exact=True).fill("5")
        assert "With 3 of 5 votes" in sentence.inner_text()
        view.get_by_role("button", name="More").click()
        view.get_by_text("with 3 of 5 votes.").wait_for()
        view.locator("[data-entry]").first.hover()
        view.locator(".lkr-entry", has_text="Entry 1 of term").wait_for()
        view.get_by_role("button", name="Play", exact=True).click()
        view.locator(".lkr-node[aria-label*=candidate]").first.wait_for()
        view.get_by_role("button", name="Play", exact=True).wait_for()
        page.execute("%lab chaos kill leader")
        view.get_by_text("now", exact=True).wait_for()
        view.locator(".lkr-node[aria-label*=': down']").nth(1).wait_for()
    finally:
        page.execute("%swarm down")
    assert page.errors() == []
    assert page.problems == []
