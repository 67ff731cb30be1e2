"""Each of the five views opens the engine's code, by keyboard and in both themes."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.browser.views.test_main_views_fit import VIEWS
from tests.support.browser.audit import audit
from tests.support.browser.views import show_more

ROOT = Path(__file__).parents[3]
LOAD = ROOT / "tests/unit/views/rollout_recorded.json"
CELLS = {
    "timeline": "%explain docker run --rm busybox true",
    "raft": VIEWS["raft"],
    "overlay": VIEWS["overlay"],
    "rollout": f"""from labkit.views.rollout.view import RolloutView
load = json.loads(pathlib.Path({str(LOAD)!r}).read_text())
RolloutView(types.SimpleNamespace(json=lambda *_, **__: load, selection=lab.selection), "1")""",
    "scheduler": f"""import sys; sys.path.append({str(ROOT)!r})
from tests.unit.views.test_scheduler_view import cluster, explain_scheduling, pod
from labkit.views.scheduler.view import make
nodes = cluster({{"key": "disk", "effect": "NoSchedule"}})
result = explain_scheduling(nodes, pod("1Gi")) | dict(name="web", namespace="default", node="")
make(types.SimpleNamespace(json=lambda *_, **__: result, selection=lab.selection), [])""",
    "events": "%lab view raft election",
    "command": "%lab source surge",
}
STEPS = {
    "timeline": ("child", "become_container"),
    "raft": ("tick", "def tick"),
    "overlay": ("veth", "_create_interface"),
    "rollout": ("replace-task", "_update_slot"),
    "scheduler": ("score-spread", "_few_siblings"),
}


@pytest.mark.slow
def test_the_views_open_the_code(notebook):
    page = notebook("source.ipynb", ["%load_ext labkit", *CELLS.values()])
    page.page.set_viewport_size({"width": 1366, "height": 650})
    page.page.emulate_media(reduced_motion="reduce")
    keyboard = page.page.keyboard
    page.run_all()

    def output(name):
        index = list(CELLS).index(name) + 1
        scroll = "index => jupyterapp.shell.currentWidget.content.scrollToItem(index)"
        page.page.evaluate(scroll, index)
        return page.page.locator(f".jp-Cell[data-windowed-list-index='{index}'] .jp-OutputArea")

    problems = []
    for theme in ("Light", "Dark"):
        page.theme(f"JupyterLab {theme}")
        for name, (step, function) in STEPS.items():
            view = output(name)
            if name == "timeline":
                view.get_by_role("option").filter(has_text="pivot_root").click()
            elif theme == "Light":
                show_more(view)
            if name == "overlay":  # it opens in the middle of the path
                view.get_by_label("Picture").press("Home")
            panel = view.locator(".lksrc:visible")
            panel.get_by_role("button", name=step, exact=True).press("Enter")
            if step in ("child", "veth") and theme == "Light":
                assert "build-runtime" in panel.inner_text()
                assert function not in panel.inner_text()
                panel.get_by_role("button", name="Show it anyway").press("Enter")
            code = panel.locator("pre")
            assert function in code.inner_text()
            if step == "child":
                assert code.evaluate("pre => pre.scrollHeight <= pre.clientHeight")
            problems += [f"{name}, {theme}: {finding}" for finding in audit(panel)]
            code.focus()
            keyboard.press("Escape")
            assert code.count() == 0
        command = output("command")
        assert "def resolve_limits" in command.inner_text()
    assert not problems, "\n".join(problems)

    tour = output("raft")
    tour.get_by_role("button", name="tick", exact=True).click()
    tour.locator("[data-key=next]").click()
    assert "def campaign" in tour.locator("pre:visible").inner_text()
    events = output("events")
    show_more(events)
    events.get_by_label("Picture").press("Home")
    events.get_by_role("button", name="Next election").click()
    events.get_by_role("button", name="campaign", exact=True).click()
    assert "def campaign" in events.locator("pre:visible").inner_text()
    assert page.errors() == []
    assert page.problems == []
