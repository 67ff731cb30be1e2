"""The functions behind each step of a container's start, as names in source/steps.toml."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

REQUESTS = {
    "look for the image": "inspect-image",
    "pull the image": "pull",
    "create the container": "create",
    "attach to its output": "attach",
    "wait for the end": "wait",
    "start the container": "start",
    "create the exec": "create-exec",
    "start the exec": "start-exec",
    "look at the container": "inspect",
}
"""The function of the lab's engine that answers each of the client's requests."""

STEP_CODE = {
    "prepare": "prepare",
    "enter the lab host": "lab-host",
    "create namespaces": "clone",
    "make the process": "clone-exec",
    "make control groups": "cgroups",
    "open control groups": "cgroups",
    "foreign runtime creates": "other-runtime",
    "map user ids": "user-map",
    "map the ids of layers": "idmap",
    "enter the container": "enter-container",
    "prepare log and socket": "shim",
    "join cgroups": "join-cgroups",
    "join namespace": "join-namespace",
    "create cgroup namespace": "cgroup-namespace",
    "enter a network namespace": "network-namespace",
    "bring up loopback": "network-namespace",
    "set host name": "hostname",
    "set kernel parameter": "sysctl",
    "set OOM score": "oom-score",
    "detach mount propagation": "propagation",
    "mount overlay root": "overlayfs",
    "mount root folder": "root-directory",
    "make device nodes": "devices",
    "link standard names": "devices",
    "open a terminal": "terminal",
    "make paths read-only": "readonly-paths",
    "mask paths": "mask-paths",
    "make the root read-only": "readonly-root",
    "pivot_root": "pivot-root",
    "limit capabilities": "bounding-set",
    "change user": "user",
    "drop capabilities": "capabilities",
    "forbid new privileges": "seccomp",
    "apply AppArmor profile": "apparmor",
    "load seccomp filter": "seccomp",
    "set resource limits": "ulimits",
    "exec": "exec",
}


def step_code(
    step: Mapping[str, Any], *, is_lab: bool, is_exec: bool
) -> list[tuple[str, list[str]]]:
    """Return the panel's labelled groups for a step. `is_lab` says whose engine answered."""
    if step["by"] == "client":
        answer = REQUESTS.get(step["name"]) if is_lab else None
        groups = [("The engine’s code:", [answer])] if answer else []
        return [*groups, ("The client’s code:", ["request"])]
    name = _performer(step, is_exec=is_exec)
    if name is None:  # the C core names its steps freely, and the table may lack one
        return []
    groups = [("Code:", [name])]
    if step["by"] == "child":
        groups.append(("All steps from clone to exec:", ["child"]))
    return groups


def _performer(step: Mapping[str, Any], *, is_exec: bool) -> str | None:
    name, by = step["name"], step["by"]
    if name.startswith("mount /"):
        return "bind-mount" if step["call"].startswith("open_tree") else "mount"
    if name == "prepare" and is_exec:
        return "prepare-exec"
    if (name, by) == ("exec", "shim"):
        return "other-runtime-exec" if is_exec else "other-runtime-start"
    if (name, by) == ("enter the container", "child"):
        return "enter-cgroup-namespace"
    return STEP_CODE.get(name)
