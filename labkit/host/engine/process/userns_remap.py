"""`--userns-remap` for one container: validation, ID mapping, and ownership of new files.

The mapping itself is implemented in host/isolation/userns_remap.py.
"""

from __future__ import annotations

import ctypes
import os
import re
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.isolation.spec import ContainerSpec, Remap
from labkit.host.isolation.userns_remap import Remapping, open_range, open_remapping

if TYPE_CHECKING:
    from pathlib import Path

    from labkit.host.engine.core.settings import Settings


_RANGE = re.compile(r"range:([1-9][0-9]{5,8}|1[0-9]{9})")
"""The UsernsMode of a container with IDs of its own, which kubelets use: the first host ID."""
_RANGES_OPEN_MAX = 64
# The kernel's default overflow ID, which it shows for an unmapped one (user_namespaces(7)).
_NOBODY = 65_534
_PR_SET_SECUREBITS, _SECBIT_NO_SETUID_FIXUP = 28, 4


def _configured_remapping(data: Path, settings: Settings, mode: str) -> Remapping | None:
    """Open the remapping that the daemon's `userns-remap` sets, or return None if it is unset.

    Raises InvalidParameter or Unavailable if it cannot be set up.
    """
    setting = os.getenv("LABKIT_USERNS_REMAP", "") or settings.userns_remap
    if not setting or mode == "hollow":
        return None
    if mode == "rootless":
        raise InvalidParameter(
            "userns-remap needs a lab started by root",
            hint="a rootless lab already maps root in a container to your user: remove "
            "userns-remap",
        )
    return open_remapping(setting, data)


class UserRemapping:
    """The user namespace that one host's containers use instead of the host's."""

    def __init__(
        self,
        data: Path,
        settings: Settings,
        mode: str,
    ) -> None:
        self._data = data
        self._remapping = _configured_remapping(data, settings, mode)
        self._is_rootful = mode == "rootful"
        self._ranges: dict[str, Remapping] = {}
        self._ranges_lock = threading.Lock()

    @property
    def is_enabled(self) -> bool:
        """True if this host remaps its containers' IDs."""
        return self._remapping is not None

    def close(self) -> None:
        """Close the user namespace's descriptor."""
        if self._remapping is not None:
            os.close(self._remapping.users)
        while self._ranges:
            os.close(self._ranges.popitem()[1].users)

    def applies_to(self, host: HostConfig) -> bool:
        """Return whether a container with this HostConfig gets its own user namespace."""
        has_range = host.userns_mode.startswith("range:")
        return has_range or (self._remapping is not None and host.userns_mode != "host")

    def check(self, host: HostConfig) -> None:
        """Reject options that are incompatible with remapping, with Docker's messages."""
        if not self.applies_to(host):
            return
        hint = "run this container with --userns=host"
        if host.userns_mode.startswith("range:") and not (
            self._is_rootful and _RANGE.fullmatch(host.userns_mode)
        ):
            raise InvalidParameter(
                f"invalid userns mode: {host.userns_mode}",
                hint="a range needs a lab started by root, and begins at 100000 or above",
            )
        if host.privileged:
            raise InvalidParameter(
                "privileged mode is incompatible with user namespaces.  You must run the container "
                "in the host namespace when running privileged mode",
                hint=hint,
            )
        if host.network_mode == "host":
            raise InvalidParameter(
                "cannot share the host's network namespace when user namespaces are enabled",
                hint=hint,
            )
        if host.pid_mode == "host":
            raise InvalidParameter(
                "cannot share the host PID namespace when user namespaces are enabled", hint=hint
            )
        if host.runtime != "labkit":
            raise InvalidParameter(
                f"runtime {host.runtime} cannot run remapped containers in this lab", hint=hint
            )

    def apply(self, host: HostConfig, spec: ContainerSpec) -> ContainerSpec:
        """Return `spec` with ID maps and ID-mapped layers, if the container is remapped."""
        remapping = self._remapping
        if match := _RANGE.fullmatch(host.userns_mode):
            remapping = self._open_range(match[1])
            # As in Kubernetes, and unlike in Docker, the files of every volume keep their owners.
            targets = {
                os.path.normpath(bind.split(":")[1]) for bind in host.binds or () if ":" in bind
            }
            mounts = (
                replace(mount, mapped=True) if mount.target in targets else mount
                for mount in spec.mounts
            )
            spec = replace(spec, mounts=tuple(mounts))
        if remapping is None or not self.applies_to(host):
            return spec
        data_prefix = f"{self._data}/"
        # A layer of the image cache is reached through a link, which leads out of the data's mount.
        shared = [
            layer
            for layer in spec.root.lowers
            if not str(layer).startswith(data_prefix) or layer.parent.is_symlink()
        ]
        remap = Remap(remapping.users, (self._data, *dict.fromkeys(shared)))
        return replace(spec, uid_map=remapping.uids, gid_map=remapping.gids, remap=remap)

    def _open_range(self, first: str) -> Remapping:
        """Return a range's remapping. It is needed only during a start, so old ones are closed."""
        with self._ranges_lock:
            remapping = self._ranges.pop(first, None) or open_range(int(first), self._data)
            self._ranges[first] = remapping
            if len(self._ranges) > _RANGES_OPEN_MAX:
                os.close(self._ranges.pop(next(iter(self._ranges))).users)
            return remapping


@dataclass(frozen=True, slots=True)
class IdMapping:
    """The UID and GID maps of a running process's user namespace, read from /proc."""

    uids: tuple[tuple[int, int, int], ...]
    gids: tuple[tuple[int, int, int], ...]

    def inside(self, uid: int, gid: int) -> tuple[int, int]:
        """Map host IDs to container IDs; an unmapped ID becomes `nobody`."""
        return _map_id(self.uids, uid, 1, 0), _map_id(self.gids, gid, 1, 0)

    def outside(self, uid: int, gid: int) -> tuple[int, int]:
        """Map container IDs to host IDs."""
        return _map_id(self.uids, uid, 0, 1), _map_id(self.gids, gid, 0, 1)

    def as_root(self, work: Callable[[], None]) -> None:
        """Run `work` in a thread whose new files are owned by the container's root.

        Files owned by the host's root cannot exist in a remapped container: creating one fails with
        EOVERFLOW. The thread keeps its capabilities (capabilities(7), SECBIT_NO_SETUID_FIXUP).
        """

        def run_as_root() -> None:
            libc = ctypes.CDLL(None, use_errno=True)
            uid, gid = self.outside(0, 0)
            if libc.prctl(_PR_SET_SECUREBITS, _SECBIT_NO_SETUID_FIXUP, 0, 0, 0) < 0:
                code = ctypes.get_errno()
                raise OSError(code, os.strerror(code))
            libc.setfsgid(gid)
            libc.setfsuid(uid)
            work()

        # Use a dedicated thread, so that the changed credentials end with it.
        with ThreadPoolExecutor(1, "remapped-files") as pool:
            pool.submit(run_as_root).result()


def _map_id(rows: tuple[tuple[int, int, int], ...], number: int, source: int, target: int) -> int:
    for row in rows:
        if row[source] <= number < row[source] + row[2]:
            return number - row[source] + row[target]
    return _NOBODY


def ids_of_process(pid: int) -> IdMapping | None:
    """Return the ID maps of a process in another user namespace, or None if it is in ours."""
    try:
        if os.stat(f"/proc/{pid}/ns/user").st_ino == os.stat("/proc/self/ns/user").st_ino:
            return None
        rows = []
        for kind in ("uid", "gid"):
            with open(f"/proc/{pid}/{kind}_map", encoding="ascii") as file:
                rows.append(tuple(_parse_map_line(line) for line in file))
    except OSError:
        return None
    return IdMapping(rows[0], rows[1])


def _parse_map_line(line: str) -> tuple[int, int, int]:
    inside, outside, count = (int(field) for field in line.split())
    return inside, outside, count
