"""How soon a change appears in a view, beside the same view when it only polls.

    python -m tests.bench.bench_view_latency [--rounds N] [--pause SECONDS]

Both are on one page in Chromium, and in a chapter's lab, which records each command. A time runs
from the start of the command, or from the click, until the page has the new text. The command's
own duration is the floor, and `beyond` is what the view adds to it. That is negative if the change
appears before the command has ended. A run takes about three minutes.
"""

import argparse
import dataclasses
import random
import statistics
import time

import nbformat

from labkit.base.lab.paths import LabPaths
from labkit.client import LabClient
from labkit.client.selection import Selection
from tests.browser.conftest import Page, running_browser, running_lab

CHAPTER = 'import labkit; labkit.learn("12.1")'
SETUP = """%swarm up --managers 1 --workers 1
%docker --context manager-1 service create -q -d --name web --replicas 0 busybox sleep 1d
%lab kube start
%kubectl create deployment shop --image busybox --replicas 0 -- sleep 1d
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.views import make_view

def show(name):
    notified, polling = (make_view(name, LabClient(Selection.from_environment())) for _ in range(2))
    polling._lab = None
    display(notified, polling)"""
WATCH = """([first, text]) => {
    const views = [...document.querySelectorAll('.lkfr')].slice(first, first + 2);
    window.shown = Promise.all(views.map(view => new Promise(resolve => {
        const hasText = () => view.querySelector('svg').textContent.includes(text);
        const had = hasText();
        const observer = new MutationObserver(() => {
            if (hasText() === had) return;
            observer.disconnect();
            resolve(Date.now() / 1000);
        });
        observer.observe(view, {subtree: true, childList: true, characterData: true});
    })));
}"""
IDLE_S = 10


def cases(page, lesson):
    """Yield for each case: its name, its first view, a text that comes and goes, and the change."""
    views = page.page.locator(".lkfr")

    def click(first, label, thing=""):
        if thing:
            views.nth(first).locator(".lka-object", has_text=thing).first.press("Enter")
        views.nth(first).get_by_role("button", name=label).last.dispatch_event("click")
        page.page.wait_for_function("!document.querySelector('.lka-running')")

    docker = "docker --context manager-1 service scale -d web={}"
    yield "Swarm, from a cell", 0, "of 0 run", lambda n: page.execute(f"%{docker.format(n)}")
    yield "Swarm, from a terminal", 0, "of 0 run", lambda n: lesson.labkit(docker.format(n))
    yield (
        "Swarm, from a click",
        0,
        "in fact",
        lambda n: click(0, "Cut off" if n else "Repair its", "worker-1"),
    )

    kubectl = "kubectl scale deployment shop --replicas {}"
    yield "Kubernetes, from a cell", 2, "wants 1", lambda n: page.execute(f"%{kubectl.format(n)}")
    yield "Kubernetes, from a terminal", 2, "wants 1", lambda n: lesson.labkit(kubectl.format(n))
    page.execute(f"%kubectl delete pods --all --now\n%lab control off\n%{kubectl.format(1)}")
    yield "Kubernetes, from a click", 2, "counts 1", lambda n: click(2, "Create" if n else "Delete")


def measure(page, first, text, change, options):
    """Return the median seconds of the command, of the notified view and of the polling one."""
    samples = []
    for number in [1, 0] * options.rounds:
        page.page.wait_for_timeout((options.pause + random.random()) * 1000)
        page.page.evaluate(WATCH, [first, text])
        start = time.time()
        change(number)
        end = time.time()
        shown = page.page.evaluate(
            "Promise.race([window.shown, new Promise((_, fail) => setTimeout(fail, 20000))])"
        )
        samples.append([moment - start for moment in (end, *shown)])
    return [statistics.median(column) for column in zip(*samples, strict=True)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--pause", type=float, default=2, help="after 10 s, polling slows down")
    options = parser.parse_args()
    with running_lab(has_course=True) as lab, running_browser() as browser:
        sources = [CHAPTER, SETUP, "show('cluster')", "show('objects')"]
        notebook = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, sources)))
        notebook.metadata.kernelspec = {"name": "python3", "display_name": "Python 3"}
        nbformat.write(notebook, lab.folder / "latency.ipynb")
        page = Page(browser.new_page(viewport={"width": 1280, "height": 3200}), lab)
        page.open("latency.ipynb")
        page.run_all()
        page.page.locator(".lkfr svg").nth(3).wait_for()
        page.page.locator(".jp-WindowedPanel-outer").evaluate("node => { node.scrollTop = 0; }")

        paths = LabPaths(lab.home, lab.run).lesson("chapter-12")
        lesson = dataclasses.replace(lab, home=paths.home, run=paths.run)
        client = LabClient(Selection(paths))
        page.page.wait_for_timeout(IDLE_S * 1000)
        before = client.json("GET", "/v1/views/changes")
        page.page.wait_for_timeout(IDLE_S * 1000)
        idle = client.json("GET", "/v1/views/changes") - before
        print(f"notifications from an idle lab in {IDLE_S} s: {idle}")

        rows = [f"{'seconds':28}  command notified   beyond  polling    ratio"]
        for name, *case in cases(page, lesson):
            command, notified, polling = measure(page, *case, options)
            figures = (command, notified, notified - command, polling, notified / polling)
            rows.append(f"{name:28}" + "".join(f"{figure:9.2f}" for figure in figures))
        print("\n".join(rows))  # below what the terminal's commands have printed
        page.page.evaluate("window.jupyterapp.serviceManager.sessions.shutdownAll()")


if __name__ == "__main__":
    main()
