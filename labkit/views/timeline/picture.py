"""The timeline of a container's start: measured steps of client, daemon, shim and child."""

from __future__ import annotations

from collections.abc import Mapping
from html import escape
from textwrap import wrap
from typing import Any

from labkit.base.dockerapi.quantities import format_duration
from labkit.views.common.diagram import BAD, PLAIN, arrow, box, legend
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit

Span = tuple[float, float]

COLOURS = {
    "client": OKABE_ITO["sky"],
    "daemon": OKABE_ITO["purple"],
    "shim": OKABE_ITO["orange"],
    "child": OKABE_ITO["green"],
}
_PROCESS_LABELS = {
    "client": "client (this notebook)",
    "daemon": "daemon (labkitd)",
    "shim": "shim",
    "child": "child, which becomes the program",
}


def format_elapsed(nanoseconds: int) -> str:
    """Format a duration with at most three digits: 1.23ms, 45.6µs, 320ns."""
    if nanoseconds <= 0:
        return "0ns"
    digits = len(str(nanoseconds)) - 3
    return format_duration(round(nanoseconds, -max(0, digits)))


def format_span(span_us: Span) -> str:
    """Format the time between two moments."""
    return format_elapsed(round((span_us[1] - span_us[0]) * 1000))


def describe(state: Mapping[str, Any]) -> str:
    """Return the measurement as text: each step and its purpose."""
    lines = [
        (
            f"{state['title']}: {format_elapsed(int(state['total_us'] * 1000))} from the first "
            "step to the last."
        )
    ]
    if state["processes"]:
        lines += ["", "Processes:"]
        for depth, process in enumerate(state["processes"]):
            inside = f", PID {process['inside']} inside" if process["inside"] is not None else ""
            pid = "has ended already" if process["pid"] is None else f"PID {process['pid']}{inside}"
            lines.append(f"  {'  ' * depth}{process['role']}: {process['text']} ({pid})")
    lines += ["", "  start        took       by      step"]
    for step in state["steps"]:
        start = format_elapsed(int(step["start_us"] * 1000))
        what = f"{step['name']}: {step['call']}" if step["call"] else step["name"]
        detail = f" ({step['detail']})" if step["detail"] else ""
        error = f" FAILED: {step['error']}" if step["error"] else ""
        lines.append(
            f"  {start:>9}  {format_elapsed(step['ns']):>9}   {step['by']:<7} {what}{detail}{error}"
        )
        lines.append(f"  {'':>9}  {'':>9}           {step['why']}")
    if state.get("problem"):
        lines += ["", f"The kernel's steps are not known: {state['problem']}"]
    return "\n".join(lines)


def explain_step(step: Mapping[str, Any]) -> str:
    """Return the lines about a selected step: who took how long, why, and with which call."""
    lines = [
        f"{step['name']} · {_PROCESS_LABELS[step['by']]} · {step['ns']:,} ns",
        step["why"],
        " — ".join(filter(None, (step["call"], step["detail"]))),
        f"failed: {step['error']}" if step["error"] else "",
    ]
    return "\n".join(filter(None, lines))


_WIDTH, _PAD, _ROW = 940, 10, 23
_CALLS_MIN_WIDTH = 640
_PROCESS_MIN_WIDTH, _PROCESS_HEIGHT, _PROCESS_GAP = 185, 58, 20


def draw(state: Mapping[str, Any], span_us: Span | None = None, width: int = _WIDTH) -> str:
    """Return the measurement as an SVG document. Its bars cover `span_us`, or else the start."""
    drawing = Drawing(width, f"Timeline of {state['title']}", describe(state))
    drawing.heading(_PAD, 26, state["title"], f"{format_span((0, state['total_us']))} in all", 15)
    y = _chain(drawing, state["processes"], 38)
    if state["problem"]:
        for line in wrap(f"The kernel’s steps are not known here: {state['problem']}", width // 7):
            drawing.text(_PAD, y + 13, line, size=12.5)
            y += 20
    actors = {step["by"] for step in state["steps"]}
    colours = {_PROCESS_LABELS[by]: colour for by, colour in COLOURS.items() if by in actors}
    y = legend(drawing, _PAD, y, width - _PAD, colours) + 6
    drawing.open_choices("Steps in order of time")
    for number, step in enumerate(state["steps"]):
        took = format_elapsed(step["ns"])
        what = " ".join(filter(None, (step["name"], step["call"] or step["detail"], took)))
        failure = f", failed: {step['error']}" if step["error"] else ""
        drawing.open_choice(str(number), f"{what}, by the {step['by']}{failure}")
        fill = "none" if number % 2 else "var(--panel)"
        drawing.rect(4, y + 1, width - 8, _ROW - 2, fill=fill, radius=4)
        _step_row(drawing, step, span_us or state["focus_us"], y)
        drawing.text(width - _PAD, y + 15.5, took, size=11.5, classes="m", anchor="end")
        drawing.raw("</g>")
        y += _ROW
    drawing.raw("</g>")
    return drawing.document(y + 6)


def _step_row(drawing: Drawing, step: Mapping[str, Any], span_us: Span, top: float) -> None:
    """Draw a step's name, its call if there is room, and its bar."""
    colour, name = COLOURS[step["by"]], step["name"]
    if step["error"]:
        name = f"✕ {name}"
        box(drawing, 6, top + 3, drawing.width - 12, _ROW - 6, BAD, radius=3)
    drawing.rect(_PAD, top + 7, 9, 9, fill=colour, radius=3)
    left, right = 225.0 if drawing.width == _WIDTH else 205.0, drawing.width - 70
    drawing.text(_PAD + 16, top + 16, fit(name, left - 28, 12.5), size=12.5)
    if drawing.width >= _CALLS_MIN_WIDTH:
        call_width = drawing.width / 4
        call = fit(step["call"] or step["detail"], call_width - 10, 11.5, mono=True)
        drawing.text(left, top + 15.5, call, size=11.5, classes="m s")
        left += call_width
    first, last = span_us

    def x_of(at_us: float) -> float:
        return left + (min(max(at_us, first), last) - first) / (last - first) * (right - left)

    start_us, end_us = step["start_us"], step["start_us"] + step["length_us"]
    x = min(x_of(start_us), right - 3)
    opacity = 0.3 if start_us > last or end_us < first else 1
    drawing.raw(
        f'<rect x="{x:.1f}" y="{top + 6:g}" width="{max(3, x_of(end_us) - x):.1f}" height="11" '
        f'rx="2" fill="{colour}" opacity="{opacity}"/>'
    )


def _chain(drawing: Drawing, processes: list[Mapping[str, Any]], top: float) -> float:
    """Draw the processes, each started by the one before it, and return where they end."""
    room = drawing.width - _PAD
    columns = min(max(4, len(processes)), room // _PROCESS_MIN_WIDTH)
    width = room // columns - _PROCESS_GAP
    bottom = top
    for number, process in enumerate(processes):
        row, column = divmod(number, columns)
        x, y = _PAD + column * (width + _PROCESS_GAP), top + row * (_PROCESS_HEIGHT + 8)
        colour = COLOURS.get({"container": "child"}.get(process["role"], process["role"]), PLAIN)
        drawing.raw(f"<g><title>{escape(process['text'])}</title>")
        box(drawing, x, y, width, _PROCESS_HEIGHT, colour, tint=0.08, radius=8)
        drawing.text(x + 8, y + 18, process["role"], size=13, classes="b")
        drawing.text(x + 8, y + 34, fit(process["text"], width - 8))
        inside = f" = PID {process['inside']} inside" if process["inside"] is not None else ""
        pid = "has ended already" if process["pid"] is None else f"PID {process['pid']}{inside}"
        drawing.text(x + 8, y + 50, pid, size=11, classes="s")
        drawing.raw("</g>")
        if number < len(processes) - 1:
            middle = y + _PROCESS_HEIGHT / 2
            arrow(drawing, (x + width + 3, middle), (x + width + _PROCESS_GAP - 3, middle))
        bottom = y + _PROCESS_HEIGHT + 8
    return bottom
