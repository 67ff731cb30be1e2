"""Where the files of one host lie, on the machine and as the lab host sees them."""

from __future__ import annotations

import functools
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.machinefiles import let_write
from labkit.host.image.beneath import in_tree_of

if TYPE_CHECKING:
    from labkit.base.paths import LabPaths
    from labkit.host.isolation.spec import HostNamespaces

__all__ = ["HostPaths"]


class HostPaths:
    """The folders of the host `node` in the lab `lab`."""

    def __init__(self, lab: LabPaths, node: str, host: HostNamespaces | None) -> None:
        self.lab = lab
        self.node = node
        self.data = lab.host_data(node)
        self._host = host
        self._folder = functools.lru_cache(maxsize=1024)((self.data / "containers").joinpath)

    def folder(self, identifier: str) -> Path:
        """A container's own folder (log, hosts, hostname, resolv.conf, shim)."""
        return self._folder(identifier)

    def shim_folder(self, identifier: str) -> Path:
        """Where a container's shim keeps its socket and its records."""
        return self._folder(identifier) / "shim"

    def shown(self, path: Path | str) -> str:
        """`path` as the lab host sees it: the data folder is its /var/lib/docker."""
        text = str(path)
        data = str(self.data)
        if text == data or text.startswith(data + "/"):
            return "/var/lib/docker" + text[len(data) :]
        return text

    def opened(self, path: str) -> str:
        """`path` of the lab host as this process can open it."""
        if self._host is None or not self._host.anchor_pid:
            return path
        return in_tree_of(self._host.anchor_pid, path)

    def let_write(self, path: str, *, make: bool = False) -> None:
        """Before `path` of the lab host is written to, in a kernel of the lab's own. Blocking."""
        if self._host is not None:
            let_write(path, self._host.mnt, make=make)
