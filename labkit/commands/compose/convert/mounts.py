"""Conversion of a service's volumes, secrets and configs to the engine's binds and mounts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.compose_file.model import Project

_RECURSIVE = {
    "disabled": {"NonRecursive": True},
    "writable": {"ReadOnlyNonRecursive": True},
    "readonly": {"ReadOnlyForceRecursive": True},
}
_API_SOCKET = "/var/run/docker.sock"
# The base directory for a relative target.
_BASE_DIRECTORIES = {"secrets": "/run/secrets/", "configs": "/"}


def mounts(
    project: Project,
    service: JsonDict,
    image: Mapping[str, Any],
    inherited: Sequence[Mapping[str, Any]],
) -> tuple[list[str], list[JsonDict], list[str]]:
    """Return a service's binds, its mounts, and the targets of new anonymous volumes.

    Only a bind creates a missing host directory. A target that had an anonymous volume in the
    container being replaced (`inherited`) reuses that volume.
    """
    previous = {
        str(mount["Destination"]): mount for mount in inherited if mount.get("Type") == "volume"
    }
    binds: list[str] = []
    mount_specs: list[JsonDict] = []
    anonymous: list[str] = []
    used_targets: set[str] = set()
    for volume in service.get("volumes") or ():
        target = str(volume["target"])
        used_targets.add(target)
        kind, source = volume.get("type") or "volume", volume.get("source")
        if kind == "bind" and _is_plain_bind(volume):
            binds.append(f"{source}:{target}:{_mode(volume)}")
        elif kind == "volume" and not source:
            if target in previous:
                mount_specs.append(_inherited_volume(previous[target]))
            elif volume.get("read_only") or volume.get("volume"):
                mount_specs.append(_mount(project, volume))  # `Volumes` has no room for options
            else:
                anonymous.append(target)
        else:
            mount_specs.append(_mount(project, volume))
    for target in (image.get("Config") or {}).get("Volumes") or {}:
        if target in previous and target not in used_targets:
            mount_specs.append(_inherited_volume(previous[target]))
            used_targets.add(target)
    for kind in _BASE_DIRECTORIES:
        mount_specs += [
            mount
            for mount in _file_mounts(project, service, kind)
            if mount["Target"] not in used_targets
        ]
    if service.get("use_api_socket") and _API_SOCKET not in used_targets:
        binds.append(f"{_API_SOCKET}:{_API_SOCKET}:rw")
    return binds, mount_specs, anonymous


def _is_plain_bind(volume: JsonDict) -> bool:
    bind = volume.get("bind") or {}
    return bool(
        bind.get("create_host_path", True)
        and not bind.get("propagation")
        and not bind.get("recursive")
        and ":" not in f"{volume['source']}{volume['target']}"
    )


def _mode(volume: JsonDict) -> str:
    mode = "ro" if volume.get("read_only") else "rw"
    selinux = (volume.get("bind") or {}).get("selinux")
    return f"{mode},{selinux}" if selinux else mode


def _inherited_volume(mount: Mapping[str, Any]) -> JsonDict:
    return {
        "Type": "volume",
        "Source": mount["Name"],
        "Target": mount["Destination"],
        "ReadOnly": not mount.get("RW", True),
    }


def _mount(project: Project, volume: JsonDict) -> JsonDict:
    kind = volume.get("type") or "volume"
    source = str(volume.get("source") or "")
    if kind == "volume" and source in project.volumes:
        source = str(project.volumes[source]["name"])
    mount: JsonDict = {
        "Type": kind,
        "Source": source,
        "Target": str(volume["target"]),
        "ReadOnly": bool(volume.get("read_only")),
    }
    if kind == "tmpfs":
        del mount["Source"]
        options = volume.get("tmpfs") or {}
        size = options.get("size") or 0
        mount["TmpfsOptions"] = {
            "SizeBytes": size if isinstance(size, int) else parse_bytes(str(size)),
            "Mode": int(options.get("mode") or 0),
        }
    elif kind == "bind":
        bind = volume.get("bind") or {}
        mount["BindOptions"] = {
            "Propagation": bind.get("propagation") or "",
            "CreateMountpoint": bool(bind.get("create_host_path", True)),
            **_RECURSIVE.get(str(bind.get("recursive") or ""), {}),
        }
    elif kind == "volume" and volume.get("volume"):
        options = volume["volume"]
        mount["VolumeOptions"] = {
            "NoCopy": bool(options.get("nocopy")),
            "Subpath": options.get("subpath") or "",
            "Labels": options.get("labels") or {},
        }
    elif kind == "image" and volume.get("image"):
        mount["ImageOptions"] = {"Subpath": volume["image"].get("subpath") or ""}
    return mount


# -- secrets and configs -------------------------------------------------------------------


def _target(kind: str, reference: JsonDict) -> str:
    target = str(reference.get("target") or reference["source"])
    return target if target.startswith("/") else _BASE_DIRECTORIES[kind] + target


def _definition_of(project: Project, kind: str, reference: JsonDict) -> JsonDict:
    definitions: Mapping[str, JsonDict] = getattr(project, kind)
    singular = kind.removesuffix("s")
    source = str(reference["source"])
    if source not in definitions:
        raise CommandError(f"undefined {singular} {source}: invalid compose project")
    if definitions[source].get("external"):
        raise CommandError(
            f"unsupported external {singular} {definitions[source].get('name', source)}",
            hint=f"external {kind} exist only in a swarm; use `file:` instead",
        )
    return definitions[source]


def _file_mounts(project: Project, service: JsonDict, kind: str) -> list[JsonDict]:
    """Return read-only bind mounts for the secrets or configs that are host files."""
    file_mounts = []
    for reference in service.get(kind) or ():
        definition = _definition_of(project, kind, reference)
        if not definition.get("file"):
            continue
        path = Path(definition["file"])
        if not path.exists():
            raise CommandError(
                f"{kind.removesuffix('s')} file {path} does not exist",
                hint="create the file first; it is mounted read-only into the container",
            )
        file_mounts.append(
            {
                "Type": "bind",
                "Source": str(path),
                "Target": _target(kind, reference),
                "ReadOnly": True,
            }
        )
    return file_mounts


CopiedFile = tuple[str, bytes, int, int, int]
"""A file to copy into a container: path, content, mode, user id and group id."""


def copied_files(project: Project, service: JsonDict) -> list[CopiedFile]:
    """Return the secrets and configs with inline or environment content, which are copied in."""
    files: list[CopiedFile] = []
    for kind in _BASE_DIRECTORIES:
        for reference in service.get(kind) or ():
            definition = _definition_of(project, kind, reference)
            if definition.get("file"):
                continue
            if definition.get("environment"):
                name = str(definition["environment"])
                if name not in project.environment:
                    singular = kind.removesuffix("s")
                    raise CommandError(
                        f'environment variable "{name}" required by {singular} '
                        f'"{reference["source"]}" is not set'
                    )
                text = project.environment[name]
            else:
                text = str(definition.get("content") or "")
            mode = reference.get("mode")
            files.append(
                (
                    _target(kind, reference),
                    text.encode(),
                    int(str(mode), 8) if isinstance(mode, str) else int(mode or 0o444),
                    int(reference.get("uid") or 0),
                    int(reference.get("gid") or 0),
                )
            )
    return files
