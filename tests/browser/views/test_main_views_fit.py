"""The four main views fit a laptop's notebook area with their controls, and pass the audit."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.support.browser.audit import audit

CAPTURE = Path(__file__).parents[2] / "unit/views/overlay_recorded.json"
NOTEBOOK_AREA_PX = 650

SETUP = """%load_ext labkit
%docker run -d --name fit busybox sh -c 'echo hi >> /etc/passwd; rm /bin/vi; exec sleep 1d'"""
VIEWS = {
    "namespaces": "%lab view namespaces",
    "layers": "%lab view layers fit",
    "raft": "%lab view raft tour",
    # A saved capture of a real swarm saves the minute that starting three nodes would take.
    "overlay": f"""import json, pathlib, types
from labkit.client.selection import Selection
from labkit.views.overlay.view import OverlayView
capture = json.loads(pathlib.Path({str(CAPTURE)!r}).read_text())
lab = types.SimpleNamespace(json=lambda *_, **__: capture, selection=Selection.from_environment())
OverlayView(lab, capture["id"], "near")""",
}
# Steps through a view, and returns its greatest height, whether it ever scrolls sideways, and the
# texts with too little contrast.
MEASURE = """async view => {
    const faults = new Set();
    const back = [...view.querySelectorAll('[data-key=back]')].find(each => each.checkVisibility());
    back?.dispatchEvent(new KeyboardEvent('keydown', {key: 'Home', bubbles: true}));
    const next = [...view.querySelectorAll('[data-key=next]')].find(each => each.checkVisibility());
    let height = 0, overflows = false;
    for (let step = 0; step < 40; step++) {
        // A new part of a picture is transparent for two frames.
        for (const _ of [1, 2]) await new Promise(requestAnimationFrame);
        for (const fault of lowContrast(view).faults) faults.add(fault);
        height = Math.max(height, view.getBoundingClientRect().height);
        overflows ||= view.scrollWidth > view.clientWidth + 1;
        if (!next || next.getAttribute('aria-disabled') === 'true') break;
        next.click();
    }
    return [height, overflows, [...faults]];
}"""


def test_the_main_views_fit_and_are_accessible(notebook: Callable[..., Any]) -> None:
    page = notebook("fit.ipynb", [SETUP, *VIEWS.values()])
    page.page.set_viewport_size({"width": 1366, "height": 768})
    page.page.emulate_media(reduced_motion="reduce")  # a text that is fading in has no contrast
    problems = []
    try:
        page.run_all()
        for theme in ("Light", "Dark"):
            page.theme(f"JupyterLab {theme}")
            for index, name in enumerate(VIEWS, 1):
                page.page.evaluate(
                    "index => jupyterapp.shell.currentWidget.content.scrollToItem(index)", index
                )
                cell = page.page.locator(f".jp-Cell[data-windowed-list-index='{index}']")
                view = cell.locator(".jp-OutputArea section").first
                view.locator("svg:visible, button:visible").first.wait_for()
                problems += [f"{name}, {theme}: {finding}" for finding in audit(view)]
                bar, frame = view.get_by_label("Timeline").bounding_box(), view.bounding_box()
                if bar and frame["y"] + frame["height"] - bar["y"] - bar["height"] > 4:
                    problems.append(f"{name}: its timeline is not at the bottom")
                height, overflows, faults = view.evaluate(MEASURE)
                problems += [f"{name}, {theme}: {fault}" for fault in faults]
                if height > NOTEBOOK_AREA_PX or overflows:
                    problems.append(f"{name}: {height:.0f} px high, overflows: {overflows}")
    finally:
        page.execute("%docker rm -f fit")
    assert not problems, "\n".join(problems)
    assert page.errors() == []
    assert page.problems == []
