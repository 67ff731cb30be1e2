"""Views and panels in a real JupyterLab: they draw, they live, their buttons work."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import pytest
from playwright.sync_api import expect

from tests.support.browser.audit import audit
from tests.support.browser.views import show_details, show_more

QUOTES = """%docker run -d --name quotes busybox \\
    sh -c 'i=0; while :; do i=$((i+1)); echo quote $i; sleep 0.3; done'"""
CONFINED = (
    "--memory 64m --pids-limit 20 --cap-drop ALL --cap-add CHOWN --security-opt no-new-privileges"
)
LIFECYCLE = "section[aria-label='Lifecycle view']"
EVENTS = "section[aria-label='Events view']"
TILE = ".lkn-card[aria-label='container web'] [data-key$='/{kind}']"
# What anywidget grants a model to load its module; a busy page exceeds it.
EXPIRE_LOAD_TIMEOUT = """() => {
    const after = AbortSignal.timeout.bind(AbortSignal);
    const atOnce = { addEventListener: (_, listener) => listener() };
    AbortSignal.timeout = ms => (ms === 2000 ? atOnce : after(ms));
}"""


@pytest.mark.slow
def test_the_namespaces_view_draws_a_running_container_and_follows_it(
    notebook: Callable[..., Any],
) -> None:
    page = notebook(
        "views.ipynb",
        [
            "%load_ext labkit\n%lab chapter 01",
            "%docker run -d --name web busybox sleep 1d",
            "%lab view namespaces",
        ],
    )
    page.run_all()
    view = page.page.locator(".lkn")
    view.locator(".lkn-map", has_text="Container web").wait_for()
    assert "What sleep in web sees" in view.locator(".lkn-sees").text_content()
    show_details(view)
    view.locator(".lkn-card[aria-label='container web']").wait_for()
    assert "own" in view.locator(TILE.format(kind="pid")).get_attribute("class")
    assert "sleep 1d" in view.inner_text()
    assert f"host {os.uname().nodename}" in view.inner_text()
    page.shoot(".lkn", "namespaces-light.png")
    page.theme("JupyterLab Dark")
    page.shoot(".lkn", "namespaces-dark.png")
    page.theme("JupyterLab Light")

    # Live: a second container appears without any cell drawing the view again.
    page.execute("%docker run -d --name second --network container:web busybox sleep 2d")
    view.locator(".lkn-map", has_text="Shared by second, web").wait_for(timeout=60_000)
    for name, command in (("web", "sleep 1d"), ("second", "sleep 2d")):
        view.locator("g[role=button]", has_text=f"{name}: {command}").press("Enter")
        assert f"What sleep in {name} sees" in view.locator(".lkn-sees").text_content()
    page.execute("%docker rm -f web second")
    view.locator(".lkn-card[aria-label='container web']").wait_for(state="detached", timeout=60_000)
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_the_confinement_panel_expands_and_answers_queries(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "confinement.ipynb",
        [
            "%load_ext labkit\n%lab chapter 03",
            f"%docker run -d --name jail {CONFINED} busybox sleep 1d",
            "%lab view namespaces",
        ],
    )
    page.run_all()
    card = page.page.locator(".lkn-card[aria-label='container jail']")
    show_details(page.page.locator(".lkn"))
    card.locator(".lkn-caps li.held").first.wait_for()
    assert card.locator(".lkn-caps li.held").all_inner_texts() == ["CHOWN"]
    card.locator("input").fill("mount")
    card.locator("input").press("Enter")
    card.locator(".lkn-verdict b.no").wait_for(timeout=60_000)
    assert "CAP_SYS_ADMIN" in card.locator(".lkn-verdict").inner_text()
    page.shoot(".lkn", "confinement-light.png")
    page.theme("JupyterLab Dark")
    page.shoot(".lkn", "confinement-dark.png")
    page.execute("%docker rm -f jail")
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_a_namespace_tile_updates_when_a_box_unshares(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "box.ipynb",
        [
            "%load_ext labkit\nfrom labkit import Box\nbox = Box('mine')",
            "%lab view namespaces",
        ],
    )
    page.run_all()
    tile = page.page.locator(".lkn-card[aria-label='box mine'] [data-key$='/uts']")
    show_details(page.page.locator(".lkn"))
    tile.wait_for()
    assert "the host" in tile.get_attribute("aria-label")
    page.execute("box.unshare('uts')")
    page.page.wait_for_function(
        "() => document.querySelector(\".lkn-card[aria-label='box mine'] [data-key$='/uts']\")"
        "?.getAttribute('aria-label').includes('its own')",
        timeout=60_000,
    )
    # With the keyboard alone: the tile says who is in its namespace.
    tile.focus()
    assert "Members: box mine (1 process)." in page.page.locator(".lkn-say").inner_text()
    page.shoot(".lkn", "box-uts.png")
    page.execute("box.close()")
    assert page.errors() == []


@pytest.mark.slow
def test_explain_draws_the_timeline(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "explain.ipynb",
        ["%load_ext labkit", "%explain docker run --rm busybox echo hello"],
    )
    page.run_all()
    view = page.page.locator("section[aria-label^='Timeline of docker run']")
    selected, sentence = view.get_by_role("option", selected=True), view.locator(".lkv-say")
    expect(selected).to_contain_text("create the container")
    expect(view.get_by_role("listbox")).to_contain_text("create namespaces")
    row = view.get_by_role("option", name="pivot_root")
    row.click()
    expect(sentence).to_contain_text("no way back")
    row.click()  # one step is always selected
    page.page.keyboard.press("ArrowDown")
    expect(sentence).not_to_contain_text("no way back")
    page.page.keyboard.press("ArrowUp")
    expect(row).to_be_focused()
    page.page.keyboard.press("End")
    expect(selected).to_contain_text("execve()")
    expect(selected).to_be_in_viewport()

    bar = selected.locator("rect").last
    position = bar.get_attribute("x")
    view.get_by_role("button", name="whole command").press("Enter")
    expect(view.get_by_role("button", pressed=True)).to_contain_text("whole command")
    expect(bar).not_to_have_attribute("x", position)
    for theme in ("Dark", "Light"):
        page.theme(f"JupyterLab {theme}")
        assert audit(view) == []
        page.shoot("section.lkd", f"timeline-{theme.lower()}.png")
    assert page.problems == []
    assert page.errors() == []


@pytest.mark.slow
def test_the_lifecycle_view_and_the_live_log_panel_follow_a_container(
    notebook: Callable[..., Any],
) -> None:
    page = notebook(
        "life.ipynb",
        [
            "%load_ext labkit",
            QUOTES,
            "%lab view lifecycle",
            "%docker logs -f quotes &",
            "%docker ps",
        ],
    )
    page.run_all()
    panel = page.page.locator(".lkp")
    panel.scroll_into_view_if_needed()
    page.page.wait_for_function(
        "() => /quote [5-9]/.test(document.querySelector('.lkp pre')?.textContent ?? '')",
        timeout=60_000,
    )
    page.shoot(".lkp", "panel.png")
    panel.locator("button").click()
    page.page.wait_for_function(
        "() => /stopped|ended/.test(document.querySelector('.lkp-state')?.textContent ?? '')",
        timeout=60_000,
    )
    table = page.page.locator("table.lk-table")
    assert "quotes" in table.inner_text()
    page.shoot("table.lk-table", "ps.png")

    life = page.page.locator(LIFECYCLE)
    life.scroll_into_view_if_needed()
    row = life.get_by_role("option", name="quotes")
    row.press("Enter")
    expect(life.locator(".lit[data-part='created>running']")).to_be_attached()
    expect(life.locator(".lit[data-part=exited]")).not_to_be_attached()
    page.execute("%docker stop -t 0 quotes")
    row.filter(has_text="Exited (137)").wait_for(timeout=60_000)
    expect(life.locator(".lkv-say")).to_have_text("quotes has gone from running to exited.")
    # The selection and the focus outlast a new drawing.
    expect(life.locator(".lit[data-part='running>exited']")).to_be_attached()
    expect(row).to_be_focused()
    page.shoot(LIFECYCLE, "lifecycle.png")
    page.theme("JupyterLab Dark")
    page.shoot(LIFECYCLE, "lifecycle-dark.png")
    page.theme("JupyterLab Light")
    row.click()
    expect(life.locator(".lit")).to_have_count(0)
    page.execute("%docker rm -f quotes")
    row.wait_for(state="detached", timeout=60_000)
    assert page.errors() == []


@pytest.mark.slow
def test_the_events_view_and_the_stats_chart_are_live(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "events.ipynb",
        [
            "%load_ext labkit",
            "%docker run -d --name story busybox sleep 1d",
            "%lab view events",
            "%docker ps -a --format 'table {{.Names}}\\t{{.State}}'",
            "%docker stats",
        ],
    )
    page.page.evaluate("() => { window.jupyterapp.commands.execute('notebook:run-all-cells'); }")
    charts = page.page.locator(".lk-charts svg")
    charts.first.wait_for()
    page.page.wait_for_function(
        "() => /story \\d/.test(document.querySelector('.lk-charts svg')?.ariaLabel ?? '')",
        timeout=60_000,
    )
    page.shoot(".lk-charts", "stats.png")
    page.page.evaluate(
        "window.jupyterapp.shell.currentWidget.sessionContext.session.kernel.interrupt()"
    )
    page.page.locator("text=the kernel lives on").wait_for()
    view = page.page.locator(EVENTS)
    view.scroll_into_view_if_needed()
    view.get_by_role("option", name="story: start").wait_for()
    page.execute("%docker rm -f story")
    view.get_by_role("option", name="story: destroy").wait_for(timeout=60_000)
    # With the keyboard alone: a dot says its whole event.
    view.get_by_role("option", name="story: die").first.focus()
    page.page.keyboard.press("Enter")
    assert "exit code 137" in view.locator(".lkv-say").inner_text()
    page.page.keyboard.press("End")
    assert "story: destroy" in view.locator(".lkv-say").inner_text()
    show_more(view)
    assert "destroy" in view.locator("table").inner_text()
    page.shoot(EVENTS, "events.png")
    assert page.problems == []


@pytest.mark.slow
def test_the_mounts_view_draws_volumes_and_their_containers(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "mounts.ipynb",
        [
            "%load_ext labkit\n%lab chapter 07",
            "%docker run -d --name shop -v orders:/data -v /cache --tmpfs /run busybox sleep 1d",
            "%docker run -d --name audit -v orders:/audit:ro busybox sleep 1d",
            "%lab view mounts",
        ],
    )
    page.run_all()
    view = page.page.locator(".lkd")
    locator = view.locator("[data-id='volume:orders']")
    locator.wait_for()
    locator.focus()
    assert view.locator("path.same").count() == 2
    page.shoot(".lkd", "mounts-light.png")
    page.theme("JupyterLab Dark")
    page.shoot(".lkd", "mounts-dark.png")
    page.execute("%docker rm -f audit")
    view.locator("[data-id='container:audit']").wait_for(state="detached", timeout=60_000)
    # What the chapter made is gone; its picture stays, and says so.
    page.execute("%lab leave 07")
    view.get_by_text("chapter 07 was left").wait_for(timeout=60_000)
    locator.wait_for()
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_a_view_rests_out_of_sight_and_catches_up(notebook: Callable[..., Any]) -> None:
    page = notebook("rest.ipynb", ["%load_ext labkit\n%lab view lifecycle\nprint('\\n' * 300)"])
    page.run_all()
    view = page.page.locator(LIFECYCLE)
    view.scroll_into_view_if_needed()
    page.page.locator(".jp-WindowedPanel-outer").evaluate("node => { node.scrollTop = 3000; }")
    page.page.locator("[style*='--play: paused']").wait_for(state="attached")
    page.execute("%docker create --name unseen busybox true")
    page.page.wait_for_timeout(2000)
    assert "unseen" not in view.text_content()
    view.scroll_into_view_if_needed()
    view.get_by_role("option", name="unseen").wait_for()
    page.execute("%docker rm unseen")
    assert page.problems == []


def test_a_view_stays_live_after_its_widget_module_loads_slowly(
    notebook: Callable[..., Any],
) -> None:
    page = notebook("slow.ipynb", ["%load_ext labkit\n%lab chapter 10", "%lab view events"])
    page.page.evaluate(EXPIRE_LOAD_TIMEOUT)
    page.run_all()
    view = page.page.locator(EVENTS)
    view.wait_for()
    page.execute("%docker run -d --name late busybox true")
    view.get_by_role("option", name="late: start").wait_for()

    # A new kernel knows nothing of the picture, which says so.
    page.execute("%lab leave 10")
    page.page.evaluate(
        "window.jupyterapp.shell.currentWidget.sessionContext.session.kernel.restart()"
    )
    page.page.get_by_text("This view is old").wait_for()
    assert page.problems == ["[anywidget] Failed to initialize model."]


@pytest.mark.slow
def test_a_question_stays_live_after_its_widget_module_loads_slowly(notebook):
    source = (
        "from labkit.views.prediction.view import PredictionWidget\n"
        "widget = PredictionWidget(question='Which?', choices=['red', 'green'])\n"
        "widget.observe(lambda _: setattr(widget, 'chosen', 'green'), names='chosen')\n"
        "widget"
    )
    page = notebook("slow-question.ipynb", [source])
    page.page.evaluate(EXPIRE_LOAD_TIMEOUT)
    page.run_all()
    page.page.get_by_role("radio", name="red").click()
    page.page.get_by_role("radio", name="green", checked=True).wait_for()
    assert page.problems == ["[anywidget] Failed to initialize model."]
