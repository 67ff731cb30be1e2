"""`%explain docker run …`: run the command, then draw what was done, measured, step by step.

Any other line asks for a diagnosis (`labkit.jupyter.explain_command`).

The client's part is measured here, around each request; the daemon's, shim's and child's parts
are what the native core recorded. All use CLOCK_MONOTONIC; a kernel of the lab's own counts that
from its own start, and its steps are moved by the difference.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.client.targets.selection import require_lab_engine
from labkit.jupyter.magics.docker import docker_advice
from labkit.jupyter.magics.line import NotebookKernel, docker_main
from labkit.jupyter.magics.reasons import reason
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.views.timeline.code import step_code

if TYPE_CHECKING:
    from labkit.client import Client


_ROLES = {"shim": "shim", "container": "container", "init": "container"}
_EXPLAINED = ("run", "start", "exec", "create")


@dataclass(slots=True)
class RecordedRequests:
    """Requests of one command, and the kernel's steps fetched right after the start."""

    calls: list[dict[str, Any]] = field(default_factory=list)
    timeline: dict[str, Any] | None = None
    behind_ns: tuple[int, int] = (0, 0)
    """The lower and upper bounds of the daemon clock's lag behind this process's clock."""
    problem: str = ""
    is_lab: bool = True
    """Whether one of the lab's engines has answered the requests."""
    started: str = ""
    processes: list[dict[str, Any]] = field(default_factory=list)
    alive: list[dict[str, Any]] = field(default_factory=list)


class RecordingClient:
    """A client wrapper that records the start and end time of each request.

    `after_start` is called with the path of a container or an exec right after it was started:
    a short-lived container is gone a moment later.
    """

    def __init__(self, client: Client, after_start: Callable[[str], None]) -> None:
        self._client = client
        self._after_start = after_start
        self.calls: list[dict[str, Any]] = []

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def request(self, method: str, path: str, **arguments: Any) -> Any:
        return self._measured(method, path, lambda: self._client.request(method, path, **arguments))

    def open(self, method: str, path: str, **arguments: Any) -> Any:
        return self._measured(method, path, lambda: self._client.open(method, path, **arguments))

    def stream(self, method: str, path: str, **arguments: Any) -> Any:
        started = time.monotonic_ns()
        failed = 0
        try:
            yield from self._client.stream(method, path, **arguments)
        except LabkitError as error:
            failed = error.http_status
            raise
        finally:
            self._note(method, path, started, failed)

    def hijack(self, path: str, **arguments: Any) -> Any:
        return self._measured("POST", path, lambda: self._client.hijack(path, **arguments))

    def _measured(self, method: str, path: str, send: Callable[[], Any]) -> Any:
        started = time.monotonic_ns()
        try:
            answer = send()
        except LabkitError as error:
            self._note(method, path, started, error.http_status)
            raise
        self._note(method, path, started, 0)
        if method == "POST" and path.endswith("/start"):
            self._after_start(path.removesuffix("/start"))
        return answer

    def _note(self, method: str, path: str, started: int, failed: int) -> None:
        self.calls.append(
            {
                "name": request_name(method, path),
                "call": f"{method} {path}",
                "detail": f"answered {failed}" if failed else "",
                "start_ns": started,
                "end_ns": time.monotonic_ns(),
                "by": "client",
                "error": 0,
            }
        )


def request_name(method: str, path: str) -> str:
    """Return the step name of a request, a key of `reasons.REASONS`."""
    parts = path.strip("/").split("/")
    table = {
        ("POST", "containers", "create"): "create the container",
        ("POST", "images", "create"): "pull the image",
        ("POST", "containers", "attach"): "attach to its output",
        ("POST", "containers", "wait"): "wait for the end",
        ("POST", "containers", "start"): "start the container",
        ("POST", "containers", "exec"): "create the exec",
        ("POST", "exec", "start"): "start the exec",
        ("GET", "containers", "json"): "look at the container",
        ("GET", "images", "json"): "look for the image",
    }
    return table.get((method, parts[0], parts[-1]), "ask the daemon")


def run_explain(notebook: NotebookKernel, text: str, *, keep: bool) -> Any:
    """Run one line and show its timeline; the view itself when the value is kept."""
    args = text.strip().removeprefix("container ").split()
    if not args or args[0] not in ("docker", *_EXPLAINED):
        return _diagnose(notebook, text, keep=keep)
    recording = RecordedRequests()

    def work(surface: NotebookSurface) -> int:
        line = notebook.parse(text)
        words = list(line.words)
        if words[:1] == ["docker"]:
            words = words[1:]
        verb = words[1] if words[:1] == ["container"] and len(words) > 1 else (words or [""])[0]
        if verb not in _EXPLAINED or line.tail or line.background:
            raise InvalidParameter(
                "%explain takes one docker command that starts something, or a name",
                hint="%explain docker run --rm busybox true, or %explain web",
            )
        client = RecordingClient(notebook.docker(), lambda path: _fetch(notebook, path, recording))
        code = docker_main(words, cast("Client", client), surface)
        recording.calls, recording.is_lab = client.calls, bool(client.lab_node)
        if recording.timeline is None and recording.started:
            # An exec connects before its process starts, so its steps are available only now.
            _fetch(notebook, recording.started, recording)
        return code

    def advisor(error: str) -> str | None:
        argv = notebook.words[1:] if notebook.words[:1] == ("docker",) else notebook.words
        return docker_advice(notebook, text, argv, error)

    notebook.guard(work, keep=False, advisor=advisor)
    if not recording.calls:
        return None
    state = timeline_state(f"docker {_shown(text)}", recording)
    if keep:
        from labkit.views.timeline.view import TimelineView

        return TimelineView(state, notebook.selection.help)
    from labkit import views

    views.show_timeline(state, notebook.selection.help)
    return None


def _diagnose(notebook: NotebookKernel, text: str, *, keep: bool) -> Any:
    from IPython.display import display

    from labkit.jupyter.explain_command import explain, report_text
    from labkit.views.common.display import show_static
    from labkit.views.connection.findings import findings_html, findings_text, has_survey
    from labkit.views.connection.picture import describe, draw

    def work(surface: NotebookSurface) -> int:
        line = notebook.parse(text)
        if line.tail or line.background:
            raise InvalidParameter(
                "%explain cannot be piped or run in the background", hint="!labkit explain …"
            )
        result = explain(line.words, surface, "%explain", notebook.selection)
        if result is not None and keep:
            surface.out(f"{report_text(result)}\n")
        elif result is not None:
            if result.connection is not None:
                show_static(draw(result.connection), describe(result.connection))
            if has_survey(result):
                data = {"text/html": findings_html(result), "text/plain": findings_text(result)}
                display(data, raw=True)
        return 0

    return notebook.guard(work, keep=keep)


def _shown(text: str) -> str:
    return text.strip().removeprefix("docker ").strip()


def _fetch(notebook: NotebookKernel, path: str, recording: RecordedRequests) -> None:
    """Fetch the kernel's steps and the processes while they are still running."""
    recording.started, recording.problem = path, ""
    kind, _, identifier = path.strip("/").partition("/")
    what = "execs" if kind == "exec" else "containers"
    try:
        require_lab_engine("a timeline of the kernel's steps", selection=notebook.selection)
        lab = notebook.lab()
        processes = lab.json("GET", "/v1/views/namespaces")["processes"]
        recording.alive = processes if not recording.alive else recording.alive
        asked_ns = time.monotonic_ns()
        recording.timeline = lab.json("GET", f"/v1/{what}/{identifier}/timeline")
        if now_ns := (recording.timeline or {}).get("now_ns"):
            recording.behind_ns = asked_ns - now_ns, time.monotonic_ns() - now_ns
    except LabkitError as error:
        # A real Docker Engine has no timeline, so only the client's steps are shown.
        recording.problem = error.message
        return
    container = (recording.timeline or {}).get("container") or {}
    recorded = list((recording.timeline or {}).get("processes") or [])
    recording.processes = _process_chain(recording.alive, str(container.get("id", "")), recorded)


def _process_chain(
    live: list[dict[str, Any]], container: str, recorded: list[dict[str, Any]]
) -> list[dict[str, Any]]:
    """Return the client, daemon, shim and container with their PIDs (None after exit).

    `live` lists the current processes, and `recorded` those that the daemon recorded at start.
    """
    chain = [_link("client", "this notebook’s kernel", os.getpid())]
    roles = (("labkit", "daemon"), ("shim", "shim"), ("container", "container"))
    for kind, role in roles:
        name = {"daemon": "labkitd", "shim": "labkit-shim"}.get(role, "the container’s PID 1")
        link = _link(role, name, None)
        for entry in recorded:
            if isinstance(entry, dict) and _ROLES.get(entry.get("role", "")) == role:
                link = _link(role, name, entry.get("pid"), entry.get("inside"))
        for process in live:
            owner = process["owner"]
            if owner["kind"] == kind and (kind == "labkit" or owner.get("id") == container):
                pids = process["pids"]
                command = " ".join(process["args"]) or process["command"]
                text = command if role == "container" else name
                inside = pids[-1] if len(pids) > 1 else None
                link = _link(role, text, process["pid"], inside)
                break
        chain.append(link)
    return chain


def _link(role: str, text: str, pid: int | None, inside: int | None = None) -> dict[str, Any]:
    return {"role": role, "text": text, "pid": pid, "inside": inside}


def timeline_state(title: str, recording: RecordedRequests) -> dict[str, Any]:
    """Return the timeline view's state: steps in time order, in µs since the first."""
    timeline = recording.timeline or {}
    steps = [*recording.calls, *_by_our_clock(timeline.get("steps") or [], recording)]
    steps.sort(key=lambda step: (step["start_ns"], -step["end_ns"]))
    origin = min(step["start_ns"] for step in steps)
    end = max(_visible_end(step, steps) for step in steps)
    is_exec = any(call["name"] == "start the exec" for call in recording.calls)
    rows = []
    for step in steps:
        start, stop = step["start_ns"] - origin, min(step["end_ns"], end) - origin
        name = _step_name(step)
        rows.append(
            {
                "name": name,
                "call": step["call"],
                "detail": step["detail"],
                "by": step["by"],
                "error": os.strerror(step["error"]) if step.get("error") else "",
                "start_us": start / 1000,
                "length_us": max(0, stop - start) / 1000,
                "ns": step["end_ns"] - step["start_ns"],
                "why": reason(name, step["call"], step["detail"]),
                "code": step_code({**step, "name": name}, is_lab=recording.is_lab, is_exec=is_exec),
            }
        )
    return {
        "title": title,
        "image": timeline.get("image") or "",
        "total_us": max(1.0, (end - origin) / 1000),
        "focus_us": _focus(rows, max(1.0, (end - origin) / 1000)),
        "steps": rows,
        "processes": recording.processes,
        "problem": recording.problem,
    }


def _by_our_clock(steps: list[dict[str, Any]], recording: RecordedRequests) -> list[dict[str, Any]]:
    min_lag_ns, max_lag_ns = recording.behind_ns
    if min_lag_ns <= 0 <= max_lag_ns or not steps:
        return steps
    first_ns = min(step["start_ns"] for step in steps)
    for call in recording.calls:
        if call["call"].endswith("/start"):  # no step precedes the request
            min_lag_ns = max(min_lag_ns, call["start_ns"] - first_ns)
    by = max(min_lag_ns, (min_lag_ns + max_lag_ns) // 2)
    return [
        {**step, "start_ns": step["start_ns"] + by, "end_ns": step["end_ns"] + by} for step in steps
    ]


def _step_name(step: dict[str, Any]) -> str:
    """Return a step's display name. An exec's clone creates no namespaces."""
    if step["name"] == "create namespaces" and step["detail"] == "none of its own":
        return "make the process"
    return str(step["name"])


def _focus(steps: list[dict[str, Any]], total_us: float) -> list[float]:
    """Return the initial zoom range: from the daemon's first step to the exec."""
    inner = [step for step in steps if step["by"] != "client"]
    if not inner:
        return [0.0, total_us]
    first = min(step["start_us"] for step in inner)
    last = max(step["start_us"] + step["length_us"] for step in inner)
    margin = max(1.0, (last - first) * 0.03)
    return [max(0.0, first - margin), min(total_us, last + margin)]


def _visible_end(step: dict[str, Any], steps: list[dict[str, Any]]) -> int:
    """Return a step's displayed end, so that a long wait does not compress the timeline."""
    if step["name"] != "wait for the end":
        return int(step["end_ns"])
    others = [other["end_ns"] for other in steps if other["name"] != "wait for the end"]
    return int(min(step["end_ns"], max(others, default=step["end_ns"])))
