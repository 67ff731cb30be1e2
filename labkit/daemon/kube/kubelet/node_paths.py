"""The paths at which administrators and log collectors expect a Kubernetes node's files.

/etc/kubernetes                                      a link into the node's data directory
/var/log/pods/NAMESPACE_POD_UID/CONTAINER/N.log      a link to the engine's log, as with cri-dockerd
/var/log/containers/POD_NAMESPACE_CONTAINER-ID.log   a link to that link
"""

from __future__ import annotations

import contextlib
import logging
import os
import posixpath
import re

from labkit.base.types import Json
from labkit.host.image.confined_fs import ConfinedRoot

_LOG = logging.getLogger("labkit.kubelet")
_CONFIG = "/var/lib/docker/kubernetes"
_POD_LOGS = "/var/log/pods"
_CONTAINER_LOGS = "/var/log/containers"
_PREFIX_MAX = 186
"""With a container's ID, this fills the 255 bytes of a file name."""


class NodePaths:
    """The links on one node. Methods block, and only log a failure: pods run without them."""

    def __init__(self, root: ConfinedRoot) -> None:
        self._root = root

    def create(self) -> None:
        """Create the directories. What a user has put at their paths stays."""
        try:
            self._root.make_directories(f"{_CONFIG}/manifests", 0o700)
            self._root.make_directories(_POD_LOGS)
            self._root.make_directories(_CONTAINER_LOGS)
            # Relative, so that it also works in a pod that mounts the node's root at /host.
            self._link("/etc/kubernetes", f"..{_CONFIG}")
            self._link("/etc/kubernetes/manifests", f"../..{_CONFIG}/manifests")
        except OSError as error:
            _LOG.warning("cannot create /etc/kubernetes and %s: %s", _POD_LOGS, error)

    def link_log(self, pod: Json, container: str, attempt: int, container_id: str) -> None:
        """Link the log of a container that has just been created."""
        namespace, name, uid = (pod["metadata"][field] for field in ("namespace", "name", "uid"))
        directory = f"{namespace}_{name}"[:_PREFIX_MAX]
        path = f"{_POD_LOGS}/{directory}_{uid}/{container}/{attempt}.log"
        prefix = f"{name}_{namespace}_{container}"[:_PREFIX_MAX]
        try:
            self._root.discard(path)
            self._link(path, f"/var/lib/docker/containers/{container_id}/{container_id}-json.log")
            self._link(f"{_CONTAINER_LOGS}/{prefix}-{container_id}.log", path)
        except OSError as error:
            _LOG.warning("cannot create %s: %s", path, error)

    def unlink_log(self, container_id: str) -> None:
        """Remove the links of a container."""
        for link, target in self._container_links().items():
            if link.endswith(f"-{container_id}.log"):
                self._root.discard(link)
                self._root.discard(target)

    def unlink_pod_logs(self, uid: str) -> None:
        """Remove the links and the log directory of a pod."""
        for link, target in self._container_links().items():
            if f"_{uid}/" in target:
                self._root.discard(link)
        with contextlib.suppress(OSError), self._root.directory(_POD_LOGS) as directory:
            for name in os.listdir(directory):
                if name.endswith(f"_{uid}"):
                    self._root.discard(f"{_POD_LOGS}/{name}")

    def _container_links(self) -> dict[str, str]:
        """Return the targets in /var/log/pods by link. A pod may have planted other links."""
        targets = {}
        with contextlib.suppress(OSError), self._root.directory(_CONTAINER_LOGS) as directory:
            for name in os.listdir(directory):
                with contextlib.suppress(OSError):
                    target = os.readlink(name, dir_fd=directory)
                    if re.fullmatch(rf"{_POD_LOGS}/\w[^/]*/[\w-]+/\d+\.log", target):
                        targets[f"{_CONTAINER_LOGS}/{name}"] = target
        return targets

    def _link(self, path: str, target: str) -> None:
        parent, name = posixpath.split(path)
        with self._root.directory(parent) as directory, contextlib.suppress(FileExistsError):
            os.symlink(target, name, dir_fd=directory)
