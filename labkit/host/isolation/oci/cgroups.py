"""A container's cgroups, located by cgroupsPath in config.json (config-linux.md).

Inspecting, freezing and removing need only the paths stored in the record, so that `state`, `kill`
and `delete` start quickly. Creating and limiting use the isolation core's classes.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, SystemFailure, Unsupported

if TYPE_CHECKING:
    from labkit.host.isolation.cgroups import Cgroup
    from labkit.host.isolation.spec import ResourceLimits


Groups = Mapping[str, Any]
"""A cgroup's paths: `v1` maps controllers to directories; `unified` is the v2 directory, if any."""
_TOP = "labkit-oci"


def _directories(groups: Groups) -> Iterator[str]:
    yield from dict.fromkeys((groups.get("v1") or {}).values())
    if groups.get("unified"):
        yield groups["unified"]


def _read(path: str) -> str:
    try:
        with open(path, encoding="ascii") as file:
            return file.read()
    except OSError:
        return ""


def is_frozen(groups: Groups) -> bool:
    """Return whether the container is paused."""
    if groups.get("unified"):
        return "frozen 1" in _read(f"{groups['unified']}/cgroup.events")
    directory = (groups.get("v1") or {}).get("freezer")
    return bool(directory) and _read(f"{directory}/freezer.state").startswith("FROZEN")


def members(groups: Groups) -> list[int]:
    """Return the sorted PIDs of all processes in the cgroup."""
    v1 = groups.get("v1") or {}
    root = groups.get("unified") or v1.get("pids") or next(iter(v1.values()), "")
    pids: set[int] = set()
    for directory, _, _ in os.walk(root):
        pids.update(int(line) for line in _read(f"{directory}/cgroup.procs").split())
    return sorted(pids - {0})


def remove_groups(groups: Groups, *, timeout_s: float = 5.0) -> None:
    """Remove the cgroup's directories, killing any remaining processes first. Raises
    SystemFailure.
    """
    remaining = [directory for directory in _directories(groups) if not _rmdir(directory)]
    if not remaining:
        return
    group_of("", groups).remove(timeout_s=timeout_s)
    remaining = [directory for directory in remaining if os.path.isdir(directory)]
    if remaining:
        raise SystemFailure(f"cannot remove cgroup {remaining[0]}: it is still in use")


def _rmdir(directory: str) -> bool:
    try:
        os.rmdir(directory)
    except FileNotFoundError:
        return True
    except OSError:
        return False
    return True


def group_of(name: str, groups: Groups) -> Cgroup:
    """Return a Cgroup object for the stored paths."""
    from pathlib import Path

    from labkit.host.isolation.cgroups import Cgroup

    unified = groups.get("unified")
    v1 = {key: Path(value) for key, value in (groups.get("v1") or {}).items()}
    return Cgroup(name, v1, Path(unified) if unified else None)


def freeze(groups: Groups, *, frozen: bool) -> None:
    """Freeze or thaw the cgroup. Raises Unsupported without a freezer."""
    group = group_of("", groups)
    if frozen:
        group.freeze()
    else:
        group.thaw()


def _resolve_cgroups_path(path: str, name: str) -> str:
    """Return cgroupsPath relative to a hierarchy's root; a relative path goes below labkit-oci."""
    if ":" in path and "/" not in path:
        raise Unsupported(
            f"cgroupsPath {path} requires the systemd cgroup manager",
            hint="use the cgroupfs manager: podman --cgroup-manager=cgroupfs",
        )
    cgroups_path = path or f"/{_TOP}/{name}"
    components = [component for component in cgroups_path.split("/") if component not in ("", ".")]
    if ".." in components or not components:
        raise InvalidParameter(f"invalid cgroupsPath {path!r}")
    return "/".join(components if cgroups_path.startswith("/") else [_TOP, *components])


def make_group(
    name: str, path: str, resources: Mapping[str, Any] | None, limits: ResourceLimits
) -> tuple[Cgroup, dict[str, Any]]:
    """Create a cgroup with its limits; return it and the paths to store in the record.

    Limits that the host cannot enforce become warnings of the cgroup. Raises InvalidParameter for a
    value that the kernel rejects and SystemFailure if the directories cannot be created.
    """
    from pathlib import Path

    from labkit.host.isolation.oci.cgroup_paths import group_at

    group = group_at(_resolve_cgroups_path(path, name), limits)
    for file, value in ((resources or {}).get("unified") or {}).items():
        if group.unified is None:
            raise Unsupported("linux.resources.unified needs cgroup v2")
        try:
            Path(group.unified, file).write_text(str(value))
        except OSError as error:
            group.remove(timeout_s=0.2)
            raise InvalidParameter(f"cannot set {file} to {value!r}: {error.strerror}") from error
    paths: dict[str, Any] = {"v1": {key: str(directory) for key, directory in group.v1.items()}}
    if group.unified is not None:
        paths["unified"] = str(group.unified)
    return group, paths
