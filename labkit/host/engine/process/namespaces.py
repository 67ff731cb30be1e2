"""A container's namespaces: new, shared with the host, or joined from another container."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, NotFound
from labkit.host.engine.core.container_table import network_owner_of
from labkit.host.engine.model.container import Container, Definition
from labkit.host.isolation.spec import NamespaceChoice, NamespaceKind

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.process.userns_remap import UserRemapping
    from labkit.host.isolation.spec import HostNamespaces


_SHARED_MODES: tuple[tuple[NamespaceKind, str], ...] = (
    ("net", "network_mode"),
    ("ipc", "ipc_mode"),
    ("pid", "pid_mode"),
    ("uts", "uts_mode"),
    ("cgroup", "cgroupns_mode"),
)


def with_shared_hostname(containers: ContainerTable, definition: Definition) -> Definition:
    """Return the definition with the hostname of the container whose network it shares."""
    owner = network_owner_of(containers, definition)
    if owner is definition:
        return definition
    config = replace(
        definition.config, hostname=owner.config.hostname, domainname=owner.config.domainname
    )
    return replace(definition, config=config)


@dataclass(frozen=True, slots=True)
class NamespaceSelection:
    """The source of each of a container's namespaces; joined ones are file descriptors."""

    choices: Mapping[NamespaceKind, NamespaceChoice | int]
    shared_memory: int | None = None
    """The mount namespace of the container whose /dev/shm it shares (`--ipc container:`)."""


class Namespaces:
    """The service that opens the namespaces that containers join."""

    def __init__(
        self,
        containers: ContainerTable,
        host: HostNamespaces | None,
        remapping: UserRemapping,
    ) -> None:
        self._containers = containers
        self.host = host
        self._remapping = remapping

    @contextmanager
    def open_for_start(self, definition: Definition) -> Iterator[NamespaceSelection]:
        """Provide the namespaces of a starting container; the descriptors close after the block."""
        choices: dict[NamespaceKind, NamespaceChoice | int] = {
            "mnt": NamespaceChoice.NEW,
            "user": NamespaceChoice.HOST,
        }
        if self._remapping.applies_to(definition.host):
            choices["user"] = NamespaceChoice.NEW
        opened: list[int] = []
        shared_memory = None
        try:
            for kind, attribute in _SHARED_MODES:
                mode: str = getattr(definition.host, attribute)
                if mode == "host":
                    choices[kind] = NamespaceChoice.HOST
                    host = self.host
                    if (
                        kind == "uts"
                        and host is not None
                        and choices["user"] is NamespaceChoice.HOST
                    ):
                        opened.append(_open_namespace(host.anchor_pid, "uts", "the lab host"))
                        choices[kind] = opened[-1]
                elif mode.startswith("container:"):
                    other = self._find_running(mode.partition(":")[2], kind)
                    opened.append(_namespace_of(other, kind))
                    choices[kind] = opened[-1]
                    if kind == "ipc":
                        opened.append(_shared_memory_of(other))
                        shared_memory = opened[-1]
                    if choices["user"] is not NamespaceChoice.HOST:
                        # A shared namespace can be used only from the user namespace that owns it.
                        opened.append(_user_namespace_of(other, kind, choices["user"]))
                        choices["user"] = opened[-1]
                else:
                    choices[kind] = NamespaceChoice.NEW
            yield NamespaceSelection(choices, shared_memory)
        finally:
            for descriptor in opened:
                os.close(descriptor)

    def _find_running(self, reference: str, kind: NamespaceKind) -> Container:
        try:
            other = self._containers.find(reference)
        except NotFound as error:
            raise NotFound(
                f"joining {_namespace_label(kind)} of container: {error.message}"
            ) from None
        if other.shim is None or not other.state.is_live:
            raise Conflict(
                f"cannot join {_namespace_label(kind)} of a non running container: container "
                f"{other.name} is "
                f"{other.state.status}",
                hint=f"run `docker start {other.name}` first",
            )
        return other


def _namespace_label(kind: NamespaceKind) -> str:
    return "network namespace" if kind == "net" else f"{kind} namespace"


def _shared_memory_of(other: Container) -> int:
    if other.host.ipc_mode in ("", "private", "none"):
        raise Conflict(
            f"can't join IPC of container {other.id}: non-shareable IPC (hint: use "
            "IpcMode:shareable for the donor container)"
        )
    return _namespace_of(other, "mnt")


def _namespace_of(other: Container, kind: NamespaceKind) -> int:
    assert other.shim is not None
    return _open_namespace(other.shim.init_pid, kind, f"container {other.name}")


def _open_namespace(pid: int, kind: NamespaceKind, owner: str) -> int:
    try:
        return os.open(f"/proc/{pid}/ns/{kind}", os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise Conflict(f"cannot join the {kind} namespace of {owner}: {error.strerror}") from error


def _user_namespace_of(
    other: Container, kind: NamespaceKind, selected: NamespaceChoice | int
) -> int:
    """Open the other container's user namespace.

    Raises Conflict if it is the daemon's, or differs from a user namespace already joined.
    """
    userns = _namespace_of(other, "user")
    inode = os.fstat(userns).st_ino
    is_remapped = inode != os.stat("/proc/self/ns/user").st_ino
    if is_remapped and (not isinstance(selected, int) or os.fstat(selected).st_ino == inode):
        return userns
    os.close(userns)
    raise Conflict(
        f"cannot join {_namespace_label(kind)} of container {other.name}: it belongs to "
        "another user "
        "namespace",
        hint="run all containers that share namespaces with --userns=host, or none",
    )
