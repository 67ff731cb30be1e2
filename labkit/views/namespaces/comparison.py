"""The system as one process sees it, beside the system as the host sees it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH
from labkit.views.common.svg import Shapes, fit, fit_name

_ASPECTS = {"pid": "Processes", "uts": "Host name", "net": "Interfaces", "mnt": "Mounts"}
_LINES_MAX = {"pid": 5, "uts": 1, "net": 3, "mnt": 3}
_PAIRS_MAX = 3
_LABKIT_ROLES = ("labkit", "anchor", "shim")
_LEFT, _GAP, _LINE = 110, 26, 17
_COLUMN = (WIDTH - _LEFT - _GAP - 2) / 2

Process = Mapping[str, Any]


class ListingLine(NamedTuple):
    """One line of a listing, such as a PID and its command, or an interface and its address."""

    name: str
    value: str
    is_chosen: bool = False


class Listing(NamedTuple):
    """The first entries of a namespace, and how many it has; none if it could not be read."""

    entries: list[ListingLine]
    total: int


class Aspect(NamedTuple):
    """One kind of namespace from both sides. `inside` is None if it is the host's namespace."""

    kind: str
    inside: Listing | None
    host: Listing


def with_host_of(state: Mapping[str, Any], group: Process) -> Mapping[str, Any]:
    """Return the state for comparing a group's processes: their testbed, if any, is the host."""
    for testbed in state["groups"]:
        if testbed["id"] == group.get("testbed"):
            groups = [other for other in state["groups"] if other["testbed"] == testbed["id"]]
            main = next(each for each in testbed["processes"] if each["pid"] == testbed["main"])
            host = {**testbed, "pid_level": len(main["chain"]) - 1}
            # Its PID 1 is labkit's, and is not listed.
            return {**state, "host": host, "groups": groups, "others": 1}
    return state


def aspects_of(state: Mapping[str, Any], process: Process) -> list[Aspect]:
    """Return the process tree, host name, interfaces and mounts, for `process` and the host."""
    everyone = {
        other["pid"]: other
        for group in (state["host"], *state["groups"])
        for other in group["processes"]
    }
    aspects = []
    for kind in _ASPECTS:
        host_inode = state["host"]["namespaces"].get(kind)
        inode = process["namespaces"].get(kind, host_inode)
        if kind == "pid":
            count, level = len(everyone) + state["others"], state["host"].get("pid_level", 0)
            inside, host = _process_trees(everyone, process, count, level)
        else:
            inside, host = _listing(state, kind, inode), _listing(state, kind, host_inode)
        aspects.append(Aspect(kind, None if inode == host_inode else inside, host))
    return aspects


def _listing(state: Mapping[str, Any], kind: str, inode: int | None) -> Listing:
    contents = state["contents"].get(f"{kind}:{inode}", {"entries": [], "count": 0})
    entries = [ListingLine(*entry) for entry in contents["entries"][: _LINES_MAX[kind]]]
    return Listing(entries, contents["count"])


def _process_trees(
    everyone: Mapping[int, Process], chosen: Process, host_count: int, host_level: int
) -> tuple[Listing, Listing]:
    """Return the processes of the PID namespace of `chosen`, and its ancestors on the host.

    labkit's own processes between the host's PID 1 and the container are left to the details.
    """
    limit = _LINES_MAX["pid"]
    inode = chosen["namespaces"].get("pid")
    members = [other for other in everyone.values() if other["namespaces"].get("pid") == inode]
    near = members[:limit] if chosen in members[:limit] else [*members[: limit - 1], chosen]
    lineage = [chosen]
    ancestor = everyone.get(chosen["ppid"])
    while ancestor and len(lineage) < limit:
        if ancestor["role"] not in _LABKIT_ROLES:
            lineage.insert(0, ancestor)
        ancestor = everyone.get(ancestor["ppid"])
    lineage += [other for other in everyone.values() if other["ppid"] == chosen["pid"]]

    def tree(processes: list[Process], level: int) -> list[ListingLine]:
        depths: dict[int, int] = {}
        entries = []
        for process in processes[:limit]:
            depth = depths[process["pid"]] = depths.get(process["ppid"], -1) + 1
            branch = "\N{NO-BREAK SPACE}" * 2 * (depth - 1) + "└ " if depth else ""
            is_chosen = process["pid"] == chosen["pid"]
            entries.append(
                ListingLine(str(process["chain"][level]), branch + process["command"], is_chosen)
            )
        return entries

    return Listing(tree(near, -1), len(members)), Listing(tree(lineage, host_level), host_count)


def comparison_lines(state: Mapping[str, Any], process: Process) -> list[str]:
    """Return the host name, interfaces and mounts that `process` sees, as lines of text."""

    def text(listing: Listing) -> str:
        entries = ", ".join(f"{entry.name} {entry.value}".strip() for entry in listing.entries)
        more = listing.total - len(listing.entries)
        return (entries or "not readable") + (f" and {more} more" if more else "")

    return [
        f"  {_ASPECTS[kind].lower()}: "
        + (f"{text(inside)} (host: {text(host)})" if inside else f"{text(host)} (the host’s)")
        for kind, inside, host in aspects_of(state, process)
        if kind != "pid"
    ] + [
        f"  veth pair: {inside} to {outside}, {bridge}"
        for inside, outside, bridge in _veth_pairs(state, process)
    ]


def _veth_pairs(state: Mapping[str, Any], process: Process) -> list[tuple[str, str, str]]:
    """Return each veth pair from a process to the host: its two ends, and the host end's bridge."""
    inodes = process["namespaces"].get("net"), state["host"]["namespaces"].get("net")
    if inodes[0] == inodes[1]:
        return []
    inside, outside = (
        state["contents"].get(f"net:{inode}", {}).get("veths", ()) for inode in inodes
    )
    by_indexes = {(veth["peer"], veth["index"]): veth for veth in outside}
    pairs = []
    for veth in inside:
        if peer := by_indexes.get((veth["index"], veth["peer"])):
            bridge = " ".join(["bridge", *peer["bridge"]]) if peer["bridge"] else "on no bridge"
            pairs.append((" ".join(veth["end"]).strip(), peer["end"][0], bridge.strip()))
    return pairs


def _draw_veth_pairs(
    shapes: Shapes, pairs: list[tuple[str, str, str]], colour: str, y: float
) -> float:
    """Draw a cable for each pair, across the gap between the two sides. Returns the next y."""
    if pairs:
        title = f"{_PAIRS_MAX} of {len(pairs)} veths" if pairs[_PAIRS_MAX:] else "Veth pair"
        shapes.text(2, y + 16, title, size=13.5, classes="b")
    right = _LEFT + _COLUMN + _GAP
    for pair in pairs[:_PAIRS_MAX]:
        shapes.rect(_LEFT + 10, y + 9.5, WIDTH - _LEFT - 20, 3, fill="var(--soft)")
        spans = ((_LEFT, 190), (right, 112), (right + 124, _COLUMN - 124))
        for text, (x, width) in zip(pair, spans, strict=True):
            shapes.rect(x, y, width, 22, fill="var(--back)")
            diagram.box(shapes, x, y, width, 22, colour if x == _LEFT else diagram.PLAIN)
            shapes.text(
                x + width / 2,
                y + 15,
                fit(text, width, 11.5, mono=True),
                size=11.5,
                classes="m",
                anchor="middle",
            )
        y += 27
    return y


def draw_comparison(
    state: Mapping[str, Any], group: Process, process: Process
) -> tuple[Shapes, float]:
    """Draw the processes, host name and interfaces that a process sees, beside the host's."""
    shapes = Shapes()
    right = _LEFT + _COLUMN + _GAP
    place = "your container" if group.get("testbed") else group["name"]
    title = f"What {process['name']} in {place} sees"
    shapes.text(_LEFT + 2, 18, fit_name(title, _COLUMN, 14), size=14, classes="b")
    shapes.text(right + 2, 18, f"What the {_host_word(state)} sees", size=14, classes="b")
    y = 27.0
    for aspect in aspects_of(state, process):
        if aspect.kind != "mnt":
            y = _draw_aspect(shapes, state, process, aspect, y)
    return shapes, y - 4


def draw_plumbing(state: Mapping[str, Any], process: Process) -> tuple[Shapes, float]:
    """Draw the rows that follow the comparison on request: the veth pairs and the mounts."""
    shapes = Shapes()
    y = _draw_veth_pairs(shapes, _veth_pairs(state, process), _colour(state, process, "net"), 4)
    (mounts,) = (aspect for aspect in aspects_of(state, process) if aspect.kind == "mnt")
    return shapes, _draw_aspect(shapes, state, process, mounts, y) - 4


def _colour(state: Mapping[str, Any], process: Process, kind: str) -> str:
    return str(state["colours"].get(f"{kind}:{process['namespaces'].get(kind)}", diagram.PLAIN))


def _draw_aspect(
    shapes: Shapes, state: Mapping[str, Any], process: Process, aspect: Aspect, y: float
) -> float:
    """Draw a box for each namespace, in the colour of its region. Returns the next y."""
    (kind, inside, host), right = aspect, _LEFT + _COLUMN + _GAP
    lines = max(_line_count(kind, listing) for listing in (inside, host) if listing)
    height = lines * _LINE + 11
    shapes.text(2, y + 19, _ASPECTS[kind], size=13.5, classes="b")
    if inside is None:
        diagram.box(shapes, _LEFT, y, WIDTH - _LEFT - 2, height, diagram.PLAIN, tint=0.08)
        same = f"The same: it is in the {_host_word(state)}’s namespace  →"
        shapes.text(_LEFT + 10, y + 18, same, size=12.5)
    else:
        diagram.box(shapes, _LEFT, y, _COLUMN, height, _colour(state, process, kind), tint=0.2)
        diagram.box(shapes, right, y, _COLUMN, height, diagram.PLAIN, tint=0.08)
        _draw_listing(shapes, kind, inside, _LEFT, y)
        _join_chosen(shapes, inside, host, y)
    _draw_listing(shapes, kind, host, right, y)
    return y + height + 6


def _unlisted_processes(kind: str, listing: Listing) -> int:
    return listing.total - len(listing.entries) if kind == "pid" else 0


def _line_count(kind: str, listing: Listing) -> int:
    return max(1, len(listing.entries) + bool(_unlisted_processes(kind, listing)))


def _host_word(state: Mapping[str, Any]) -> str:
    if state["host"].get("kind") == "testbed":
        return "testbed"
    return "node" if state["host"]["is_node"] else "host"


def _draw_listing(shapes: Shapes, kind: str, listing: Listing, x: float, y: float) -> None:
    if not listing.entries:
        shapes.text(x + 10, y + 18, "not readable", classes="s")
    elif kind != "uts":
        total = f"{listing.total} in all"
        if kind != "pid" and len(listing.entries) < listing.total:
            total = f"{len(listing.entries)} of {listing.total}"
        shapes.text(x + _COLUMN - 8, y + 18, total, size=11.5, classes="s", anchor="end")
    if others := _unlisted_processes(kind, listing):
        line_y = y + 18 + len(listing.entries) * _LINE
        shapes.text(x + 70, line_y, f"… and {others} more", classes="m")
    split = {"pid": 70, "uts": _COLUMN, "net": 140, "mnt": 210}[kind]
    for number, entry in enumerate(listing.entries):
        top = y + 5 + number * _LINE
        if entry.is_chosen:
            diagram.box(shapes, x + 4, top, _COLUMN - 76, _LINE, "var(--fg)", tint=0.04, radius=4)
        classes = "m b" if entry.is_chosen else "m"
        shapes.text(x + 10, top + 13, fit_name(entry.name, split - 14), classes=classes)
        value = fit(entry.value, _COLUMN - split - 76, mono=True)
        shapes.text(x + split, top + 13, value, classes=classes)


def _join_chosen(shapes: Shapes, inside: Listing, host: Listing, y: float) -> None:
    """Connect the two lines that show the same process."""
    ends = [
        y + 5 + (number + 0.5) * _LINE
        for listing in (inside, host)
        for number, entry in enumerate(listing.entries)
        if entry.is_chosen
    ]
    if len(ends) == 2:
        x = _LEFT + _COLUMN
        shapes.raw(
            f'<path d="M{x:g},{ends[0]:g} c16,0 {_GAP - 16},{ends[1] - ends[0]:g} {_GAP + 4},'
            f'{ends[1] - ends[0]:g}" fill="none" stroke="var(--fg)" stroke-width="2"/>'
        )
