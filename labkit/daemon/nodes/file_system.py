"""The file system of a simulated node, and the directories that the machine shares with it.

hosts/NODE/root/         the node's own files
hosts/NODE/mounts.json   the shared directories

A node without `root/` uses the machine's file system; `upgrade.py` says why it cannot be given one.
"""

from __future__ import annotations

import contextlib
import json
import logging
import os
import posixpath
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.json_file import write_json
from labkit.host.image.store.layer_pool import LayerPool
from labkit.host.isolation import anchor, node_root
from labkit.host.isolation.node_root import SYSTEM_PATHS, NodeMount
from labkit.host.isolation.shim_file import shim_path

if TYPE_CHECKING:
    from labkit.host.isolation.spec import HostNamespaces


_LOG = logging.getLogger("labkit.nodes")
_KERNEL_PATHS = ("/proc", "/sys", "/dev", "/var/lib/docker")


def parse_mount(text: str, paths: LabPaths) -> NodeMount:
    """Return the mount that `DIRECTORY[:TARGET]` requests. Raises InvalidParameter."""
    source, _, target = text.partition(":")
    if not source.startswith("/") or (target and not target.startswith("/")) or "\0" in text:
        raise InvalidParameter(
            f"cannot share {text!r}: the paths must be absolute", hint="for example /srv/site:/data"
        )
    if ":" in target:
        raise InvalidParameter(f"cannot share {text!r}: a mount takes no options")
    source, target = _normalized(source), _normalized(target or source)
    if not os.path.isdir(source):
        raise InvalidParameter(f"cannot share {source}: this machine has no such directory")
    lab_paths = () if source == target else (str(paths.home), str(paths.run))
    if _covers_system_path(target, lab_paths):
        raise InvalidParameter(
            f"cannot share {source} at {target}: a node needs its own files there",
            hint=f"choose another path on the node, as in {source}:/mnt/host",
        )
    return NodeMount(source, target)


def user_mounts(directories: Iterable[str]) -> list[NodeMount]:
    """Return the mounts of a user's home and working directory, unless they are like / or /etc."""
    return [
        NodeMount(path, path)
        for path in map(_normalized, filter(os.path.isdir, filter(os.path.isabs, directories)))
        if not _covers_system_path(path) and not _covers_system_path(os.path.realpath(path))
    ]


def _normalized(path: str) -> str:
    # normpath keeps two leading slashes, and `//etc` must not pass for another path than `/etc`.
    return posixpath.normpath("/" + path.lstrip("/"))


def _covers_system_path(target: str, others: Sequence[str] = ()) -> bool:
    return any(
        PurePosixPath(path).is_relative_to(target) for path in (*SYSTEM_PATHS, *others)
    ) or any(map(PurePosixPath(target).is_relative_to, _KERNEL_PATHS))


class NodeFileSystem:
    """The file system of the node `name`. All methods block."""

    def __init__(self, paths: LabPaths, name: str, docker_socket: Path) -> None:
        self._paths = paths
        self._name = name
        self._socket = docker_socket
        self._data = paths.host_data(name)
        self._root = self._data.with_name("root")
        self._file = self._data.with_name("mounts.json")

    @property
    def is_private(self) -> bool:
        """False for a node that uses the machine's file system."""
        return self._root.is_dir()

    def create(self) -> None:
        """Create the empty file system of a new node. Raises SystemFailure."""
        try:
            self._root.parent.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._root.parent.mkdir(mode=0o700, exist_ok=True)
            self._root.mkdir(exist_ok=True)
            self._root.chmod(0o755)
        except OSError as error:
            raise SystemFailure(f"cannot create node {self._name}: {error.strerror}") from error

    def mounts(self) -> list[NodeMount]:
        """Return the shared directories. Raises Conflict if their record is damaged."""
        try:
            return [NodeMount(**mount) for mount in json.loads(self._file.read_text())["mounts"]]
        except FileNotFoundError:
            return []
        except (OSError, ValueError, TypeError, KeyError) as error:
            raise Conflict(
                f"cannot read {self._file}: {error}",
                hint="remove it, and share the directories again with `labkit nodes mount`",
            ) from None

    def to_json(self) -> JsonDict:
        """Return the file system's fields of GET /v1/nodes."""
        mounts = []
        with contextlib.suppress(Conflict):  # reported when the node starts
            mounts = [asdict(mount) for mount in self.mounts()]
        return {"file_system": "private" if self.is_private else "machine", "mounts": mounts}

    def start_host(self) -> HostNamespaces:
        """Start the node's namespaces on this file system, or find them. Raises SystemFailure."""
        running = anchor.find_anchor(self._paths, self._name) if self.is_private else None
        if running is not None:
            is_complete = node_root.has_root(running, self._root)
            _close(running)
            if not is_complete:  # the daemon was killed while it started the node
                anchor.stop_anchor(self._paths, self._name)
        # Without a probe: an ordinary user's daemon is root of its lab already, and all nodes
        # share that user namespace.
        host = anchor.start_anchor(self._paths, self._name, None, hostname=self._name)
        if not self.is_private:
            return host
        try:
            if not node_root.has_root(host, self._root):
                node_root.switch_root(host, self._root, self._name, self._socket)
            self._attach(host, self.mounts())
        except OSError as error:
            _close(host)
            raise SystemFailure(
                f"cannot set up the file system of node {self._name}: {error}"
            ) from error
        return host

    def share(self, host: HostNamespaces | None, mounts: Sequence[NodeMount]) -> None:
        """Record shared directories, and mount them if the node runs. Raises LabkitError."""
        if not self.is_private:
            if any(mount.source != mount.target for mount in mounts):
                raise Conflict(
                    f"cannot mount a directory on node {self._name}: it has no file system of its "
                    "own, and sees every directory of this machine at its own path",
                    hint="use that path, or create the node again",
                )
            return
        current = self.mounts()
        by_target = {mount.target: mount for mount in current}
        for mount in mounts:
            if (other := by_target.setdefault(mount.target, mount)).source != mount.source:
                raise Conflict(
                    f"cannot share {mount.source}: node {self._name} has {other.source} at "
                    f"{mount.target}",
                    hint=f"labkit nodes unmount {mount.target}",
                )
        desired = list(by_target.values())
        errors = self._attach(host, desired) if host is not None else {}
        self._save([mount for mount in desired if mount in current or mount not in errors])
        for mount in mounts:
            if mount in errors:
                raise SystemFailure(
                    f"cannot share {mount.source} with node {self._name} at {mount.target}: "
                    f"{errors[mount].strerror}"
                )

    def unshare(self, host: HostNamespaces | None, target: str) -> bool:
        """Stop sharing the directory at `target`, and return whether it was shared."""
        current, target = self.mounts(), _normalized(target)
        remaining = [mount for mount in current if mount.target != target]
        if remaining == current:
            return False
        self._save(remaining)
        if host is not None:
            node_root.detach(host, target)
            self._attach(host, remaining)  # those that were visible through it
        return True

    def _save(self, mounts: Sequence[NodeMount]) -> None:
        if mounts != self.mounts():
            write_json(self._file, {"mounts": [asdict(mount) for mount in mounts]})

    def _attach(
        self, host: HostNamespaces, shared: Sequence[NodeMount]
    ) -> dict[NodeMount, OSError]:
        """Mount the engine's and the shared directories, and return the errors of the latter."""
        required = self._engine_mounts()
        errors = node_root.attach(host, [*shared, *required])
        for mount, error in errors.items():
            if mount in required:
                raise SystemFailure(f"cannot mount {mount.source} on node {self._name}: {error}")
            _LOG.warning("cannot share %s with node %s: %s", mount.source, self._name, error)
        return errors

    def _engine_mounts(self) -> list[NodeMount]:
        """Return what the node's engine refers to by its path on the machine."""
        from labkit.daemon.docker_host.host import shared_images

        shared_stores = [path.absolute() for path in shared_images(self._paths)]
        layer_stores = [self._paths.host_data(), *shared_stores]
        read_only = [self._socket.parent, shim_path().parent]
        read_only += [store / "overlay2" for store in layer_stores]
        # A layer may be a link into the learner's cache, or into that of a shared store's lab.
        pools = {LayerPool(self._paths.image_cache).directory}
        for store in shared_stores:
            links = filter(Path.is_symlink, store.glob("overlay2/*"))
            pools.update(link.readlink().parent for link in links)
        read_only += sorted(pools)
        return [
            NodeMount(str(self._data), str(self._data)),
            *(NodeMount(str(path), str(path), True) for path in read_only if path.exists()),
        ]


def _close(host: HostNamespaces) -> None:
    for descriptor in (host.mnt, host.net, host.user):
        if descriptor is not None:
            os.close(descriptor)
