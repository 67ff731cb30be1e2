"""How soon a change appears in a view, beside the same view when it only polls.

    python -m tests.bench.bench_view_latency [--rounds N] [--pause SECONDS]

Both are on one page in Chromium. A time runs from the start of the command, or from the click,
until the page has the new text. So it includes the command itself, whose duration is listed too.
"""

import argparse
import random
import statistics
import time

import nbformat

from labkit.base.paths import LabPaths
from labkit.client import LabClient
from tests.browser.conftest import Page, running_browser, running_lab

SETUP = """%load_ext labkit
%swarm up --managers 1 --workers 1
%docker --context manager-1 service create -q -d --name web --replicas 0 busybox sleep 1d
%lab kube start
%kubectl create deployment shop --image busybox --replicas 0 -- sleep 1d
from labkit.client import LabClient
from labkit.views import make_view

def show(name):
    notified, polling = make_view(name, LabClient()), make_view(name, LabClient())
    polling.lab = None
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


def cases(page):
    """Return for each case: its first view, a text that comes and goes, and both changes."""
    view = page.page.locator(".lkfr").first
    view.get_by_label("Object to act on").select_option(label="worker-1")

    def click(label):
        view.get_by_role("button", name=label).dispatch_event("click")
        view.locator(".lka:not(.lka-running)").wait_for()

    docker = "docker --context manager-1 service scale -d web={}"
    kubectl = "kubectl scale deployment shop --replicas {}"
    return {
        "Swarm, from a terminal": (0, "of 0 run", lambda n: page.lab.labkit(docker.format(n))),
        "Swarm, from a cell": (0, "of 0 run", lambda n: page.execute(f"%{docker.format(n)}")),
        "Swarm, from a click": (0, "in fact", lambda n: click("Cut off" if n else "Repair all")),
        "Kubernetes, from a cell": (2, "wants 1", lambda n: page.execute(f"%{kubectl.format(n)}")),
    }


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
    parser.add_argument("--pause", type=float, default=11, help="after 10 s, polling is slow")
    options = parser.parse_args()
    with running_lab() as lab, running_browser() as browser:
        sources = [SETUP, "show('cluster')", "show('objects')"]
        notebook = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, sources)))
        notebook.metadata.kernelspec = {"name": "python3", "display_name": "Python 3"}
        nbformat.write(notebook, lab.folder / "latency.ipynb")
        page = Page(browser.new_page(viewport={"width": 1280, "height": 3200}), lab)
        page.open("latency.ipynb")
        page.run_all()
        page.page.locator(".lkfr svg").nth(3).wait_for()
        page.page.locator(".jp-WindowedPanel-outer").evaluate("node => { node.scrollTop = 0; }")

        client = LabClient(f"unix://{LabPaths(lab.home, lab.run).lab_socket}")
        page.page.wait_for_timeout(IDLE_S * 1000)
        before = client.json("GET", "/v1/views/changes")
        page.page.wait_for_timeout(IDLE_S * 1000)
        idle = client.json("GET", "/v1/views/changes") - before
        print(f"notifications from an idle lab in {IDLE_S} s: {idle}")

        print(f"{'seconds':26}{'command':>9}{'notified':>10}{'polling':>9}{'ratio':>7}")
        for name, case in cases(page).items():
            command, notified, polling = measure(page, *case, options)
            print(f"{name:26}{command:9.2f}{notified:10.2f}{polling:9.2f}{notified / polling:7.2f}")
        page.page.evaluate("window.jupyterapp.serviceManager.sessions.shutdownAll()")


if __name__ == "__main__":
    main()
