"""What the namespaces view shows: which host, and which of its containers, pods and tasks."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, NotFound
from labkit.base.types import JsonDict

if TYPE_CHECKING:
    from labkit.client import LabClient


ALL = "all"
_TOGETHER_S = 5
_MAX_RECENT_GROUPS = 3

Group = Mapping[str, Any]


def fetch_host(client: LabClient, node: str = "") -> JsonDict:
    """Return the processes of a node, or of the lab host. Raises NotFound for an unknown node."""
    options: dict[str, Any] = {"query": {"node": node}} if node else {}
    return dict(client.json("GET", "/v1/views/namespaces", **options))


def is_named(name: str, wanted: str) -> bool:
    """Return whether `wanted` is this name, or the Deployment or service that it begins with."""
    return name == wanted or name.startswith((f"{wanted}-", f"{wanted}."))


def locate(client: LabClient, wanted: str) -> JsonDict:
    """Return the processes of the host that is or runs `wanted`.

    Without a name, that is the host on which something of the learner's started last.
    Several names are separated by spaces. Raises NotFound for an unknown name, and Conflict if
    they run on different hosts.
    """
    data = fetch_host(client)
    owners = [process["owner"] for process in data["processes"]]
    boxes = [owner["name"] for owner in owners if owner["kind"] in ("box", "testbed")]
    lab_host, workloads = data["host"]["name"], data.get("workloads", {})
    # A box records no start, and must not be hidden by an older workload on another node.
    running = [(lab_host, {"name": name, "started_at_ns": math.inf}) for name in boxes]
    running += [(host, entry) for host, entries in workloads.items() for entry in entries]
    if wanted == data.get("hostnames", {}).get(lab_host) and wanted not in workloads:
        return data
    if wanted in ("", ALL):
        running.sort(key=lambda item: -item[1].get("started_at_ns", 0))
        hosts = [host for host, entry in running if entry.get("namespace") != "kube-system"]
        hosts.append(lab_host)
    else:
        candidates = [_hosts_running(name, workloads, running) for name in wanted.split()]
        hosts = [host for host in candidates[0] if all(host in other for other in candidates)]
    if not hosts:
        raise Conflict(
            f"view namespaces: {', '.join(wanted.split())} do not run on one host, so they have no "
            "namespace in common",
            hint="name one of them at a time",
        )
    return data if hosts[0] == lab_host else fetch_host(client, hosts[0])


def _hosts_running(
    wanted: str, hosts: Collection[str], running: Sequence[tuple[str, JsonDict]]
) -> list[str]:
    """Return the hosts that are or run `wanted`, the best match first. Raises NotFound."""
    matches = [wanted] if wanted in hosts else []
    matches += [host for host, entry in running if wanted in (entry["name"], entry.get("id"))]
    matches += [host for host, entry in running if is_named(entry["name"], wanted)]
    if not matches:
        names = list(dict.fromkeys([*hosts, *(entry["name"] for _, entry in running)]))
        raise NotFound(
            f"view namespaces: no node, pod, task, container or box named '{wanted}' is running",
            hint=f"try one of: {', '.join(names[:12])}",
        )
    return matches


def cases_of(state: Mapping[str, Any]) -> list[list[Group]]:
    """Return the sets of groups that share namespaces, such as a pod's containers.

    The simplest comes first: it has the fewest groups, and the most namespaces of its own.
    """
    host = set(state["host"]["namespaces"].items())
    cases: list[tuple[set[tuple[str, int]], list[Group]]] = []
    for group in state["groups"]:
        # With user namespace remapping, unrelated containers may be in one user namespace.
        namespaces = {
            entry
            for process in group["processes"]
            for entry in process["namespaces"].items()
            if entry not in host and entry[0] != "user"
        }
        joined = [case for case in cases if case[0] & namespaces]
        cases = [case for case in cases if not case[0] & namespaces]
        groups = [*(other for _, others in joined for other in others), group]
        cases.append((namespaces.union(*(shared for shared, _ in joined)), groups))
    return sorted((groups for _, groups in cases), key=_complexity)


def named_case(state: Mapping[str, Any], wanted: str) -> list[Group]:
    """Return the case of the pod, task, container or box `wanted`, or [] if there is none.

    For several names, return their cases together.
    """
    groups = [group for name in wanted.split() for group in _case_named(state, name)]
    return list({group["id"]: group for group in groups}.values())


def _case_named(state: Mapping[str, Any], wanted: str) -> list[Group]:
    similar: list[Group] = []
    for groups in cases_of(state) if wanted != ALL else ():
        for group in groups:
            name = group["pod"] or group["name"]
            if name == wanted or group["id"] == f"container:{wanted}":
                return groups
            if is_named(name, wanted):
                similar = similar or groups
    return similar


def started_last(cases: Sequence[list[Group]]) -> list[list[Group]]:
    """Return the learner's newest case, and those started with it as far as they fit on the map."""
    own = [groups for groups in cases if _started_at_s(groups) and not groups[0]["is_system"]]
    own.sort(key=_started_at_s, reverse=True)
    recent = own[:1]
    for groups in own[1:]:
        fits = sum(map(len, recent)) + len(groups) <= _MAX_RECENT_GROUPS
        if not fits or _started_at_s(own[0]) - _started_at_s(groups) > _TOGETHER_S:
            break
        recent.append(groups)
    return recent


def _started_at_s(groups: Sequence[Group]) -> float:
    return float(max(group.get("started_at_s", 0) for group in groups))


def _complexity(groups: Sequence[Group]) -> tuple[bool, int, int, int]:
    first = groups[0]
    return first["is_system"], len(groups), -first["own"], len(first["processes"])
