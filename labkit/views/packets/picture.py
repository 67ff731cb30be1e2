"""The packets view's text and static drawing. The widget reuses the path drawing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.views.common.svg import Drawing, fit, fit_name
from labkit.views.packets.selection import is_request_target, send_request
from labkit.views.packets.state import FIELDS, newest, no_capture_error, packets_state

if TYPE_CHECKING:
    from labkit.client import LabClient


_WIDTH, _PAD, WAY_HEIGHT = 920, 18, 118
_LOST, _REWRITTEN, _GOOD = "#D55E00", "#E69F00", "#0072B2"
_COLUMNS = {"mac": 256, "source": 496, "target": 674, "ttl": 864}
_STEPS_MAX, _LISTED_MAX = 24, 12


# -- text -----------------------------------------------------------------------------------------


def describe(state: Mapping[str, Any]) -> str:
    """Return the view as text, for screen readers and terminals."""
    lines = [f"{state['title']}: {'; '.join(state['facts'])}."]
    journey = state["journey"]
    if journey is None:
        return "\n".join([*lines, "Nothing was seen."])
    lines += ["", journey["summary"], journey["outcome"], ""]
    direction = "there"
    for number, step in enumerate(journey["steps"], 1):
        if step["way"] != direction:
            direction = step["way"]
            lines += ["", f"The answer: {journey['answer']}", ""]
        station = journey["stations"][step["at"]]
        lost = "  ✗ LOST HERE" if step["lost"] else ""
        lines.append(f"{number:>3}  {station['owner']}, {station['name']}{lost}")
        lines.append(f"     {step['say']}")
        headers = step["headers"]
        lines.append(
            "     " + "  ".join(f"{title} {headers[key]}" for key, title in FIELDS if headers[key])
        )
        for key, title in FIELDS:
            if key in step["changed"]:
                lines.append(f"     new: {title} {step['changed'][key]} ⇒ {headers[key] or 'none'}")
        lines += [f"     rule: {_format_rule(rule)}" for rule in step["rules"]]
    if len(state["packets"]) > 1:
        lines += ["", "All packets:"]
        for packet in state["packets"]:
            mark = {"lost": "  ✗ lost", "rewritten": "  ⇄ rewritten"}.get(packet["mark"], "")
            lines.append(f"  {packet['time']}  {packet['summary']}{mark}")
    return "\n".join(lines)


def _format_rule(rule: Mapping[str, Any]) -> str:
    meaning = f" ({rule['meaning']})" if rule["meaning"] else ""
    return f"{rule['chain']}: {rule['text']}{meaning}"


# -- the way --------------------------------------------------------------------------------------


def station_positions(journey: Mapping[str, Any]) -> list[float]:
    """Return the x position of each station, from left to right."""
    count = len(journey["stations"])
    slot = (_WIDTH - 2 * _PAD) / max(count, 4)
    left = (_WIDTH - slot * count) / 2
    return [round(left + slot * (number + 0.5), 1) for number in range(count)]


def draw_path(drawing: Drawing, journey: Mapping[str, Any], top: float) -> None:
    stations, at = journey["stations"], station_positions(journey)
    slot = at[1] - at[0] if len(at) > 1 else 180.0
    y = top + 58
    for first, last in _frames(stations):
        x, width = at[first] - slot / 2 + 4, at[last] - at[first] + slot - 8
        group = stations[first]["group"]
        drawing.rect(
            x, top + 2, width, 104, radius=10,
            stroke=_GOOD if group == "container" else "var(--line)",
            fill="none" if group == "ghost" else "var(--panel)",
            stroke_width=1.6 if group == "container" else 1, dash="5 4" if group == "ghost" else "",
        )  # fmt: skip
        drawing.text(
            x + 10, top + 21, fit_name(stations[first]["owner"], width - 16), size=12, classes="b"
        )
    lost = next((step["at"] for step in journey["steps"] if step["lost"]), None)
    changed = {
        step["at"] for step in journey["steps"] if {"source", "target"} & set(step["changed"])
    }
    end = max(step["at"] for step in journey["steps"])
    if end:
        drawing.rect(at[0], y - 1.2, at[end] - at[0], 2.4, fill="var(--soft)", radius=1)
    for number, station in enumerate(stations):
        _station(drawing, station, at[number], y, rewrites=number in changed)
        drawing.text(
            at[number], y + 34, fit(station["name"], slot - 8, 10.5, mono=True), size=10.5,
            classes="m", anchor="middle",
        )  # fmt: skip
        if number == lost:
            drawing.raw(
                f'<path d="M{at[number] - 11:g} {y - 11:g}l22 22m0 -22l-22 22" fill="none" '
                f'stroke="{_LOST}" stroke-width="5" stroke-linecap="round"/>'
            )


def _frames(stations: Sequence[Mapping[str, Any]]) -> list[tuple[int, int]]:
    """Return the index ranges of consecutive stations with the same owner."""
    runs: list[tuple[int, int]] = []
    for number, station in enumerate(stations):
        if runs and stations[runs[-1][0]]["owner"] == station["owner"]:
            runs[-1] = runs[-1][0], number
        else:
            runs.append((number, number))
    return runs


def _station(
    drawing: Drawing, station: Mapping[str, Any], x: float, y: float, *, rewrites: bool
) -> None:
    """Draw a station: round for an interface, wide for a bridge, a diamond for host rules."""
    colour = _REWRITTEN if rewrites else "var(--back)"
    edge = "var(--fg)"
    match station["kind"]:
        case "host":
            drawing.raw(
                f'<path d="M{x:g} {y - 17:g}l17 17l-17 17l-17 -17z" fill="{colour}" '
                f'stroke="{edge}" stroke-width="1.6"/>'
            )
            if rewrites:
                drawing.text(x, y + 4.5, "⇄", size=14, classes="b", fill="#111", anchor="middle")
        case "bridge" | "switch":
            dash = "4 3" if station["kind"] == "switch" else ""
            drawing.rect(
                x - 21, y - 10, 42, 20, fill=colour, stroke=edge, radius=4, dash=dash,
                stroke_width=1.6,
            )  # fmt: skip
        case _:
            drawing.rect(x - 9, y - 9, 18, 18, fill=colour, stroke=edge, radius=9, stroke_width=1.6)


def path_svg(journey: Mapping[str, Any]) -> str:
    """Return the SVG of the stations, over which the widget moves the packet."""
    drawing = Drawing(_WIDTH, journey["summary"], journey["outcome"])
    draw_path(drawing, journey, 4)
    return drawing.document(WAY_HEIGHT - 4)


# -- the whole picture ----------------------------------------------------------------------------


def draw(state: Mapping[str, Any]) -> str:
    """Return the view as an SVG document."""
    drawing = Drawing(_WIDTH, state["title"], describe(state))
    drawing.heading(_PAD, 32, state["title"], " · ".join(state["facts"]))
    journey = state["journey"]
    if journey is None:
        drawing.text(_PAD, 66, "Nothing was seen.", size=13)
        return drawing.document(86)
    drawing.text(_PAD, 62, fit(journey["summary"], 880, 14), size=14, classes="b")
    y = 82.0
    for line in _wrapped(journey["outcome"], 140):
        drawing.text(_PAD, y, line, size=12.5, fill=_LOST if journey["lost"] else "")
        y += 17
    draw_path(drawing, journey, y)
    y = _ladder(drawing, journey, y + WAY_HEIGHT + 8)
    y = _others(drawing, state, y + 10)
    return drawing.document(y + 8)


def _wrapped(text: str, width: int) -> list[str]:
    from textwrap import wrap

    return wrap(text, width) or [""]


def _ladder(drawing: Drawing, journey: Mapping[str, Any], y: float) -> float:
    """Draw the headers at each step, highlighting the changes."""
    for key, title in FIELDS:
        drawing.text(_COLUMNS[key], y + 10, title, size=11, classes="s")
    y += 18
    way = "there"
    for number, step in enumerate(journey["steps"][:_STEPS_MAX], 1):
        if step["way"] != way:
            way = step["way"]
            drawing.text(_PAD, y + 18, fit(f"The answer:  {journey['answer']}", 880, 13), size=13,
                         classes="b")  # fmt: skip
            y += 30
        y = _rung(drawing, journey["stations"][step["at"]], step, number, y)
    if later := journey["steps"][_STEPS_MAX:]:
        drawing.text(_PAD, y + 16, f"and {len(later)} more steps, in the live view", classes="s")
        y += 24
    return y


def _rung(
    drawing: Drawing, station: Mapping[str, Any], step: Mapping[str, Any], number: int, y: float
) -> float:
    height = 25 + 15 * len(step["rules"])
    edge = _LOST if step["lost"] else "var(--line)"
    drawing.rect(
        _PAD, y, _WIDTH - 2 * _PAD, height, fill="var(--panel)", stroke=edge, radius=6,
        stroke_width=2 if step["lost"] else 1,
    )  # fmt: skip
    mark = "✗" if step["lost"] else str(number)
    drawing.text(_PAD + 8, y + 17, mark, classes="b", fill=_LOST if step["lost"] else "")
    drawing.text(_PAD + 34, y + 17, fit_name(station["owner"], 78, 11.5), size=11.5, classes="b")
    drawing.text(
        _PAD + 114, y + 17, fit(station["name"], 126, 10.5, mono=True), size=10.5, classes="m"
    )
    for key, _ in FIELDS:
        value = step["headers"][key]
        x = _COLUMNS[key]
        if key in step["changed"] and value:
            width = len(value) * 6.05 + 8
            drawing.rect(x - 4, y + 5, width, 16, fill=_REWRITTEN, radius=4)
        ink = "#111111" if key in step["changed"] and value else ""
        drawing.text(x, y + 17, value, size=10, classes="m", fill=ink)
    for index, rule in enumerate(step["rules"]):
        line = y + 32 + 15 * index
        drawing.text(_PAD + 34, line, fit(rule["chain"], 80, 10.5), size=10.5, classes="s")
        drawing.text(
            _PAD + 114, line, fit(_rule_label(rule), 760, 10.5), size=10.5,
            fill=_LOST if rule["verdict"] == "drop" else "",
        )  # fmt: skip
    return y + height + 4


def _rule_label(rule: Mapping[str, Any]) -> str:
    return f"{rule['text']}   —   {rule['meaning']}" if rule["meaning"] else rule["text"]


def _others(drawing: Drawing, state: Mapping[str, Any], y: float) -> float:
    """Draw a short list of all packets."""
    packets = state["packets"]
    if len(packets) < 2:
        return y
    drawing.text(_PAD, y + 12, "All packets", size=13, classes="b")
    y += 20
    for packet in packets[:_LISTED_MAX]:
        chosen = packet["id"] == state["chosen"]
        drawing.text(_PAD + 4, y + 13, packet["time"], size=10.5, classes="m s")
        style = "m b" if chosen else "m"
        drawing.text(
            _PAD + 84,
            y + 13,
            fit(packet["summary"], 690, 10.5, mono=True),
            size=10.5,
            classes=style,
        )
        mark = {"lost": "✗ lost", "rewritten": "⇄ rewritten"}.get(packet["mark"], "")
        drawing.text(_WIDTH - _PAD, y + 13, mark, size=10.5, anchor="end",
                     fill=_LOST if packet["mark"] == "lost" else "")  # fmt: skip
        y += 17
    more = len(packets) - _LISTED_MAX + state["more"]
    if more > 0:
        drawing.text(_PAD + 84, y + 13, f"and {more} more", size=10.5, classes="s")
        y += 17
    return y


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the requested capture, or of the newest."""
    selector = words[0] if words else ""
    identifier = newest(client.json("GET", "/v1/captures"), selector)
    if is_request_target(selector):
        identifier = send_request(client, selector)
    if identifier is None:
        raise no_capture_error(selector)
    state = packets_state(client.json("GET", f"/v1/captures/{identifier}/flows"))
    return draw(state), describe(state)
