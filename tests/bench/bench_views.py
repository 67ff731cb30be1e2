"""The CPU time of three open views on an idle lab, beside that of an earlier commit's views.

    python -m tests.bench.bench_views [--against COMMIT] [--seconds N] [--panel]

Both run in one JupyterLab, in Chromium without a GPU, and show the same swarm of three managers.
The course panel is measured afterwards, or alone with --panel, beside the same page without it.
"""

import argparse
import json
import shutil
import subprocess
import tempfile
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

import nbformat
import psutil

from labkit.base.lab.paths import LabPaths
from tests.browser.conftest import ROOT, Page, running_browser, running_lab
from tests.support.browser.panel import Learner

SETUP = """%docker run -d --name web busybox sleep 1d
%swarm up --managers 3"""
PANEL_SETUP = """%load_ext labkit
%docker run -d --name web busybox sleep 1d
%docker swarm init
%docker service create -q --name queue --replicas 3 busybox sleep 1d
%lab kube start
%kubectl create deployment shop --image busybox --replicas 5 -- sleep 1d
%kubectl rollout status deployment shop"""
# The finders of an editable installation and of released names would both load today's files.
USE_OLD = """import sys
from importlib.machinery import PathFinder
class OldViews:
    def find_spec(name, path, target=None):
        if name.startswith("labkit.views"):
            return PathFinder.find_spec(name, [{old!r}] if name == "labkit.views" else path)
import labkit
sys.meta_path.insert(0, OldViews)
import labkit.views.common.base as base
assert base.__file__.startswith({old!r})"""
VIEWS = {"namespaces": ".lkn-map", "cluster": ".lkfr svg", "raft": ".lkr-node"}
SETTLE_S = 22
SIDES = ("browser", "lab and Jupyter")


def cpu_seconds(lab):
    """Return the CPU time so far of the browser's processes, and of the lab's with Jupyter."""
    daemon = psutil.Process(json.loads(LabPaths(lab.home, lab.run).pid_file.read_text())["pid"])
    totals = Counter()
    for process in {daemon, *daemon.children(True), *psutil.Process().children(True)}:
        with suppress(psutil.Error):
            if "playwright" not in process.exe():  # its driver is no part of either
                side = SIDES[0] if "chrom" in process.name() else SIDES[1]
                totals[side] += sum(process.cpu_times()[:2])
    return totals


def measure(page, seconds):
    """Return each side's CPU seconds per minute."""
    before, start = cpu_seconds(page.lab), time.monotonic()
    page.page.wait_for_timeout(seconds * 1000)
    after, minutes = cpu_seconds(page.lab), (time.monotonic() - start) / 60
    return {side: (after[side] - before[side]) / minutes for side in SIDES}


def run(lab, browser, name, setup, seconds):
    """Return the cost of the views in sight, scrolled away, and closed."""
    sources = [setup, *(f"%lab view {view}" for view in VIEWS), "print('\\n' * 300)"]
    notebook = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, sources)))
    notebook.metadata.kernelspec = {"name": "python3", "display_name": "Python 3"}
    nbformat.write(notebook, lab.folder / name)
    page = Page(browser.new_page(viewport={"width": 1280, "height": 2400}), lab)
    page.open(name)
    page.run_all()
    scroller = page.page.locator(".jp-WindowedPanel-outer")
    page.page.wait_for_timeout(2000)  # "Run all" still scrolls
    scroller.evaluate("node => { node.scrollTop = 0; }")
    for selector in VIEWS.values():
        assert 0 < page.page.locator(selector).first.bounding_box()["y"] < 2300
    page.page.wait_for_timeout(SETTLE_S * 1000)
    costs = {"in sight": measure(page, seconds)}
    scroller.evaluate("node => { node.scrollTop = 3500; }")
    page.page.wait_for_timeout(3000)
    box = page.page.locator(".lkr").bounding_box()
    assert box is None or box["y"] + box["height"] < 0
    costs["scrolled away"] = measure(page, seconds)
    page.page.evaluate("window.jupyterapp.commands.execute('notebook:clear-all-cell-outputs')")
    page.page.wait_for_timeout(3000)
    costs["closed"] = measure(page, seconds)
    page.page.evaluate("window.jupyterapp.serviceManager.sessions.shutdownAll()")
    page.page.close()
    return costs


def extract_views(commit, target):
    """Write the views of `commit` over a copy of today's, which has all that the magics import."""
    shutil.copytree(ROOT / "labkit/views", target, ignore=shutil.ignore_patterns("*.pyc", "*.js"))
    locate = ["git", "ls-tree", "--name-only", commit, "labkit/views", "labkit/notebook/widgets"]
    package = subprocess.check_output(locate, cwd=ROOT, text=True).strip()
    archive = subprocess.check_output(["git", "archive", f"{commit}:{package}"], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", target], input=archive, check=True)
    for path in target.rglob("*.py"):
        path.write_text(path.read_text().replace("labkit.notebook.widgets", "labkit.views"))


def compare_views(options):
    with tempfile.TemporaryDirectory() as old, running_lab() as lab, running_browser() as browser:
        extract_views(options.against, Path(old, "views"))
        use_old = USE_OLD.format(old=old)
        load = "%load_ext labkit"
        now = run(lab, browser, "now.ipynb", f"{load}\n{SETUP}", options.seconds)
        before = run(lab, browser, "before.ipynb", f"{use_old}\n{load}", options.seconds)
    print(f"{'CPU seconds a minute':32}{options.against:>10}{'now':>8}{'ratio':>8}")
    for state in now:
        for costs in (before[state], now[state]):
            costs["both"] = sum(costs.values())
        for side, cost in now[state].items():
            earlier = before[state][side]
            print(f"{state:15}{side:17}{earlier:10.1f}{cost:8.1f}{cost / max(earlier, 0.01):8.2f}")


def compare_panel(seconds):
    with running_lab(has_course=True) as lab, running_browser() as browser:
        learner = Learner(browser, lab)
        learner.press("Playground")
        learner.page.wait_for_function(
            "jupyterapp.shell.currentWidget.sessionContext?.session?.kernel?.status === 'idle'"
        )
        learner.execute(PANEL_SETUP)
        learner.panel.get_by_text("1/1 Running").nth(4).wait_for()
        learner.page.wait_for_timeout(SETTLE_S * 1000)
        shown = measure(learner, seconds)
        learner.page.evaluate("jupyterapp.shell.collapseLeft()")
        learner.page.wait_for_timeout(3000)
        hidden = measure(learner, seconds)
    print(f"{'CPU seconds a minute':32}{'hidden':>10}{'open':>8}{'ratio':>8}{'cost':>8}")
    for costs in (shown, hidden):
        costs["both"] = sum(costs.values())
    for side, cost in shown.items():
        base = hidden[side]
        ratio = cost / max(base, 0.01)
        print(f"{'course panel':15}{side:17}{base:10.2f}{cost:8.2f}{ratio:8.2f}{cost - base:8.2f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--against", default="3f2cb6b0")
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--panel", action="store_true")
    options = parser.parse_args()
    if not options.panel:
        compare_views(options)
    compare_panel(options.seconds)


if __name__ == "__main__":
    main()
