"""The cards of the objects view: an owner with its count, a node, a Pod, and a verdict."""

from __future__ import annotations

from collections.abc import Sequence
from textwrap import wrap

from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.buttons import text_button
from labkit.views.common.svg import Shapes, fit
from labkit.views.objects.records import kind_of, name_of, node_trouble, pod_status_label

OWNER_H, NOTE_H, SMALL_POD_H, CONTAINER_H, CHIP_H = 48, 46, 20, 18, 18
_SLOT, _SLOTS_MAX = 34, 14
_WAITING = ("Running", "Pending", "ContainerCreating", "PodInitializing")
_AIM = "Keep as many Pods as the ReplicaSet wants, and give each of them a node."
_LEAVING = ("Terminating", "Completed")


def owner_card(
    owner: JsonDict, pods: Sequence[JsonDict], width: float, *, has_slots: bool, is_manual: bool
) -> Shapes:
    """Draw a workload, ReplicaSet or Job. Its slots compare the Pods that count with its wish."""
    facts, shapes = owner["facts"], Shapes()
    diagram.box(shapes, 0, 0, width, OWNER_H, diagram.CONTROL, dashed=owner["is_ending"], radius=10)
    ready = sum(pod["facts"]["ready"] for pod in pods)
    count = f"wants {facts['wanted']}, counts {len(pods)}, {ready} ready"
    count += " · paused" if facts["is_paused"] else ""
    button_width = 122 if is_manual else 0
    room = (0.48 if is_manual else 0.55) * (width - button_width) if has_slots else width - 20
    details = [", ".join(facts["images"]), f"rev. {facts['rollout']}" if facts["rollout"] else ""]
    label = " · ".join(
        [f"{kind_of(owner)} {_short_name(name_of(owner), 12)}", *filter(None, details)]
    )
    shapes.text(10, 20, fit(label, room - 10, 13.5), size=13, classes="b")
    shapes.text(10, 38, count, size=13)
    if has_slots:
        _slots(shapes, owner, pods, room, width - room - button_width)
        text_button(shapes, width - 118, OWNER_H / 2 + 3, f"create {owner['uid']}", "Create a Pod")
    return shapes


def _slots(
    shapes: Shapes, owner: JsonDict, pods: Sequence[JsonDict], x: float, room: float
) -> None:
    """Draw a square for each Pod, and an empty one for each that is missing."""
    wanted = owner["facts"]["wanted"]
    count = max(wanted, len(pods))
    if not 0 < count <= _SLOTS_MAX:
        return
    pitch = min(_SLOT, room / count)
    size, ready_first = pitch - 5, sorted(pods, key=lambda pod: not pod["facts"]["ready"])
    for number in range(count):
        left, top = x + number * pitch, (OWNER_H - size) / 2 + 3
        shapes.rect(left, top, size, size, fill="var(--back)")
        if number >= len(pods):
            diagram.box(shapes, left, top, size, size, diagram.BAD, dashed=True, tint=0)
            continue
        colour, sign = _look(ready_first[number])
        if number >= wanted:
            colour, sign = diagram.BAD, "+1"
        diagram.box(shapes, left, top, size, size, colour, tint=0.35)
        if size > 20:
            middle = left + size / 2
            shapes.text(middle, OWNER_H / 2 + 8, sign, size=14, classes="b", anchor="middle")


def node_card(name: str, node: JsonDict | None, width: float, height: float) -> Shapes:
    """Draw a node, with what keeps Pods away from it."""
    shapes, trouble = Shapes(), node_trouble(node) if node else ""
    colour = diagram.BAD if trouble else diagram.WORK
    diagram.box(shapes, 0, 0, width, height, colour, tint=0.1, radius=10)
    shapes.text(10, 20, fit(name, width - 16, 14), size=14, classes="b")
    if node and trouble:
        text = f"✕ taint {trouble}" if node["facts"]["ready"] else f"✕ {trouble}"
        left = 20 + 8.5 * len(name)
        shapes.text(left, 21, fit(text, width - left - 4, 13), size=12.5, classes="b")
    return shapes


def tray_card(width: float, height: float, note: str, *, is_empty: bool) -> Shapes:
    """Draw the place of the Pods that have no node yet."""
    shapes = Shapes()
    diagram.box(shapes, 0, 0, width, height, diagram.DATA, tint=0.1 if is_empty else 0.2, radius=10)
    shapes.text(10, 24, "Waiting for a node", size=13, classes="b")
    shapes.text(10, 42, note, size=13)
    return shapes


def component_chip(label: str, *, is_off: bool) -> Shapes:
    """Draw the name of a program that acts on the objects. Its right edge is at 0."""
    shapes, text = Shapes(), f"{label}: off, your job" if is_off else label
    width, dash = 6.3 * len(text) + 20, "4 3" * is_off
    shapes.rect(
        -width, 0, width, CHIP_H, fill="var(--back)", stroke="var(--soft)", dash=dash, radius=9
    )
    shapes.text(-width / 2, 13, text, anchor="middle")
    return shapes


def small_pod_card(pod: JsonDict, width: float) -> Shapes:
    """Draw one of many Pods."""
    shapes = Shapes()
    diagram.box(shapes, 0, 0, width, SMALL_POD_H, _look(pod)[0], dashed=pod["is_ending"])
    shapes.text(width / 2, 14.5, name_of(pod)[-5:], classes="m", anchor="middle")
    return shapes


def pod_card(
    pod: JsonDict, size: tuple[float, float], note: str, *, is_counted: bool, lists_containers: bool
) -> Shapes:
    """Draw a Pod. `note` follows its status."""
    facts, shapes = pod["facts"], Shapes()
    listed = facts["containers"] if lists_containers else []
    (width, height), (colour, sign) = size, _look(pod)
    middle = (height - CONTAINER_H * len(listed)) / 2
    shapes.rect(0, 0, width, height, fill="var(--back)", radius=8)
    colour = colour if is_counted else diagram.PLAIN
    diagram.box(shapes, 0, 0, width, height, colour, dashed=not is_counted, radius=8)
    shapes.text(
        9, middle - 4, _short_name(name_of(pod), int((width - 32) / 8)), size=12.5, classes="b"
    )
    status = pod_status_label(pod)
    if status == "Running" and not facts["ready"]:
        ready = sum(container["ready"] for container in facts["containers"])
        status = f"Running, {ready}/{len(facts['containers'])} ready"
    line = f"{sign} {status}" if 7 * len(status) + 32 < width else status
    # A Pod that does not count is there for its note. Any other keeps its status whole.
    if note and not is_counted and not pod["is_ending"]:
        line = note
    elif note and 6.6 * len(f"{line} · {note}") < width - 8:
        line += f" · {note}"
    shapes.text(9, middle + 13, fit(line, width + 12))
    for number, container in enumerate(listed):
        restarts = f", restart {container['restarts']}" if container["restarts"] else ""
        text = f"• {container['name']}: {container['state']}{restarts}"
        shapes.text(9, middle + 31 + CONTAINER_H * number, fit(text, width - 10), classes="s")
    return shapes


def verdict_card(verdict: str, width: float) -> Shapes:
    """Draw the judgement on the last move, or without one the aim of the game."""
    shapes = Shapes()
    colour = {"✓": diagram.WORK, "": diagram.PLAIN}.get(verdict[:1], diagram.DATA)
    shapes.rect(0, 0, width, NOTE_H, fill=f"{colour}2e", radius=8)
    lines = wrap(verdict or _AIM, int((width - 24) / 7.7), max_lines=2, placeholder="…")
    for number, line in enumerate(lines):
        y = NOTE_H / 2 + 13 - 8.5 * len(lines) + 17 * number
        shapes.text(12, y, line, size=13, classes="b" if verdict else "")
    return shapes


def _short_name(name: str, length: int) -> str:
    """Shorten a generated name to its beginning and its random ending."""
    if len(name) <= length:
        return name
    return f"{name.partition('-')[0][: max(1, length - 7)]}…{name[-5:]}"


def _look(pod: JsonDict) -> tuple[str, str]:
    """Return the colour and the sign of a Pod that serves, waits, leaves or has failed."""
    status = pod_status_label(pod)
    if status == "Running" and pod["facts"]["ready"]:
        return diagram.WORK, "✓"
    if status in _LEAVING:
        return diagram.PLAIN, "\N{EN DASH}"
    return (diagram.DATA, "…") if status in _WAITING else (diagram.BAD, "✕")
