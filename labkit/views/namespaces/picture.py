"""The namespaces view's text and static drawing.

The drawing is a map of nested regions (regions.py) above the comparison of one process's view with
the host's (comparison.py). The live widget shows the same parts, and lets the reader choose the
process.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from textwrap import wrap
from typing import TYPE_CHECKING, Any

from labkit.views.common.frames import WIDTH, Placed, ShapePool
from labkit.views.common.svg import Drawing, fit_name
from labkit.views.namespaces.comparison import (
    comparison_lines,
    draw_comparison,
    draw_plumbing,
    with_host_of,
)
from labkit.views.namespaces.confinement import (
    HEIGHT,
    confinement_lines,
    draw_confinement,
)
from labkit.views.namespaces.guest import find_guest
from labkit.views.namespaces.regions import ROOMY_MAX, draw_map, draw_tiles, title_of
from labkit.views.namespaces.selection import (
    ALL,
    cases_of,
    locate,
    named_case,
    started_last,
)
from labkit.views.namespaces.state import distinct_colours, is_pause, namespaces_state, pod_key
from labkit.views.namespaces.walls import describe_walls, draw_walls

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.views.common.base import Pane


_ROOT_PLACES = {
    "host": "the host’s",
    "below": "one of the host’s directories",
    "apart": "the top of its own mounts",
}

# -- text ---------------------------------------------------------------------------------------


def describe(state: Mapping[str, Any], wanted: str = "") -> str:
    """Return the view of `wanted`, or of everything, as text for screen readers and terminals."""
    groups = named_case(state, wanted) or state["groups"]
    lines = [f"Namespaces on host {state['host']['name']}: {_counts(state['groups'])}."]
    inodes = ", ".join(f"{kind} {inode}" for kind, inode in state["host"]["namespaces"].items())
    lines += ["", f"host {state['host']['name']}: {inodes}"]
    lines += _text_table(state["host"]["processes"], inside=False)
    for group in groups:
        image = f" ({group['image']})" if group["image"] else ""
        image += f" of pod {group['pod']}" if group["pod"] else ""
        lines += ["", f"{group['kind']} {group['name']}{image}: {_sharing_sentence(group)}"]
        lines += _text_table(group["processes"], inside=True)
        main = next(process for process in group["processes"] if process["pid"] == group["main"])
        lines += comparison_lines(with_host_of(state, group), main)
        lines += (
            [f"  root directory: {_ROOT_PLACES[group['root']['place']]}"] if group["root"] else []
        )
        lines += confinement_lines(group["confinement"])
    if unlisted := [group for group in state["groups"] if group not in groups]:
        lines += ["", f"Also on this host, and not listed: {_counts(unlisted)}."]
    if elsewhere := _elsewhere(state):
        lines += ["", elsewhere]
    if state["others"]:
        lines += ["", f"{state['others']} other processes of this machine are not listed."]
    if state.get("error"):
        lines += ["", f"Not up to date: {state['error']}"]
    return "\n".join(lines)


def _elsewhere(state: Mapping[str, Any]) -> str:
    """Return what runs on the lab's other hosts and how to see it, or "" if nothing does."""
    hosts = {name: runs for name, runs in state["hosts"] if runs and name != state["host"]["name"]}
    if not hosts:
        return ""
    summaries = "; ".join(f"{summary} on {name}" for name, summary in hosts.items())
    return f"Not on this host: {summaries}. To see one: %lab view namespaces {next(iter(hosts))}"


def _counts(groups: Iterable[Mapping[str, Any]]) -> str:
    kinds = [group["kind"] for group in groups]
    parts = []
    for kind, plural in (("box", "boxes"), ("container", "containers"), ("task", "tasks")):
        if count := kinds.count(kind):
            parts.append(f"{count} {kind if count == 1 else plural}")
    return " and ".join(parts) or "no container and no box"


def _sharing_sentence(group: Mapping[str, Any]) -> str:
    own = [f"{t['kind']} {t['inode']}" for t in group["tiles"] if t["state"] == "own"]
    host = [t["kind"] for t in group["tiles"] if t["state"] == "host"]
    parts = [f"its own {', '.join(own)}"] if own else []
    parts += [
        f"{t['kind']} {t['inode']} shared with {', '.join(t['with'])}"
        for t in group["tiles"]
        if t["state"] == "shared"
    ]
    if host:
        parts.append(f"shared with the host: {', '.join(host)}")
    return "; ".join(parts)


def _text_table(processes: list[dict[str, Any]], *, inside: bool) -> list[str]:
    if not processes:
        return ["  no process"]
    lines = [
        "  PID outside  PID inside  USER        COMMAND"
        if inside
        else "  PID      USER        COMMAND"
    ]
    for process in processes:
        command = "  " * process["depth"] + process["command"]
        if process["differs"]:
            command += f"  [differs: {', '.join(process['differs'])}]"
        if inside:
            inner_pid = "-" if process["inside"] is None else str(process["inside"])
            lines.append(
                f"  {process['pid']:<11}  {inner_pid:<10}  {process['user']:<10}  {command}"
            )
        else:
            lines.append(f"  {process['pid']:<7}  {process['user']:<10}  {command}")
    return lines


# -- the drawing --------------------------------------------------------------------------------

_PAD = 14
_WALLS_WIDTH_MAX, _WALLS_MAX = 760, 6
_CARD = (WIDTH - _PAD) / 2


def scene(state: Mapping[str, Any], wanted: str = "") -> dict[str, Any]:
    """Return the whole map, a comparison for each process on it, and the one to show first.

    `cases` has a smaller map for each container, pod or task. The view opens on `opening`: the case
    that is named `wanted`, or else all of many containers, what was started last, or the simplest.
    """
    pool, natural = ShapePool(), cases_of(state)
    opening = _opening(state, wanted, natural)
    state = {**state, "colours": distinct_colours(state, [*natural, opening])}
    is_crowded = (
        sum(group["kind"] not in ("box", "testbed") for group in state["groups"]) > ROOMY_MAX
    )
    placements, height = (draw_tiles if is_crowded else draw_map)(state, pool)
    cases = [_case(state, groups, pool) for groups in natural]
    opening_case = cases[natural.index(opening)] if opening in natural else None
    if opening and opening_case is None:
        title = ", ".join(wanted.split()) if named_case(state, wanted) else "Started last"
        opening_case = {**_case(state, opening, pool), "key": "recent", "title": title}
        cases.append(opening_case)
    comparisons = _comparisons(state, [placements, *(case["map"] for case in cases)], pool)
    first_name = wanted.partition(" ")[0]
    for group in opening:
        is_wanted = group["name"] == first_name or group["id"] == f"container:{first_name}"
        if opening_case and is_wanted and f"pid:{group['main']}" in comparisons:
            opening_case["first"] = f"pid:{group['main']}"
    recent = started_last(natural)
    return {
        "parts": pool.parts,
        "map": placements,
        "height": height,
        "comparisons": comparisons,
        "first": _first(
            _self_built(state) or (recent[0] if recent else state["groups"]), placements
        ),
        "cases": cases,
        "opening": opening_case["key"] if opening_case else ALL,
        # A learner who builds a container by hand works on its mounts and veth pairs.
        "shows_plumbing": any(group["kind"] in ("box", "testbed") for group in state["groups"]),
    }


def plans(
    state: Mapping[str, Any], drawn: Mapping[str, Any], pane: Pane, *, has_guest_slot: bool = False
) -> dict[str, Any]:
    """Return the walls of each group, for each case of the scene `drawn` and for all groups."""
    pool, by_id = ShapePool(), {group["id"]: group for group in state["groups"]}
    cases = {case["key"]: [by_id[key] for key in case["ids"]] for case in drawn["cases"]}
    size, by_key = (min(pane.width, _WALLS_WIDTH_MAX), pane.height), {}
    for key, members in (cases | {ALL: state["groups"]}).items():
        guest = find_guest(members)
        groups = sorted(members, key=lambda group: (group["kind"] != "box", group is guest))
        by_key[key] = [
            {
                "id": group["id"],
                "title": f"The walls around the {group['kind']} {group['name']}"
                + (f" of Pod {group['pod']}" if group["pod"] else ""),
                "say": describe_walls(group),
                **draw_walls(
                    state, group, groups, pool, size, has_guest_slot=has_guest_slot
                )._asdict(),
            }
            for group in groups[:_WALLS_MAX]
        ]
    return {"parts": pool.parts, "by_key": by_key}


def _self_built(state: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [group for group in state["groups"] if group.get("testbed")]


def _opening(
    state: Mapping[str, Any], wanted: str, cases: list[list[Mapping[str, Any]]]
) -> list[Mapping[str, Any]]:
    """Return the groups on which the view opens, or none for the whole host."""
    if named := named_case(state, wanted):
        return named
    started = [
        group for group in state["groups"] if group["started_at_s"] and not group["is_system"]
    ]
    # A learner's own containers are there to be compared with Docker's.
    if not cases or wanted == ALL or _self_built(state) or len(started) > ROOMY_MAX:
        return []
    return [group for groups in started_last(cases)[::-1] for group in groups] or cases[0]


def _comparisons(
    state: Mapping[str, Any], maps: Iterable[list[Placed]], pool: ShapePool
) -> dict[str, Any]:
    """Draw what each process on the maps sees, by its key."""
    keys = {placed.key for placements in maps for placed in placements}
    comparisons = {}
    for group in state["groups"]:
        compared = with_host_of(state, group)
        for process in group["processes"]:
            if (key := f"pid:{process['pid']}") not in keys:
                continue
            shapes, height = draw_comparison(compared, group, process)
            plumbing, plumbing_height = draw_plumbing(compared, process)
            label = f"What {process['name']} in {group['name']} sees, beside the host’s view."
            comparisons[key] = {
                "part": pool.add(shapes),
                "height": height,
                "plumbing": {"part": pool.add(plumbing), "height": plumbing_height},
                "label": " ".join([label, *comparison_lines(compared, process)]),
            }
    return comparisons


def _case(
    state: Mapping[str, Any], groups: list[Mapping[str, Any]], pool: ShapePool
) -> dict[str, Any]:
    placements, height = draw_map({**state, "groups": groups}, pool)
    return {
        "key": _key(groups),
        "title": title_of(groups),
        "names": [group["pod"] or group["name"] for group in groups],
        "ids": [group["id"] for group in groups],
        "map": placements,
        "height": height,
        "first": _first(groups, placements),
    }


def _key(groups: list[Mapping[str, Any]]) -> str:
    return str(pod_key(groups[0]) or groups[0]["id"])


def _first(groups: Iterable[Mapping[str, Any]], placements: list[Placed]) -> str:
    """Return the key of the most isolated process; of equals, the topmost is in sight."""
    isolation = {f"pid:{group['main']}": group["own"] for group in groups if not is_pause(group)}
    chips = [placed for placed in placements if placed.key.startswith("pid:")]
    chips.sort(key=lambda placed: (-isolation.get(placed.key, -1), placed.y))
    return chips[0].key if chips else ""


def draw(state: Mapping[str, Any], wanted: str = "") -> str:
    """Return the view as an SVG document."""
    drawing = Drawing(WIDTH + 2 * _PAD, "Namespaces view", describe(state, wanted))
    drawing.text(_PAD, 28, "Namespaces", size=17, classes="b")
    drawn = scene(state, wanted)
    if wanted:
        drawn |= next((case for case in drawn["cases"] if case["key"] == drawn["opening"]), {})
    placements, y = list(drawn["map"]), drawn["height"] + 6
    if comparison := drawn["comparisons"].get(drawn["first"]):
        placements.append(("comparison", comparison["part"], 0, y))
        y += comparison["height"]
        placements.append(("plumbing", comparison["plumbing"]["part"], 0, y))
        y += comparison["plumbing"]["height"]
    for _, part, left, top in placements:
        at = f"{left + _PAD:g} {top + 40:g}"
        drawing.raw(f'<g transform="translate({at})">{drawn["parts"][part]}</g>')
    groups = named_case(state, wanted) or state["groups"]
    confined = [group for group in groups if group["confinement"]]
    y += 48
    for line in wrap(_elsewhere(state), 140) if wanted in ("", ALL) else ():
        drawing.text(_PAD, y + 12, line, classes="s")
        y += 18
    drawing.begin_details(y)
    for number, group in enumerate(confined):
        x, top = _PAD + number % 2 * (_CARD + _PAD), y + number // 2 * (HEIGHT + 30)
        name = f"{group['pod']}/{group['name']}" if group["pod"] else group["name"]
        title = f"Limits and privileges of {fit_name(name, _CARD - 190, 13)}"
        drawing.text(x, top + 18, title, size=13, classes="b")
        draw_confinement(drawing, group["confinement"], x, top + 25, _CARD - 10, group["colour"])
    return drawing.document(y + (len(confined) + 1) // 2 * (HEIGHT + 30) + 4)


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of everything on the host that `words` selects."""
    wanted = " ".join(words)
    state = namespaces_state(locate(client, wanted))
    return draw(state, wanted), describe(state, wanted)
