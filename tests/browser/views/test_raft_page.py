"""The Raft view in a real JupyterLab: stories in both directions, a swarm that is broken."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.support.browser.audit import audit, smallest_text
from tests.support.browser.views import show_more


@pytest.mark.slow
def test_a_raft_scenario_can_be_stepped_forward_and_back(notebook: Callable[..., Any]) -> None:
    page = notebook("raft.ipynb", ["%load_ext labkit", "%lab view raft split-vote at=155"])
    page.run_all()
    view = page.page.locator(".lkr")
    servers = view.locator(".lkr-node")
    servers.nth(4).wait_for()
    assert "S1: candidate, term 1, has 2, needs 3" in servers.nth(0).get_attribute("aria-label")
    page.theme("JupyterLab Light")
    page.shoot(".lkr", "raft-split-vote-light.png")
    page.theme("JupyterLab Dark")
    page.shoot(".lkr", "raft-split-vote-dark.png")
    page.theme("JupyterLab Light")

    at = view.locator("input[type=range]")
    view.locator("button", has_text="Next election").click()
    assert "starts an election" in view.locator(".lkv-say").inner_text()
    position = int(at.input_value())
    assert position > 155
    before = [server.get_attribute("aria-label") for server in servers.all()]
    servers.nth(0).press("ArrowLeft")
    assert int(at.input_value()) < position
    servers.nth(0).press("ArrowRight")
    assert int(at.input_value()) == position
    assert [server.get_attribute("aria-label") for server in servers.all()] == before
    # At the first event most servers have no state yet; they must reappear afterwards.
    at.fill("0")
    at.fill(str(position))
    assert servers.locator(".ring").count() == 5
    assert view.locator("[data-act=propose]").is_hidden()
    show_more(view)
    assert "recorded" in view.locator(".why").inner_text()

    # Another story and size, chosen in the picture; played for a moment, then stopped.
    view.locator("select").nth(0).select_option("latency")
    view.locator(".lkv-title", has_text="How long a decision takes").wait_for()
    view.locator("select").nth(1).select_option("9")
    page.page.wait_for_function("() => document.querySelectorAll('.lkr-node').length === 9")
    view.locator("[data-key=play]").click()
    page.page.wait_for_function(
        "() => Number(document.querySelector('.lkr input[type=range]').value) > 20"
    )
    view.locator("[data-key=play]").click()
    at.fill("700")
    assert at.input_value() == "700"
    page.shoot(".lkr", "raft-latency-light.png")

    # Who prefers no movement gets the run in steps: nothing is drawn between two of them.
    page.page.emulate_media(reduced_motion="reduce")
    clock = view.locator(".lks-place")
    view.locator("[data-key=play]").click()
    page.page.wait_for_function(
        "() => Number(document.querySelector('.lkr input[type=range]').value) > 700"
    )
    assert clock.evaluate(
        """async node => {
            const seen = new Set(), end = performance.now() + 2000;
            while (performance.now() < end) {
                seen.add(node.textContent);
                await new Promise(requestAnimationFrame);
            }
            return seen.size;
        }"""
    ) in range(2, 5)
    view.locator("[data-key=play]", has_text="Pause").click()
    assert page.errors() == []
    assert page.problems == []


def test_the_docked_raft_tour_allows_interventions_and_a_restart(
    notebook: Callable[..., Any],
) -> None:
    page = notebook("tour.ipynb", ["%load_ext labkit", "%lab view raft tour at=5 --dock"])
    page.run_all()
    view = page.page.locator(".lk-dock .lkr")
    title = view.locator(".lkv-title")
    title.get_by_text("Heartbeats").wait_for()
    assert page.page.locator(".jp-Notebook .lkr").is_hidden()
    notebook_box = page.page.locator(".jp-NotebookPanel").bounding_box()
    assert view.bounding_box()["x"] > notebook_box["x"] + notebook_box["width"]

    show_more(view)
    view.get_by_role("button", name="Stop S2").press("Enter")
    title.get_by_text("The leader S2 crashes").wait_for()
    view.get_by_label("Picture").press("ArrowRight")
    assert "starts an election" in title.inner_text()
    view.locator("svg[aria-busy=false]").wait_for()
    assert view.locator(".lkrt-messages > g", has_text="RequestVote").count() == 2
    view.get_by_role("button", name="Explore every event").click()
    assert view.locator(".lkr-node[aria-label^='S2: down']").is_visible()
    assert audit(view) == []
    view.get_by_role("button", name="Back to the tour").click()
    view.get_by_role("button", name="Restart tour").click()
    title.get_by_text("Three followers").wait_for()

    page.page.locator(".lm-TabBar-tab", has_text="Raft view").locator(
        ".lm-TabBar-tabCloseIcon"
    ).click()
    page.page.locator(".jp-Notebook .lkrt").wait_for()
    assert page.page.locator(".lk-dock").count() == 0
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_the_live_view_is_readable_on_half_a_laptop_screen(notebook: Callable[..., Any]) -> None:
    start = "%load_ext labkit\n%swarm up --managers 3 --clock fast --hollow"
    page = notebook("docked.ipynb", [start, "%lab view raft --dock"])
    page.page.set_viewport_size({"width": 1366, "height": 768})
    try:
        page.run_all()
        dock = page.page.locator(".lk-dock")
        dock.locator(".lkr-node").nth(2).wait_for()
        labels = dock.locator(".lkr-node").evaluate_all(
            "all => all.map(n => [n.ariaLabel.split(':')[0], n.querySelector('text').textContent])"
        )
        assert labels == [[f"manager-{number}"] * 2 for number in (1, 2, 3)]
        for theme in ("Light", "Dark"):
            page.theme(f"JupyterLab {theme}")
            page.shoot("#main", f"raft-docked-{theme.lower()}.png")
        assert smallest_text(dock) >= (12,)
        assert dock.evaluate(
            "d => [d.scrollWidth - d.clientWidth, d.scrollHeight - d.clientHeight]"
        ) == [0, 0]
        # It may open on an election. A real key would make the dock the current tab.
        dock.get_by_label("Picture").dispatch_event("keydown", {"key": "End"})
        # An idle swarm is not redrawn, and a failure ends the rest.
        dock.get_by_text("to watch the messages again").wait_for()
        picture = dock.locator("svg").first.inner_html()
        page.page.wait_for_timeout(1000)
        assert dock.locator("svg").first.inner_html() == picture
        page.execute("%lab chaos kill manager-3")
        dock.locator(".lkr-node[aria-label^='manager-3: down']").wait_for()
    finally:
        page.execute("%swarm down")
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_a_live_swarm_is_broken_with_a_click(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "swarm.ipynb",
        [
            "%load_ext labkit",
            "%swarm up --managers 5 --clock fast --hollow",
            "%lab view raft",
        ],
    )
    page.run_all()
    view = page.page.locator(".lkr")
    view.get_by_role("button", name="More").click()
    view.get_by_label("Picture").press("End")
    leader = view.locator(".lkr-node[aria-label*=': leader']")
    leader.wait_for(timeout=60_000)
    name = leader.get_attribute("aria-label").partition(":")[0]
    view.locator("input[type=text]").fill("milk")
    view.locator("[data-act=propose]").click()
    view.locator(".lkr-done", has_text="Committed: 'milk'").wait_for(timeout=60_000)

    view.locator(f"[data-control='power {name}']").click()
    old = view.locator(f".lkr-node[aria-label^='{name}: down']")
    old.wait_for(timeout=60_000)
    leader.wait_for(timeout=60_000)
    assert not leader.get_attribute("aria-label").startswith(name)
    page.shoot(".lkr", "raft-live-light.png")
    page.theme("JupyterLab Dark")
    page.shoot(".lkr", "raft-live-dark.png")
    old.focus()
    old.press("r")
    view.locator(f".lkr-node[aria-label^='{name}: follower']").wait_for(timeout=60_000)
    page.execute("%swarm down")
    assert page.errors() == []
    assert page.problems == []
