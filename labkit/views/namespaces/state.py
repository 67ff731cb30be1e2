"""The namespaces view's state: processes grouped by owner, with their confinement."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from labkit.views.common import diagram
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import text_on
from labkit.views.namespaces.confinement import confinement_state

KINDS: dict[str, str] = {
    "mnt": "mount points",
    "pid": "process IDs",
    "ipc": "shared memory and queues",
    "uts": "host name",
    "net": "interfaces, addresses, routes",
    "cgroup": "root of the cgroup tree",
    "user": "user and group IDs",
}
_HOST_OWNERS = ("host", "anchor", "labkit", "shim")
_COLOURS = [
    OKABE_ITO[name] for name in ("blue", "orange", "green", "purple", "vermillion", "sky", "yellow")
]


def namespaces_state(
    data: Mapping[str, Any], colours: dict[str, str] | None = None
) -> dict[str, Any]:
    """Build groups, tiles and processes from the response of GET /v1/views/namespaces.

    `colours` stores each group's colour between calls.
    """
    assigned_colours = {} if colours is None else colours
    host = dict(data["host"]["namespaces"])
    by_owner: dict[tuple[str, str], list[Mapping[str, Any]]] = {}
    for process in data["processes"]:
        by_owner.setdefault(_owner_key(process["owner"]), []).append(process)
    workloads = data.get("workloads", {})
    by_id = {entry["id"]: entry for entries in workloads.values() for entry in entries}
    groups = [
        _group(key, owned, host, by_id.get(key[1], {}))
        for key, owned in sorted(by_owner.items(), key=lambda item: _order(item[0], item[1]))
        if key[0] != "host"
    ]
    holders = _holders(groups, host)
    present = dict.fromkeys([*(group["id"] for group in groups), *holders.values()])
    for gone in assigned_colours.keys() - present.keys():
        del assigned_colours[gone]
    for holder in present:
        assigned_colours.setdefault(holder, _free_colour(assigned_colours))
    for group in groups:
        group["colour"] = assigned_colours[group["id"]]
        group["ink"] = text_on(group["colour"])
    namespace_colours = {key: assigned_colours[holder] for key, holder in holders.items()}
    _mark_sharing(groups, host, namespace_colours)
    for group in groups:
        confinement = data.get("confinement", {}).get(group["id"])
        group["confinement"] = confinement_state(confinement, data.get("capabilities", {}))
    processes = [_process(host_process, host) for host_process in by_owner.get(("host", ""), [])]
    # The lab's API calls the lab host `default`, like its context. Views use its hostname.
    hostnames, node = data.get("hostnames", {}), data["host"].get("name", "host")
    return {
        "host": {
            "name": hostnames.get(node, node),
            "is_node": data["host"].get("is_node", False),
            "namespaces": host,
            "root": data["host"].get("root"),
            "processes": _as_tree(processes),
        },
        "hosts": [
            [hostnames.get(name, name), _summary(entries, data.get("boxes", {}).get(name, ()))]
            for name, entries in workloads.items()
        ],
        "groups": groups,
        "holders": holders,
        "colours": namespace_colours,
        "kinds": KINDS,
        "contents": data.get("contents", {}),
        "others": int(data.get("others", 0)),
        "error": "",
    }


def _summary(workloads: list[Mapping[str, Any]], boxes: Sequence[str]) -> str:
    """Count a host's pods, tasks, other containers and boxes."""
    distinct = {(entry["kind"], entry.get("namespace"), entry["name"]) for entry in workloads}
    counts = sorted(Counter(kind for kind, *_ in distinct).items())
    parts = [f"{count} {kind}{'s' * (count > 1)}" for kind, count in counts]
    if boxes:
        parts.append(f"{len(boxes)} box{'es' * (len(boxes) > 1)}")
    return ", ".join(parts)


def _holders(groups: list[dict[str, Any]], host: Mapping[str, int]) -> dict[str, str]:
    """Return who holds each namespace but the host's, by `KIND:INODE`. Each holder has a colour.

    A holder is a group, a set of groups, or a process that has left its group's namespace.
    """
    members: dict[str, list[tuple[dict[str, Any], int]]] = {}
    for group in groups:
        for process in group["processes"]:
            for kind, inode in process["namespaces"].items():
                if inode != host.get(kind):
                    members.setdefault(f"{kind}:{inode}", []).append((group, process["pid"]))
    holders = {}
    for key, found in members.items():
        (group, first_pid), kind = found[0], key.partition(":")[0]
        owners = list(dict.fromkeys(owner["id"] for owner, _ in found))
        is_main = key == f"{kind}:{group['namespaces'].get(kind)}"
        holders[key] = " ".join(owners) if owners[1:] or is_main else f"pid:{first_pid}"
    return holders


def distinct_colours(
    state: Mapping[str, Any], maps: Iterable[Iterable[Mapping[str, Any]]]
) -> dict[str, str]:
    """Return the namespaces' colours, changed so that the groups of one map repeat none.

    A host can run more containers than there are colours. A node runs many Pods, so their colours
    are the same in each: one for what a Pod shares, one for a container, and grey for pause.
    """
    holders: dict[str, str] = state["holders"]
    colours = {holder: state["colours"][key] for key, holder in holders.items()}
    for groups in maps:
        keys = [
            f"{kind}:{inode}"
            for group in groups
            for process in group["processes"]
            for kind, inode in process["namespaces"].items()
        ]
        used: dict[str, str] = {}
        for holder in dict.fromkeys(holders[key] for key in keys if key in holders):
            if colours[holder] in used.values():
                colours[holder] = _free_colour(used)
            used[holder] = colours[holder]
    in_pods = {group["id"]: group for group in state["groups"] if group["pod"]}
    for holder in colours:
        first, *others = holder.split()
        if first in in_pods:
            own = diagram.PLAIN if is_pause(in_pods[first]) else diagram.WORK
            colours[holder] = diagram.NET if others else own
    return {key: colours[holder] for key, holder in holders.items()}


def is_pause(group: Mapping[str, Any]) -> bool:
    """Return whether a group is the container that holds a Pod's namespaces."""
    return bool(group["pod"]) and group["name"] == "pause"


def pod_key(group: Mapping[str, Any]) -> str:
    """Return what identifies a group's Pod on its node, or "" if it is in none."""
    return f"{group['pod_namespace']}/{group['pod']}" if group["pod"] else ""


def _free_colour(memory: Mapping[str, str]) -> str:
    """Return the least used colour."""
    used = list(memory.values())
    return min(_COLOURS, key=lambda colour: (used.count(colour), _COLOURS.index(colour)))


def _owner_key(owner: Mapping[str, Any]) -> tuple[str, str]:
    kind = owner["kind"]
    if kind in _HOST_OWNERS:
        return ("host", "")
    return (
        kind if kind in ("box", "testbed") else "container",
        str(owner.get("container") or owner["id"]),
    )


def _order(key: tuple[str, str], processes: list[Mapping[str, Any]]) -> tuple[int, str, str]:
    return (0 if key[0] == "box" else 1, str(processes[0]["owner"].get("name", "")), key[1])


def _group(
    key: tuple[str, str],
    processes: list[Mapping[str, Any]],
    host: Mapping[str, int],
    workload: Mapping[str, Any],
) -> dict[str, Any]:
    main = _main(processes, host)
    owner = next((p["owner"] for p in processes if p["owner"]["kind"] != "exec"), main["owner"])
    kind, name, pod = key[0], str(owner.get("name") or key[1][:12]), ""
    if workload.get("kind") == "task":
        kind, name = "task", workload["name"]
    elif workload.get("kind") == "pod":
        pod, name = workload["name"], workload["container"]
        name = "pause" if name == "POD" else name
    return {
        "id": f"{key[0]}:{key[1]}",
        "kind": kind,
        "name": name,
        "pod": pod,
        "pod_namespace": workload.get("namespace", ""),
        # The group that a container of the learner's own runtime has for its host.
        "testbed": f"testbed:{key[1].partition('/')[0]}" if "/" in key[1] else "",
        "is_system": workload.get("namespace") == "kube-system",
        "started_at_s": workload.get("started_at_ns", 0) / 1e9,
        "image": str(owner.get("image") or ""),
        "namespaces": dict(main["namespaces"]),
        "main": int(main["pid"]),
        "root": main.get("root"),
        "processes": _as_tree([_process(p, main["namespaces"]) for p in processes]),
    }


def _main(processes: list[Mapping[str, Any]], host: Mapping[str, int]) -> Mapping[str, Any]:
    """Return the group's representative process: the most isolated, then the oldest."""

    def distance(process: Mapping[str, Any]) -> tuple[int, int, int]:
        own = sum(1 for kind, inode in process["namespaces"].items() if inode != host.get(kind))
        return (-own, process["pids"][-1], process["pid"])

    return min(processes, key=distance)


def _process(process: Mapping[str, Any], reference: Mapping[str, int]) -> dict[str, Any]:
    pids = [int(pid) for pid in process.get("pids") or [process["pid"]]]
    arguments = [str(part).replace("\n", " ") for part in process.get("args") or []]
    kind = process["owner"]["kind"]
    return {
        "pid": int(process["pid"]),
        "ppid": int(process.get("ppid", 0)),
        "inside": pids[-1] if len(pids) > 1 else None,
        "chain": pids,
        "user": str(process.get("user", "")),
        "command": _command(process, arguments),
        "name": str(process["command"]),
        "role": "" if kind in ("container", "box", "testbed", "host") else kind,
        "namespaces": dict(process["namespaces"]),
        "differs": [k for k, i in process["namespaces"].items() if i != reference.get(k, i)],
    }


def _command(process: Mapping[str, Any], arguments: list[str]) -> str:
    owner = process["owner"]
    if owner["kind"] == "labkit":  # clearer than the interpreter's command line
        return str(owner.get("name") or "labkitd")
    if owner["kind"] == "testbed" and arguments[1:2] == ["-u"]:  # python -u /program/FILE
        return " ".join(arguments[2:]).removeprefix("/program/")
    return " ".join(arguments) or str(process["command"])


def _as_tree(processes: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Order processes depth-first and add each one's `depth`."""
    by_parent: dict[int, list[dict[str, Any]]] = {}
    pids = {process["pid"] for process in processes}
    for process in sorted(processes, key=lambda entry: entry["pid"]):
        parent = process["ppid"] if process["ppid"] in pids else -1
        by_parent.setdefault(parent, []).append(process)
    ordered: list[dict[str, Any]] = []

    def walk(parent: int, depth: int) -> None:
        for process in by_parent.get(parent, ()):
            ordered.append({**process, "depth": depth})
            walk(process["pid"], depth + 1)

    walk(-1, 0)
    return ordered


def _mark_sharing(
    groups: list[dict[str, Any]], host: Mapping[str, int], colours: Mapping[str, str]
) -> None:
    """Mark each group's namespaces as the host's, private, or shared with other groups."""
    for group in groups:
        tiles = []
        for kind in KINDS:
            inode = group["namespaces"].get(kind)
            if inode is None:
                continue
            members = [member for member in groups if member["namespaces"].get(kind) == inode]
            state = "host" if inode == host.get(kind) else "own" if len(members) == 1 else "shared"
            first, colour = members[0], colours.get(f"{kind}:{inode}", "")
            tiles.append(
                {
                    "kind": kind,
                    "inode": inode,
                    "state": state,
                    "with": [member["name"] for member in members if member is not group],
                    "colour": colour,
                    "ink": text_on(colour) if colour else "",
                    "word": _tile_label(state, first, group),
                }
            )
        group["tiles"] = tiles
        group["own"] = sum(1 for tile in tiles if tile["state"] != "host")


def _tile_label(state: str, first: Mapping[str, Any], group: Mapping[str, Any]) -> str:
    if state == "host":
        return "the host’s"
    if state == "own":
        return "its own"
    return "shared" if first is group else f"{first['name']}’s"
