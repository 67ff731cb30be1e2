"""The paths of one host's files, on the machine and as seen from the lab host."""

from __future__ import annotations

import functools
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.linux.hostfs import ensure_host_path_writable
from labkit.host.image.confined_fs import ConfinedRoot, path_in_process_root
from labkit.host.isolation.node_root import unshared_note

if TYPE_CHECKING:
    from labkit.base.lab.paths import LabPaths
    from labkit.host.isolation.spec import HostNamespaces


class HostPaths:
    """The directories of the host `node` in the lab `lab`."""

    def __init__(self, lab: LabPaths, node: str, host: HostNamespaces | None) -> None:
        self.lab = lab
        self.node = node
        self.data = lab.host_data(node)
        self._host = host
        self._container_dir = functools.lru_cache(maxsize=1024)((self.data / "containers").joinpath)

    def container_dir(self, identifier: str) -> Path:
        """Return a container's directory (log, hosts, hostname, resolv.conf, shim)."""
        return self._container_dir(identifier)

    def shim_dir(self, identifier: str) -> Path:
        """Return the directory with the socket and state files of a container's shim."""
        return self._container_dir(identifier) / "shim"

    def to_lab_host(self, path: Path | str) -> str:
        """Return `path` as seen from the lab host, where the data directory is /var/lib/docker."""
        text = str(path)
        data = str(self.data)
        if text == data or text.startswith(data + "/"):
            return "/var/lib/docker" + text[len(data) :]
        return text

    @property
    def files(self) -> ConfinedRoot:
        """The lab host's file system, parts of which containers can change."""
        return ConfinedRoot(self.from_lab_host("/"))

    def from_lab_host(self, path: str) -> str:
        """Translate a lab host path to one that this process can open."""
        if self._host is None or not self._host.anchor_pid:
            return path
        return path_in_process_root(self._host.anchor_pid, path)

    def bind_source(self, path: str) -> str:
        """Return the path to bind-mount for a lab host path.

        On a node, links are resolved first, because /proc/PID/root would lead to the machine.
        """
        if self.node == "default" or self._host is None or not self._host.anchor_pid:
            return path
        return self.from_lab_host(path).removeprefix(f"/proc/{self._host.anchor_pid}/root")

    def unshared_note(self, path: str) -> str:
        """Explain why a directory of the machine is missing or empty on this node, or return ""."""
        return "" if self.node == "default" else unshared_note(path, self.from_lab_host(path))

    def let_write(self, path: str, *, make: bool = False) -> None:
        """Make a lab host path writable when the lab runs in its own kernel. Blocking."""
        if self._host is not None:
            ensure_host_path_writable(path, self._host.mnt, make=make)
