"""The cluster view as a drawing and as text: services, nodes, and the tasks on them.

A drawing is a list of positioned elements, for frames.py.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from textwrap import wrap
from typing import NamedTuple

from labkit.views.cluster.causes import replaced_task
from labkit.views.cluster.rows import Row, Rows, node_name, of_kind, task_name, tasks_of
from labkit.views.cluster.state import Moment
from labkit.views.common.frames import WIDTH
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Shapes, fit, fit_name

_PAD, _GAP, _COLUMNS_MAX = 8, 10, 3
_CARD_W_MIN, _WIDE_CARD_W = 180, 280
_HEAD_H, _LINE_H, _TWO_H = 46, 19, 36
_DETAIL_H, _CHARACTER_W = 15, 6.8
_SERVICE_H, _DENSE_SERVICE_H, _SPACIOUS_MAX = 26, 17, 6
_BOLD = 1.2
"""How much wider bold text is than `fit` assumes."""
_TASKS_MAX, _NODES_MAX, _SERVICES_MAX = 14, 60, 20
_STRIPES = [OKABE_ITO[name] for name in ("blue", "orange", "purple", "sky", "green", "yellow")]
_GOOD, _BUSY, _BAD = OKABE_ITO["green"], OKABE_ITO["orange"], OKABE_ITO["vermillion"]
_BAD_TEXT = f"color-mix(in srgb, {_BAD} 70%, var(--fg))"  # small letters need more contrast
_FAILED = ("failed", "rejected", "orphaned")
_GB = 10**9


class Piece(NamedTuple):
    """Shapes at a position; `key` identifies the object that they represent."""

    key: str
    x: float
    y: float
    shapes: Shapes


def piece_key(row_key: str) -> str:
    """Return the key of the piece that shows a row, such as `nodes/ID`."""
    kind, _, row_id = row_key.partition("/")
    return kind[0] + row_id


def draw(moment: Moment, width: int = WIDTH) -> tuple[list[Piece], float]:
    """Return the pieces of a moment, laid out for `width`, and their total height."""
    rows = moment.rows
    services, tasks = of_kind(rows, "services"), tasks_of(rows)
    stripes = {key: _STRIPES[number % len(_STRIPES)] for number, key in enumerate(services)}
    pieces: list[Piece] = []
    y = float(_PAD)
    for number, (key, service) in enumerate(
        sorted(services.items(), key=lambda item: item[1]["name"])
    ):
        if number == _SERVICES_MAX:
            y = _note(pieces, f"and {len(services) - number} more services: docker service ls", y)
            break
        service_tasks = [task for task in tasks.values() if task["service"] == key]
        pieces.append(
            Piece(f"s{key}", _PAD, y, _service(service, service_tasks, stripes[key], width))
        )
        y += _SERVICE_H if len(services) <= _SPACIOUS_MAX else _DENSE_SERVICE_H
    if not services:
        y = _note(pieces, "No service yet: docker service create --replicas 3 nginx", y)
    y = _nodes(pieces, moment, tasks, stripes, y + 8, width)
    unassigned = {key: task for key, task in tasks.items() if not task["node"]}
    for key, entry in sorted(unassigned.items(), key=lambda entry: task_name(entry[1], rows))[
        :_TASKS_MAX
    ]:
        stripe = stripes.get(entry["service"], "var(--soft)")
        pieces.append(Piece(f"t{key}", _PAD, y, _draw_unassigned_task(entry, rows, stripe, width)))
        y += _TWO_H + 4
    if len(unassigned) > _TASKS_MAX:
        count = len(unassigned) - _TASKS_MAX
        y = _note(pieces, f"Tasks without a node: {count} more, in docker service ps", y)
    return pieces, y


def _note(pieces: list[Piece], text: str, y: float) -> float:
    drawing = Shapes()
    drawing.text(4, 17, text, classes="s")
    pieces.append(Piece(f"note {text}", _PAD, y, drawing))
    return y + _SERVICE_H


def _row_box(drawing: Shapes, x: float, y: float, width: float, height: float) -> None:
    """Give a row without a border its extent, so that the outline of a change clears its text."""
    drawing.raw(
        f'<rect class="lk-row" x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}" '
        'fill="none"/>'
    )


def _nodes(
    pieces: list[Piece],
    moment: Moment,
    tasks: Mapping[str, Row],
    stripes: Mapping[str, str],
    y: float,
    width: int,
) -> float:
    """Draw node cards in rows, managers first, and return the next y position."""
    room = width - 2 * _PAD + _GAP
    columns = max(1, min(_COLUMNS_MAX, room // (_CARD_W_MIN + _GAP)))
    card_w = room / columns - _GAP
    nodes = sorted(
        of_kind(moment.rows, "nodes").items(),
        key=lambda entry: (entry[1]["role"] != "manager", entry[1]["name"]),
    )
    for begin in range(0, min(len(nodes), _NODES_MAX), columns):
        row_nodes = nodes[begin : min(begin + columns, _NODES_MAX)]
        lists = [_tasks(key, moment.rows, tasks, stripes, card_w) for key, _ in row_nodes]
        height = _HEAD_H + max(12, *(sum(tall for *_, tall in entry) + 8 for entry in lists))
        for column, ((key, node), task_lines) in enumerate(zip(row_nodes, lists, strict=True)):
            x = _PAD + column * (card_w + _GAP)
            here = [entry for entry in tasks.values() if entry["node"] == key]
            pieces.append(Piece(f"n{key}", x, y, _node(key, node, here, moment, card_w, height)))
            at = y + _HEAD_H
            for name, shapes, tall in task_lines:
                pieces.append(Piece(name, x, at, shapes))
                at += tall
        y += height + _GAP
    if len(nodes) > _NODES_MAX:
        y = _note(pieces, f"and {len(nodes) - _NODES_MAX} more nodes: docker node ls", y)
    return y


# -- a service ------------------------------------------------------------------------------------


def _desired_tasks(service: Row, tasks: list[Row]) -> int:
    """Return the desired task count; a global service has one per eligible node."""
    if service["mode"].startswith("global"):
        return sum(task["wanted"] or task["state"] == "complete" for task in tasks)
    return int(service["wanted"])


def _progress(service: Row, tasks: list[Row]) -> str:
    """Return text such as `3 of 5 run`, with the progress of any update."""
    is_job = service["mode"].endswith("-job")
    done = [task for task in tasks if task["state"] == ("complete" if is_job else "running")]
    desired = _desired_tasks(service, tasks)
    text = f"{len(done)} of {desired} {'done' if is_job else 'run'}"
    update = service["update"]
    if update in ("updating", "rollback_started"):
        new = sum(task["version"] == service["version"] for task in done)
        phase = "updating" if update == "updating" else "rolling back"
        text += f"  ·  {phase}: {new} of {desired} are new"
    elif update in ("paused", "rollback_paused"):
        text += f"  ·  paused: {service['message']}"
    return text


def _service(service: Row, tasks: list[Row], stripe: str, width: int) -> Shapes:
    drawing, share = Shapes(), width / WIDTH
    _row_box(drawing, -2, 5, width - 2 * _PAD + 4, 16)
    drawing.rect(0, 6, 5, 14, fill=stripe, radius=2)
    drawing.text(13, 18, fit(service["name"], (258 * share - 13) / _BOLD, 13), size=13, classes="b")
    drawing.text(266 * share, 18, fit(service["image"], 170 * share, 12), size=12, classes="s")
    desired = max(1, _desired_tasks(service, tasks))
    new = [task["version"] == service["version"] for task in tasks if task["state"] == "running"]
    x, bar_w = 450 * share, 80 * share
    drawing.rect(x, 8, bar_w, 9, fill="var(--panel)", stroke="var(--line)", radius=4)
    for count, colour in ((len(new), OKABE_ITO["sky"]), (sum(new), _GOOD)):
        if count:
            drawing.rect(x, 8, bar_w * min(1.0, count / desired), 9, fill=colour, radius=4)
    drawing.text(x + bar_w + 12, 18, fit(_progress(service, tasks), 365 * share, 12), size=12)
    return drawing


# -- a node ---------------------------------------------------------------------------------------


def _role_label(key: str, node: Row, moment: Moment) -> str:
    if node["role"] != "manager":
        return "worker"
    if key == moment.leader:
        return "leader"
    return "manager, away" if key in moment.lost else "manager"


def _state(node: Row, moment: Moment) -> str:
    labels = {"drain": "drained", "pause": "takes no new tasks"}
    phrases = [str(node["state"]), labels.get(node["availability"], "")]
    fault = moment.faults.get(node["name"], "").partition(" from ")[0]
    # "Down" is the truth about a dead node, but one that is cut off still runs its containers.
    if fault and (node["state"] != "down" or fault in ("cut off", "paused")):
        phrases.append(f"in fact {fault}")
    return ", ".join(filter(None, phrases))


def _resources(node: Row, tasks: list[Row]) -> str:
    active = [task for task in tasks if task["wanted"]]
    cpus, memory = sum(task["cpus"] for task in active), sum(task["memory"] for task in active)
    unit = "CPU" if node["cpus"] == 1 else "CPUs"
    text = f"{node['cpus']:g} {unit}, {node['memory'] / _GB:.3g} GB"
    if cpus or memory:
        text = f"reserved {cpus:g} of {node['cpus']:g} {unit}, "
        text += f"{memory / _GB:.2g} of {node['memory'] / _GB:.3g} GB"
    return text


def _node(
    key: str, node: Row, tasks: list[Row], moment: Moment, card_w: float, height: float
) -> Shapes:
    drawing = Shapes()
    is_up, role = node["state"] == "ready", _role_label(key, node, moment)
    drawing.rect(
        0.5,
        0.5,
        card_w - 1,
        height - 1,
        fill="var(--panel)" if is_up else "transparent",
        stroke="var(--line)" if is_up else _BAD,
        dash="" if is_up else "6 4",
        stroke_width=1 if is_up else 2,
        radius=9,
    )
    if card_w < _WIDE_CARD_W:
        role = role.removeprefix("manager, ")
    length = 7.0 * len(role) + 14
    name = fit_name(node["name"], card_w - length - 22, 14)
    drawing.text(12, 20, name, size=14, classes="b")
    leads = role == "leader"
    fill = OKABE_ITO["blue"] if leads else "var(--back)"
    edge = fill if leads else "var(--soft)"
    drawing.rect(card_w - length - 9, 7, length, 18, fill=fill, stroke=edge, radius=9)
    ink = "#ffffff" if leads else ""
    drawing.text(card_w - length / 2 - 9, 20, role, anchor="middle", fill=ink)
    state_text = _state(node, moment)
    resources = _resources(node, tasks)
    if state_text != "ready":
        fill = "" if is_up else _BAD_TEXT
        drawing.text(12, 38, fit(state_text, card_w - 24, 12), classes="b", fill=fill)
    elif card_w < _WIDE_CARD_W:
        short = resources.removeprefix("reserved ").replace(" of ", "/")
        drawing.text(12, 38, fit(short, card_w - 24, 12), classes="s")
    else:
        drawing.text(12, 38, fit(resources, card_w - 24, 12), classes="s")
    return drawing


# -- tasks ----------------------------------------------------------------------------------------


def _tasks(
    key: str, rows: Rows, tasks: Mapping[str, Row], stripes: Mapping[str, str], card_w: float
) -> list[tuple[str, Shapes, float]]:
    """Return the name, shapes and height of each line in a node's card.

    If not all tasks fit, those that are not running come first.
    """
    node_tasks = [(name, entry) for name, entry in tasks.items() if entry["node"] == key]
    order = sorted(
        node_tasks, key=lambda entry: (entry[1]["name"], entry[1]["slot"], entry[1]["made"])
    )
    if len(order) > _TASKS_MAX:
        running = [entry for entry in order if entry[1]["state"] == "running"]
        not_running = [entry for entry in order if entry[1]["state"] != "running"]
        order = [*not_running, *running][: _TASKS_MAX - 1]
    lines = [
        (
            f"t{name}",
            _task(entry, rows, stripes.get(entry["service"], "var(--soft)"), card_w),
            _task_height(entry, card_w),
        )
        for name, entry in order
    ]
    if len(order) < len(node_tasks):
        rest = Counter(entry["name"] for _, entry in node_tasks)
        rest.subtract(entry["name"] for _, entry in order)
        summary = ", ".join(f"{count} of {name}" for name, count in rest.items() if count)
        drawing = Shapes()
        drawing.text(30, 15, fit(f"and {summary}", card_w - 40, 12), classes="s")
        lines.append((f"m{key}", drawing, _LINE_H))
    return lines


def _detail_lines(task: Row, card_w: float) -> list[str]:
    if task["state"] == "running":
        return []
    return wrap(_condition(task), int((card_w - 42) / _CHARACTER_W), max_lines=3, placeholder="…")


def _task_height(task: Row, card_w: float) -> float:
    return _LINE_H + _DETAIL_H * len(_detail_lines(task, card_w))


def _origin(task: Row, rows: Rows) -> str:
    """Return the node from which a task's slot has moved without an update, or ""."""
    _, earlier = replaced_task(task, rows) or ("", None)
    if earlier is None or earlier["node"] in ("", task["node"]):
        return ""
    return node_name(rows, earlier["node"]) if earlier["version"] == task["version"] else ""


def _task(task: Row, rows: Rows, stripe: str, card_w: float) -> Shapes:
    drawing, height = Shapes(), _task_height(task, card_w) - 4
    _row_box(drawing, 6, 2, card_w - 11, height)
    drawing.rect(8, 2, 4, height, fill=stripe, radius=2)
    _mark(drawing, task["state"], 23, 10.5)
    name = fit_name(task_name(task, rows), card_w - 50, 12.5)
    drawing.text(34, 15, name, size=12.5, classes="b" if task["state"] != "running" else "")
    room = card_w - 46 - (7.2 if task["state"] == "running" else 8.2) * len(name)
    origin = _origin(task, rows)
    remark, classes = (f"← {origin}", "b") if origin else (task["image"], "s")
    if room > 5 * _CHARACTER_W:
        drawing.text(card_w - 8, 15, fit(remark, room, 12), classes=classes, anchor="end")
    fill = _BAD_TEXT if task["state"] in _FAILED else ""
    for number, line in enumerate(_detail_lines(task, card_w), 1):
        drawing.text(34, 15 + number * _DETAIL_H, line, fill=fill)
    return drawing


def _condition(task: Row) -> str:
    if task["state"] == "ready":
        return "ready, waiting to start"
    if task["state"] == "unheard":
        return "unknown: no heartbeat from its node"
    error = f": {task['error']}" if task["error"] else ""
    return f"{task['state']}{error}"


def _draw_unassigned_task(task: Row, rows: Rows, stripe: str, width: int) -> Shapes:
    drawing = Shapes()
    drawing.rect(
        0.5,
        0.5,
        width - 2 * _PAD - 1,
        _TWO_H + 1,
        stroke=_BUSY,
        dash="6 4",
        radius=7,
        stroke_width=1.5,
    )
    drawing.rect(8, 5, 4, _TWO_H - 8, fill=stripe, radius=2)
    _mark(drawing, task["state"], 23, 13)
    drawing.text(34, 17, f"{task_name(task, rows)} waits for a node", size=12.5, classes="b")
    drawing.text(34, 32, fit(task["error"] or task["state"], width - 70, 12))
    return drawing


def _mark(drawing: Shapes, state: str, x: float, y: float) -> None:
    """Draw a task's state marker, distinguishable by shape as well as colour."""
    if state in _FAILED:
        shape = f'<path d="M{x:g},{y - 6:g} l6.5,11.5 h-13 z" fill="{_BAD}"/>'
    elif state == "running":
        shape = f'<circle cx="{x:g}" cy="{y:g}" r="5" fill="{_GOOD}"/>'
    elif state == "unheard":
        shape = (
            f'<circle cx="{x:g}" cy="{y:g}" r="5" fill="none" stroke="var(--soft)" '
            'stroke-width="2"/>'
        )
    elif state == "complete":
        shape = (
            f'<circle cx="{x:g}" cy="{y:g}" r="6" fill="{_GOOD}"/><path fill="none" stroke="#fff" '
            f'stroke-width="1.8" d="M{x - 3:g},{y:g} l2.2,2.3 l4,-4.4"/>'
        )
    else:
        shape = (
            f'<circle class="busy" cx="{x:g}" cy="{y:g}" r="5" fill="none" stroke="{_BUSY}" '
            'stroke-width="2.5" stroke-dasharray="4 2.3"/>'
        )
    drawing.raw(shape)


# -- all of it ------------------------------------------------------------------------------------


def describe(moment: Moment) -> str:
    """Return the cluster as text, in the same order as the drawing."""
    rows = moment.rows
    services, tasks = of_kind(rows, "services"), tasks_of(rows)
    nodes = sorted(
        of_kind(rows, "nodes").items(),
        key=lambda entry: (entry[1]["role"] != "manager", entry[1]["name"]),
    )
    lines = [f"Cluster: {len(nodes)} nodes, {len(services)} services"]
    for key, entry in sorted(services.items(), key=lambda entry: entry[1]["name"]):
        service_tasks = [task for task in tasks.values() if task["service"] == key]
        lines.append(f"  {entry['name']} ({entry['image']}): {_progress(entry, service_tasks)}")
    lines += [
        f"  {task_name(entry, rows)} waits for a node: {entry['error'] or entry['state']}"
        for entry in tasks.values()
        if not entry["node"]
    ]
    for key, node in nodes:
        here = [entry for entry in tasks.values() if entry["node"] == key]
        facts = (
            f"{_role_label(key, node, moment)}, {_state(node, moment)}; {_resources(node, here)}"
        )
        lines += ["", f"{node['name']} ({facts})"]
        for entry in sorted(here, key=lambda entry: (entry["name"], entry["slot"], entry["made"])):
            lines.append(f"  {task_name(entry, rows):<16} {entry['image']:<20} {_condition(entry)}")
    return "\n".join(lines)
