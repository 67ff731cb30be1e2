"""The rows that describe a container's mounts, and the files of its image that they hide."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Mapping, Sequence

from labkit.base.types import Json, JsonDict

POD_MOUNT_LABEL = "labkit.pod.mount:"
"""Followed by a mount point, the label in which the lab's kubelet names the Pod's volume."""
TASK_FILES = "/var/lib/docker/swarm/files"
"""The directory in which a node keeps the secrets and configs of its tasks."""
KUBELET_FILE = "a file of the kubelet"
_LINKS_MAX = 8

Lister = Callable[[str], Sequence[Json]]
"""A function that returns the entries of one of the image's directories, or none."""


def container_title(name: str, labels: Mapping[str, str]) -> str:
    """Return a container's name as its user knows it, without the ID of its task or Pod."""
    if pod := labels.get("io.kubernetes.pod.name"):
        return f"{labels.get('io.kubernetes.container.name')} of Pod {pod}"
    return name.removesuffix(f".{labels.get('com.docker.swarm.task.id')}")


def managed_source(source: str, target: str, labels: Mapping[str, str]) -> str:
    """Return what an orchestrator has mounted, such as `ConfigMap site`, or ""."""
    if source.startswith(f"{TASK_FILES}/"):
        return "a Swarm secret or config"
    is_kubelets = "io.kubernetes.pod.uid" in labels and target in (
        "/etc/hosts",
        "/dev/termination-log",
    )
    return labels.get(POD_MOUNT_LABEL + target, KUBELET_FILE if is_kubelets else "")


def mount_facts(details: Json, entries_of: Lister) -> JsonDict:
    """Return the layers view's `mounts` and `is_read_only`, from a container's inspect document."""
    host, labels = details.get("HostConfig") or {}, details.get("Config", {}).get("Labels") or {}
    mounts = {mount["Destination"]: mount for mount in details.get("Mounts") or ()}
    for target, options in (host.get("Tmpfs") or {}).items():  # `Mounts` lacks those of --tmpfs
        mounts[posixpath.normpath(target)] = {"Type": "tmpfs", "RW": "ro" not in options.split(",")}
    rows = []
    for target, mount in sorted(mounts.items()):
        path, entry = _resolve(target, entries_of)
        covered = {path: entry} if entry else {}
        if entry and entry["kind"] == "folder":
            covered = {f"{path}/{child['name']}": child for child in entries_of(path)}
        managed = managed_source(mount.get("Source", ""), target, labels)
        rows.append(
            {
                "target": target,
                "path": path,
                "kind": "managed" if managed else mount["Type"],
                "source": managed or _source(mount),
                "is_writable": mount["RW"],
                "hidden": [
                    {"path": name, **{key: child[key] for key in ("kind", "layer", "bytes")}}
                    for name, child in covered.items()
                    if child["layer"]
                ],
            }
        )
    return {"mounts": rows, "is_read_only": bool(host.get("ReadonlyRootfs"))}


def _source(mount: Json) -> str:
    name = mount.get("Name", "")
    if mount["Type"] == "bind":
        return f"bind mount of {mount['Source']}"
    if re.fullmatch(r"[0-9a-f]{64}", name):
        return f"anonymous volume {name[:12]}"
    return f"{mount['Type']} {name}".strip()


def _resolve(target: str, entries_of: Lister, links: int = 0) -> tuple[str, Json | None]:
    """Follow the image's symbolic links, such as /var/run, and return the path with its entry."""
    parts, path, entry = target.strip("/").split("/"), "/", None
    for position, part in enumerate(parts):
        entry = next(
            (row for row in entries_of(path) if row["name"] == part and row["layer"]), None
        )
        if entry is None:
            return target, None
        if entry["link"] and links < _LINKS_MAX:
            rest = posixpath.join(path, entry["link"], *parts[position + 1 :])
            return _resolve(posixpath.normpath(rest), entries_of, links + 1)
        path = posixpath.join(path, part)
    return path, entry
