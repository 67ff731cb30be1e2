"""Conversion of an OCI bundle's config.json to a container spec (config.md, config-linux.md).

This module only validates against the specification. Limitations of the host are reported by the
code that applies the spec.
"""

from __future__ import annotations

import json
import os
import stat
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, cast

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.host.isolation.capabilities import CAPABILITY_NUMBERS
from labkit.host.isolation.defaults import DEVICES
from labkit.host.isolation.oci.limits import limits_from
from labkit.host.isolation.oci.mounts import mounts_from
from labkit.host.isolation.spec import (
    CapabilitySets,
    ContainerSpec,
    Device,
    IdMapping,
    NamespaceChoice,
    NamespaceKind,
    ProcessSpec,
    Rlimit,
    RootSpec,
)

OCI_VERSION = "1.0.2"
_INFINITY = (1 << 64) - 1
_KINDS: Mapping[str, NamespaceKind] = {
    "pid": "pid",
    "network": "net",
    "ipc": "ipc",
    "mount": "mnt",
    "uts": "uts",
    "user": "user",
    "cgroup": "cgroup",
}


@dataclass(frozen=True)
class Bundle:
    """An OCI bundle: a directory with a config.json. `rootfs` is absolute; `text` is the
    raw file.
    """

    folder: str
    config: Mapping[str, Any]
    rootfs: str
    text: bytes

    @property
    def linux(self) -> Mapping[str, Any]:
        return cast(Mapping[str, Any], self.config.get("linux") or {})

    @property
    def annotations(self) -> dict[str, str]:
        return dict(self.config.get("annotations") or {})

    @property
    def wants_terminal(self) -> bool:
        return bool((self.config.get("process") or {}).get("terminal"))


def read_config(folder: str) -> Bundle:
    """Read and validate a bundle. Raises InvalidParameter with runc's messages."""
    folder = os.path.abspath(folder)
    if not os.path.isdir(folder):
        raise InvalidParameter(f"chdir {folder}: no such file or directory")
    try:
        with open(os.path.join(folder, "config.json"), "rb") as file:
            text = file.read()
        config = json.loads(text)
    except FileNotFoundError:
        raise InvalidParameter("JSON specification file config.json not found") from None
    except OSError as error:
        raise InvalidParameter(f"open {error.filename}: {_reason(error)}") from error
    except ValueError as error:
        raise InvalidParameter(f"config.json is not valid JSON: {error}") from error
    if not isinstance(config, dict):
        raise InvalidParameter("config.json is not a JSON object")
    version = str(config.get("ociVersion") or "")
    if not version.startswith("1."):
        raise InvalidParameter(
            f"unsupported ociVersion {version!r}" if version else "config.json has no ociVersion"
        )
    root = config.get("root") or {}
    if not root.get("path"):
        raise InvalidParameter("root must be specified")
    rootfs = os.path.join(folder, root["path"])
    if not os.path.isdir(rootfs):
        raise InvalidParameter(f"rootfs ({rootfs}) does not exist")
    return Bundle(folder, config, os.path.realpath(rootfs), text)


def _reason(error: OSError) -> str:
    return (error.strerror or str(error)).lower()


@dataclass
class _OpenDescriptors:
    """The descriptors that the spec refers to; the caller closes them."""

    handles: list[int] = field(default_factory=list)

    def open(self, path: str, what: str) -> int:
        try:
            handle = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            raise InvalidParameter(f"cannot join {what} {path}: {_reason(error)}") from error
        self.handles.append(handle)
        return handle


def container_from(bundle: Bundle, name: str) -> tuple[ContainerSpec, list[int]]:
    """Return the container spec and its namespace descriptors, which the caller closes."""
    config, linux = bundle.config, bundle.linux
    _reject_unsupported(linux)
    if not config.get("process"):
        raise InvalidParameter("process property must not be empty")
    root = config["root"]
    opened = _OpenDescriptors()
    try:
        spec = ContainerSpec(
            id=name,
            process=process_from(config["process"], linux),
            root=RootSpec(path=Path(bundle.rootfs), readonly=bool(root.get("readonly"))),
            mounts=mounts_from(config.get("mounts") or (), bundle.folder),
            devices=_devices(linux),
            masked_paths=tuple(linux.get("maskedPaths") or ()),
            readonly_paths=tuple(linux.get("readonlyPaths") or ()),
            hostname=str(config.get("hostname") or ""),
            domainname=str(config.get("domainname") or ""),
            namespaces=_namespaces(linux, opened),
            uid_map=_mappings(linux, "uidMappings"),
            gid_map=_mappings(linux, "gidMappings"),
            sysctls={
                str(k): "" if v is None else str(v) for k, v in (linux.get("sysctl") or {}).items()
            },
            limits=limits_from(linux.get("resources")),
        )
        _check(spec)
    except BaseException:
        for handle in opened.handles:
            os.close(handle)
        raise
    return spec, opened.handles


def _check(spec: ContainerSpec) -> None:
    new = {kind for kind, choice in spec.namespaces.items() if choice is not NamespaceChoice.HOST}
    if spec.hostname and "uts" not in new:
        raise InvalidParameter("unable to set hostname without a private UTS namespace")
    if "user" in new and spec.namespaces["user"] is NamespaceChoice.NEW and not spec.uid_map:
        raise InvalidParameter("user namespaces enabled, but no uid mappings found")


def _reject_unsupported(linux: Mapping[str, Any]) -> None:
    for key, feature in (
        ("intelRdt", "Intel RDT"),
        ("personality", "personalities"),
        ("mountLabel", "SELinux labels"),
        ("timeOffsets", "time namespaces"),
    ):
        if linux.get(key):
            raise Unsupported(f"linux.{key}: this runtime does not support {feature}")


def _namespaces(
    linux: Mapping[str, Any], opened: _OpenDescriptors
) -> dict[NamespaceKind, NamespaceChoice | int]:
    namespaces: dict[NamespaceKind, NamespaceChoice | int] = {}
    for entry in linux.get("namespaces") or ():
        kind = _KINDS.get(str(entry.get("type")))
        if kind is None:
            raise Unsupported(f"namespaces of type {entry.get('type')!r} are not supported")
        if kind in namespaces:
            raise InvalidParameter(f"malformed spec file: duplicated ns {entry}")
        path = entry.get("path")
        if path and kind == "mnt":
            raise Unsupported("joining an existing mount namespace is not supported")
        namespaces[kind] = opened.open(path, "namespace") if path else NamespaceChoice.NEW
    if "mnt" not in namespaces:
        raise Unsupported(
            "a container without its own mount namespace is not supported",
            hint='add {"type": "mount"} to linux.namespaces',
        )
    return namespaces


def _mappings(linux: Mapping[str, Any], key: str) -> tuple[IdMapping, ...]:
    return tuple(
        IdMapping(int(mapping["containerID"]), int(mapping["hostID"]), int(mapping["size"]))
        for mapping in linux.get(key) or ()
    )


# The process -----------------------------------------------------------------------------------


def process_from(data: Mapping[str, Any], linux: Mapping[str, Any]) -> ProcessSpec:
    """Convert an OCI process object (config.md), as also used by `exec --process`, to a
    ProcessSpec.

    Raises InvalidParameter.
    """
    args = data.get("args") or ()
    if not args:
        raise InvalidParameter("args must not be empty")
    cwd = str(data.get("cwd") or "")
    if not cwd:
        raise InvalidParameter("Cwd property must not be empty")
    if not os.path.isabs(cwd):
        raise InvalidParameter("Cwd must be an absolute path")
    user = data.get("user") or {}
    _reject_selinux_label(data)
    size = data.get("consoleSize") or {}
    env = [str(variable) for variable in data.get("env") or ()]
    uid = int(user.get("uid") or 0)
    if not any(variable.startswith("HOME=") for variable in env):
        env.append(f"HOME={'/root' if uid == 0 else '/'}")
    capabilities = _capabilities(data.get("capabilities"))
    return ProcessSpec(
        args=tuple(str(arg) for arg in args),
        env=tuple(env),
        cwd=cwd,
        uid=uid,
        gid=int(user.get("gid") or 0),
        groups=tuple(int(gid) for gid in user.get("additionalGids") or ()),
        capabilities=capabilities,
        rlimits=_rlimits(data.get("rlimits") or ()),
        no_new_privs=bool(data.get("noNewPrivileges")),
        seccomp=_filter(linux.get("seccomp"), capabilities),
        apparmor=_apparmor(data),
        umask=int(user["umask"]) if user.get("umask") is not None else 0o022,
        oom_score_adj=data.get("oomScoreAdj"),
        tty=bool(data.get("terminal")),
        console_size=(int(size.get("height") or 0), int(size.get("width") or 0)) if size else None,
    )


def _apparmor(data: Mapping[str, Any]) -> str:
    name = str(data.get("apparmorProfile") or "")
    if name in ("", "unconfined"):
        return ""
    from labkit.host.isolation.apparmor import is_enabled

    if not is_enabled():
        raise Unsupported("apparmor: config provided but apparmor not supported")
    return name


def _reject_selinux_label(data: Mapping[str, Any]) -> None:
    if data.get("selinuxLabel"):
        raise Unsupported("selinux label is specified in config, but selinux is disabled")


def _capabilities(data: Mapping[str, Any] | None) -> CapabilitySets:
    """Return the five capability sets, which are empty by default.

    Unknown capability names are ignored, as the specification requires.
    """

    def names(key: str) -> frozenset[str]:
        return frozenset(str(n) for n in (data or {}).get(key) or () if n in CAPABILITY_NUMBERS)

    return CapabilitySets(
        bounding=names("bounding"),
        permitted=names("permitted"),
        effective=names("effective"),
        inheritable=names("inheritable"),
        ambient=names("ambient"),
    )


def _rlimits(entries: Sequence[Mapping[str, Any]]) -> tuple[Rlimit, ...]:
    rlimits: dict[str, Rlimit] = {}
    for entry in entries:
        kind = str(entry.get("type"))
        if not kind.startswith("RLIMIT_"):
            raise InvalidParameter(f"invalid rlimit type: {kind}")
        if kind in rlimits:
            raise InvalidParameter(f"rlimit {kind} is specified more than once")
        soft, hard = (
            -1 if int(entry.get(key) or 0) >= _INFINITY else int(entry.get(key) or 0)
            for key in ("soft", "hard")
        )
        rlimits[kind] = Rlimit(kind.removeprefix("RLIMIT_").lower(), soft, hard)
    return tuple(rlimits.values())


def _filter(data: Mapping[str, Any] | None, capabilities: CapabilitySets) -> bytes | None:
    if not data:
        return None
    from labkit.host.isolation.oci.seccomp_cache import compile_cached

    return compile_cached(data, capabilities.permitted)


def _devices(linux: Mapping[str, Any]) -> tuple[Device, ...]:
    """Return the configured devices, followed by the specification's default devices."""
    devices: dict[str, Device] = {}
    for entry in linux.get("devices") or ():
        path = os.path.normpath(str(entry.get("path") or ""))
        if not os.path.isabs(path):
            raise InvalidParameter(f"invalid device path {path!r}")
        devices[path] = Device(path, _source_of(entry, path))
    for device in DEVICES:
        devices.setdefault(device.path, device)
    return tuple(devices.values())


def _source_of(entry: Mapping[str, Any], path: str) -> str:
    """Return a device node on the host with this type and number, as a model for the
    container's.
    """
    kind = str(entry.get("type") or "")
    kinds = {"b": stat.S_IFBLK, "c": stat.S_IFCHR, "u": stat.S_IFCHR}
    if kind not in kinds:
        raise Unsupported(f"device {path}: type {kind!r} is not supported")
    number = os.makedev(int(entry.get("major") or 0), int(entry.get("minor") or 0))
    subdirectory = "block" if kind == "b" else "char"
    numbered_path = f"/dev/{subdirectory}/{os.major(number)}:{os.minor(number)}"
    dev_paths = (entry.path for entry in os.scandir("/dev"))
    for candidate in (path, numbered_path, *dev_paths):
        try:
            node_stat = os.stat(candidate)
        except OSError:
            continue
        if stat.S_IFMT(node_stat.st_mode) == kinds[kind] and node_stat.st_rdev == number:
            return candidate
    raise Unsupported(
        f"device {path}: the host has no device node {kind} {os.major(number)}:{os.minor(number)}",
        hint=f"create one at {path} with mknod(1)",
    )
