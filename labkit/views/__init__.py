"""Views of a lab: live widgets, each with an equivalent static drawing and text.

A view that `%lab view` opens is a package with a row in `VIEWS`; the other packages are widgets
that a command shows. `common` has what they share, and the styles of every other output.
Importing this package is cheap; anywidget is imported when the first view is shown.
"""

from __future__ import annotations

import textwrap
import time
from collections.abc import Sequence
from dataclasses import dataclass
from importlib import import_module
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.output.sanitize import for_terminal
from labkit.views.common.display import has_frontend, show_static
from labkit.views.common.dock import DockedOutput, docked

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.records.help_policy import HelpPolicy
    from labkit.views.common.jobs import Job

__all__ = [
    "VIEWS",
    "ViewEntry",
    "make_view",
    "render_page",
    "render_static",
    "show_panel",
    "show_timeline",
    "show_view",
    "view_help",
]


@dataclass(frozen=True, slots=True)
class ViewEntry:
    """The registry entry of a view named N.

    views/N/view.py has `make(client, words)`, which returns the live widget, and
    views/N/picture.py has `picture(client, words)`, which returns SVG and text. `usage` describes
    the arguments, and `details` explains them in its help.
    """

    summary: str
    usage: str = ""
    words_max: int = 0
    details: str = ""


VIEWS: dict[str, ViewEntry] = {
    "namespaces": ViewEntry(
        "namespaces with their processes, and what each process sees",
        "[NODE|POD|TASK|CONTAINER…|all]",
        20,
        "Without a name, it opens on what was started last, or on all of many containers.",
    ),
    "lifecycle": ViewEntry("container states and the transitions between them"),
    "layers": ViewEntry(
        "the layers of an image or a container, and the space that they waste",
        "[IMAGE|CONTAINER|TASK|POD] [OTHER] [filter=TEXT]",
        3,
        "Without a name, it shows the newest image or container. "
        "OTHER is a second image or container, with which it may share layers. "
        "filter= lists the files whose path contains TEXT, or matches a pattern such as *.log.",
    ),
    "mounts": ViewEntry("where the files of containers are stored", "[CONTAINER…]", 20),
    "disk": ViewEntry("disk usage, and how much can be reclaimed"),
    "compose": ViewEntry(
        "a whole Compose project, stack or namespace, with its failing connections",
        "[PROJECT|STACK…] [-n NAMESPACE]",
        20,
    ),
    "packets": ViewEntry(
        "a packet's path, hop by hop, and the rules it matched",
        "[CONTAINER|NETWORK|host|CAPTURE]",
        1,
    ),
    "overlay": ViewEntry(
        "a request's path between nodes, with the headers added and removed",
        "[SERVICE|TASK|PORT|CONTAINER|CAPTURE]",
        1,
        "It sends one request to a service (shop), a task (shop.1) or a published port (8080), "
        "and captures it: GET /, or a ping if nothing listens. Without a name, it takes the "
        "newest service, or your own `capture --overlay` if that is newer. It also draws a VXLAN "
        "tunnel that you build yourself, piece by piece.",
    ),
    "apply": ViewEntry(
        "one request to Kubernetes, from the API to a ready pod, with measured times",
        "[WORKLOAD] [-n NAMESPACE]",
        3,
    ),
    "objects": ViewEntry(
        "a Deployment with its ReplicaSets, pods and containers, live and back in time",
        "[WORKLOAD] [-n NAMESPACE]",
        3,
    ),
    "scheduler": ViewEntry(
        "how the Kubernetes scheduler filters and scores each node for a pod",
        "[POD] [-n NAMESPACE]",
        3,
    ),
    "request": ViewEntry(
        "a request's path to a container, a service or a pod, or where it breaks",
        "[NAME|PORT|CAPTURE] [-n NAMESPACE]",
        3,
        "It sends one request to what you name, such as web, deployment/web, gateway/edge or "
        "8080, and captures it. Without a name, it shows your last `capture pods`.",
    ),
    "rollout": ViewEntry(
        "a rolling update: replicas by version, and failed requests",
        "[SERVICE|LOAD]",
        1,
    ),
    "events": ViewEntry("what happened to which object, and when"),
    "cluster": ViewEntry("a swarm: nodes, tasks, updates, and their history", "[NODE]", 1),
    "raft": ViewEntry(
        "Raft step by step: a guided tour, a recorded scenario, or the swarm's managers",
        "[now|tour|SCENARIO|FILE.jsonl] [servers=N] [seed=N] [at=STEP]",
        4,
        "Without a name, it shows the managers, or without a swarm the tour. It first replays an "
        "election that has just ended, unless you write `now`. "
        "A SCENARIO, such as election, split-vote or minority-leader, is simulated with "
        "servers=N; seed=N selects another run, and at=STEP the step to open on. In a notebook, "
        "`%lab view raft FILE.py stage=N` simulates your own Raft, from the exercise build-raft.",
    ),
}


_OPTIONS = {
    "%lab": "      --still   Freeze the view, to compare it with a later one\n"
    "      --dock    Show it beside the notebook in JupyterLab",
    "labkit": "  -o, --output string   Write a .svg, .txt or .html file instead of printing text",
}


def view_help(words: Sequence[str], program: str) -> str:
    """Return the help of the view that `words` name, or the list of views."""
    from labkit.views.examples import EXAMPLES, example_text

    name = next((word for word in words if word in VIEWS), "")
    options = f"Options:\n{_OPTIONS[program]}"
    if not name:
        listing = "".join(f"\n  {view:<11} {entry.summary}" for view, entry in VIEWS.items())
        return (
            f"Usage:  {program} view NAME [WORDS] [OPTIONS]\n\nDraw the lab's state\n\n"
            f"Views:{listing}\n\n{options}\n\n"
            "Every view takes the name of a container, service, task, Pod or Deployment.\n"
            f"Run '{program} view NAME --help' for more on a view.\n"
        )
    entry = VIEWS[name]
    sections = [
        f"Usage:  {program} view {name} {entry.usage}".rstrip() + " [OPTIONS]",
        textwrap.fill(f"Show {entry.summary}", 80),
        textwrap.fill(entry.details, 80),
        options,
    ]
    if name in EXAMPLES:
        sections.append("Example:\n" + textwrap.indent(example_text(name, program), "  "))
    return "\n\n".join(filter(None, sections)) + "\n"


def _entry(name: str, args: Sequence[str]) -> ViewEntry:
    if name not in VIEWS:
        raise NotFound(f"no view named '{name}'", hint=f"one of: {', '.join(VIEWS)}")
    entry = VIEWS[name]
    if len(args) > entry.words_max:
        usage = f" {entry.usage}" if entry.usage else ""
        raise InvalidParameter(
            f"cannot read '{' '.join(args)}' after view {name}", hint=f"%lab view {name}{usage}"
        )
    return entry


def make_view(name: str, client: LabClient, words: Sequence[str] = ()) -> Any:
    """Return the live widget of the view `name`.

    Raises NotFound for an unknown view and InvalidParameter for invalid arguments.
    """
    from labkit.views.common.base import LiveView

    _entry(name, words)
    view = import_module(f"{__name__}.{name}.view").make(client, list(words))
    if isinstance(view, LiveView):  # the others tell a finished story
        view.attach(client)
    return view


def render_static(name: str, client: LabClient, words: Sequence[str] = ()) -> tuple[str, str]:
    """Return the view's current SVG document and text. Raises like `make_view`."""
    _entry(name, words)
    svg, text = import_module(f"{__name__}.{name}.picture").picture(client, list(words))
    return svg, for_terminal(text)


def render_page(name: str, client: LabClient, words: Sequence[str] = ()) -> str:
    """Return the view's current state as a standalone HTML page. Raises like `make_view`."""
    from labkit.views.common.page import page_of

    return page_of(name, make_view(name, client, words))


def show_view(name: str, client: LabClient, words: Sequence[str] = ()) -> None:
    """Display a view: as a widget in a browser, otherwise as a static drawing with text.

    `--still` freezes the view, for comparison with a later one. `--dock` asks labkit's JupyterLab
    extension to show it beside the notebook.
    """
    still, dock = "--still" in words, "--dock" in words
    words = [arg for arg in words if arg not in ("--still", "--dock")]
    if has_frontend():
        view = make_view(name, client, words)
        if still and hasattr(view, "end"):
            view.end(f"as it was at {time.strftime('%H:%M:%S')}")
        if dock:
            docked[:] = [DockedOutput(view, " ".join([name, *words]))]
        _display(docked[0] if dock else view)
    else:
        show_static(*render_static(name, client, words))


def show_timeline(state: dict[str, Any], policy: HelpPolicy) -> None:
    """Display the container start timeline that %explain has measured."""
    if has_frontend():
        from labkit.views.timeline.view import TimelineView

        _display(TimelineView(state, policy))
    else:
        from labkit.views.timeline import picture

        show_static(picture.draw(state), picture.describe(state))


def show_panel(job: Job) -> None:
    """Display a background job, after briefly waiting for its first line.

    Without a browser, the drawing is updated after each cell until the job ends.
    """
    job.wait_for("\n", 0.6)
    if has_frontend():
        from labkit.views.livepanel.view import LivePanel

        _display(LivePanel(job))
        return
    from IPython import get_ipython

    from labkit.views.livepanel import picture

    shell = get_ipython()
    name = f"labkit-job-{id(job):x}"
    last_state: list[dict[str, Any]] = []

    def draw(*_: object) -> None:
        state = picture.panel_state(job)
        if last_state and last_state[-1] == state:
            return
        fresh = not last_state
        last_state[:] = [state]
        show_static(picture.draw(state), picture.describe(state), name=name, update=not fresh)
        if job.code is not None and not fresh and shell is not None:
            shell.events.unregister("post_run_cell", draw)

    draw()
    if shell is not None:
        shell.events.register("post_run_cell", draw)


def _display(widget: Any) -> None:
    from IPython.display import display

    display(widget)
