"""Parsing of `-v`, `--mount` and `--tmpfs` to MountRecords, with Docker's error messages."""

from __future__ import annotations

import os
import posixpath
from collections.abc import Callable, Mapping
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.host.engine.model.container import MountRecord
from labkit.host.engine.model.host_config import MountPoint

PROPAGATIONS = frozenset({"private", "rprivate", "slave", "rslave", "shared", "rshared"})
_MODES = frozenset({"rw", "ro", "z", "Z", "nocopy", "consistent", "cached", "delegated"})
_TMPFS_FLAGS_TEXT = (
    "ro rw nosuid suid nodev dev noexec exec sync async remount dirsync mand nomand atime "
    "noatime diratime nodiratime bind rbind unbindable private shared slave relatime "
    "norelatime strictatime nostrictatime"
)
_TMPFS_FLAGS = frozenset(_TMPFS_FLAGS_TEXT.split())
_TMPFS_KEYS = frozenset({"size", "mode", "uid", "gid", "nr_inodes", "nr_blocks", "mpol"})
_BIND_KEYS = frozenset(
    {"Propagation", "NonRecursive", "CreateMountpoint", "ReadOnlyNonRecursive",
     "ReadOnlyForceRecursive", "Subpath"}
)  # fmt: skip
"""Docker has no Subpath for a bind mount. The kubelet needs it for a pod's `subPath`."""


def check_mode(mode: str) -> list[str]:
    """Return the options in the third field of `-v`, rejecting unknown and conflicting ones."""
    options = [option for option in mode.split(",") if option]
    kinds = [
        {"rw": "access", "ro": "access", "z": "label", "Z": "label", "nocopy": "copy"}.get(
            option, "propagation" if option in PROPAGATIONS else "consistency"
        )
        for option in options
    ]
    is_valid = all(option in _MODES or option in PROPAGATIONS for option in options)
    if not is_valid or len(kinds) != len(set(kinds)):
        raise InvalidParameter(f"invalid mode: {mode}")
    return options


def bind_record(spec: str) -> MountRecord:
    """Parse one `-v` entry, whose source is a path or a volume name."""
    parts = spec.split(":")
    if len(parts) > 3 or not all(parts[:2]):
        raise InvalidParameter(f"invalid volume specification: '{spec}'")
    if len(parts) == 1:  # how docker-py sends `volumes=["/data"]`
        _check_target(spec, spec)
        return MountRecord("volume", "", posixpath.normpath(spec), True, anonymous=True)
    source, target = parts[0], parts[1]
    mode = parts[2] if len(parts) == 3 else ""
    options = check_mode(mode)
    _check_target(target, spec)
    writable = "ro" not in options
    if source.startswith("/"):
        if "nocopy" in options:
            raise InvalidParameter(f"invalid mode: {mode}")
        propagation = next((option for option in options if option in PROPAGATIONS), "rprivate")
        return MountRecord(
            "bind",
            posixpath.normpath(source),
            posixpath.normpath(target),
            writable,
            mode,
            propagation=propagation,
        )
    if any(option in PROPAGATIONS for option in options):
        raise InvalidParameter(f"invalid mode: {mode}")
    return MountRecord(
        "volume",
        "",
        posixpath.normpath(target),
        writable,
        # Docker reports the mode `z` for a volume that was given none (setBindModeIfNull).
        mode or "z",
        name=source,
        options="nocopy" if "nocopy" in options else "",
    )


def _check_target(target: str, spec: str) -> None:
    if not target.startswith("/"):
        raise InvalidParameter(
            f"invalid volume specification: '{spec}': invalid mount config for type \"bind\": "
            f"invalid mount path: '{target}' mount path must be absolute"
        )
    if posixpath.normpath(target) == "/":
        raise InvalidParameter(
            f"invalid volume specification: '{spec}': invalid mount config for type "
            f'"{"bind" if spec.startswith("/") else "volume"}": invalid specification: '
            "destination can't be '/'"
        )


def _invalid(kind: str, reason: str) -> InvalidParameter:
    return InvalidParameter(f'invalid mount config for type "{kind}": {reason}')


def mount_record(given: MountPoint, opened: Callable[[str], str]) -> MountRecord:
    """Parse one `--mount` entry. `opened` translates a lab host path to one that we can open."""
    kind, target = given.type, given.target
    if not target:
        raise _invalid(kind, "field Target must not be empty")
    if not target.startswith("/"):
        raise _invalid(kind, f"invalid mount path: '{target}' mount path must be absolute")
    target = posixpath.normpath(target)
    if target == "/":
        raise _invalid(kind, "invalid specification: destination can't be '/'")
    options_by_type = {
        "bind": given.bind_options,
        "volume": given.volume_options,
        "tmpfs": given.tmpfs_options,
        "image": given.image_options,
    }
    for option_type, options in options_by_type.items():
        if options is not None and option_type != kind and kind in options_by_type:
            name = option_type.capitalize() if option_type != "tmpfs" else "Tmpfs"
            raise _invalid(kind, f"field {name}Options must not be specified")
    if kind == "bind":
        return _bind_mount(given, target, opened)
    if kind == "volume":
        return _volume_mount(given, target)
    if kind == "tmpfs":
        return _tmpfs_mount(given, target)
    if kind == "image":
        return _image_mount(given, target)
    if kind in ("npipe", "cluster"):
        raise _invalid(kind, f"mounts of type {kind} are not available in this lab")
    raise InvalidParameter(f'invalid mount config for type "{kind}": mount type unknown')


def _bind_mount(mount_point: MountPoint, target: str, opened: Callable[[str], str]) -> MountRecord:
    options = mount_point.bind_options or {}
    if not mount_point.source:
        raise _invalid("bind", "field Source must not be empty")
    if not mount_point.source.startswith("/"):
        raise _invalid(
            "bind", f"invalid mount path: '{mount_point.source}' mount path must be absolute"
        )
    creates = bool(options.get("CreateMountpoint"))
    if not creates and not os.path.lexists(opened(mount_point.source)):
        raise _invalid("bind", f"bind source path does not exist: {mount_point.source}")
    for key in options:
        if key not in _BIND_KEYS:
            raise _invalid("bind", f"unknown option {key}")
    propagation = str(options.get("Propagation") or "rprivate")
    if propagation not in PROPAGATIONS:
        raise _invalid("bind", f"invalid propagation mode: {propagation}")
    non_recursive, forced = (
        bool(options.get(option)) for option in ("ReadOnlyNonRecursive", "ReadOnlyForceRecursive")
    )
    if (non_recursive or forced) and not mount_point.read_only:
        option = "ReadOnlyNonRecursive" if non_recursive else "ReadOnlyForceRecursive"
        raise _invalid("bind", f"mount options conflict: !ReadOnly && BindOptions.{option}")
    if non_recursive and forced:
        raise _invalid(
            "bind",
            "mount options conflict: ReadOnlyNonRecursive && BindOptions.ReadOnlyForceRecursive",
        )
    return MountRecord(
        "bind",
        posixpath.normpath(mount_point.source),
        target,
        not mount_point.read_only,
        propagation=propagation,
        recursive=not options.get("NonRecursive"),
        writable_below=non_recursive,
        must_exist=not creates,
        subpath=_subpath("bind", options),
    )


def _subpath(kind: str, options: Mapping[str, Any]) -> str:
    subpath = options.get("Subpath") or ""
    if not isinstance(subpath, str):
        raise _invalid(kind, "Subpath must be a string")
    if subpath.startswith("/") or posixpath.normpath(subpath).split("/")[0] == "..":
        raise _invalid(kind, "subpath must be a relative path within the volume")
    return posixpath.normpath(subpath) if subpath else ""


def _volume_mount(mount_point: MountPoint, target: str) -> MountRecord:
    options = mount_point.volume_options or {}
    if options.get("Subpath") and not mount_point.source:
        raise _invalid("volume", "must not set Subpath when using anonymous volumes")
    return MountRecord(
        "volume",
        "",
        target,
        not mount_point.read_only,
        "z",
        name=mount_point.source,
        options="nocopy" if options.get("NoCopy") else "",
        anonymous=not mount_point.source,
        subpath=_subpath("volume", options),
    )


def _image_mount(mount_point: MountPoint, target: str) -> MountRecord:
    if not mount_point.source:
        raise _invalid("image", "field Source must not be empty")
    subpath = _subpath("image", mount_point.image_options or {})
    return MountRecord("image", "", target, False, options=mount_point.source, subpath=subpath)


def _tmpfs_mount(mount_point: MountPoint, target: str) -> MountRecord:
    if mount_point.source:
        raise _invalid("tmpfs", "field Source must not be specified")
    options = mount_point.tmpfs_options or {}
    mount_options = []
    for key, template in (("SizeBytes", "size={}"), ("Mode", "mode={:o}")):
        value = options.get(key)
        if value is not None and (not isinstance(value, int) or value < 0):
            raise _invalid("tmpfs", f"{key} must be a number")
        if value:
            mount_options.append(template.format(value))
    mount_options += [
        _check_tmpfs_option("=".join(pair) if isinstance(pair, list) else pair)
        for pair in options.get("Options") or ()
    ]
    return MountRecord(
        "tmpfs", "", target, not mount_point.read_only, options=",".join(mount_options)
    )


def _check_tmpfs_option(option: Any) -> str:
    if not isinstance(option, str) or (
        option not in _TMPFS_FLAGS and option.partition("=")[0] not in _TMPFS_KEYS
    ):
        raise InvalidParameter(f'invalid tmpfs option "{option}"')
    return option


def tmpfs_record(target: str, options: str) -> MountRecord:
    """Parse one `--tmpfs` entry."""
    if not target.startswith("/"):
        raise InvalidParameter(f"invalid mount path: '{target}' mount path must be absolute")
    for option in filter(None, options.split(",")):
        _check_tmpfs_option(option)
    return MountRecord("tmpfs", "", posixpath.normpath(target), options=options)
