"""A mirror of the nodes' sockets and the kubeconfig from the UML run directory to the host's.

It is synced before each API response, so a client finds the socket of any node in a response.
"""

from __future__ import annotations

import contextlib
import os
import socket
from pathlib import Path

from labkit.daemon.uml.relay import Relay

_KUBECONFIG = "kubeconfig"


class Mirror:
    """A mirror of the run directory `run` to the host's run directory, mounted at `outer`."""

    def __init__(self, carrier: Relay, run: Path, outer: Path) -> None:
        self._relay = carrier
        self._run = run
        self._host_run = outer
        self._sockets: dict[str, socket.socket] = {}
        """Connections to the host, which listens on each socket while its connection is open."""
        self._kubeconfig_version = (0, 0)

    def sync(self) -> None:
        """Update the host's run directory."""
        socket_names = set()
        with contextlib.suppress(FileNotFoundError):  # no nodes
            for node in os.listdir(self._run / "nodes"):
                name = f"nodes/{node}/docker.sock"
                if os.path.exists(self._run / name):
                    socket_names.add(name)
        for name in socket_names - self._sockets.keys():
            self._sockets[name] = self._relay.dial(f"listen unix {name}")
        for name in self._sockets.keys() - socket_names:
            self._sockets.pop(name).close()
            with contextlib.suppress(OSError):  # the host would remove it only after the response
                (self._host_run / name).unlink()
        self._copy_kubeconfig()

    def _copy_kubeconfig(self) -> None:
        try:
            status = (self._run / _KUBECONFIG).stat()
            version = (status.st_ino, status.st_mtime_ns)
        except OSError:
            version = (0, 0)
        if version == self._kubeconfig_version:
            return
        self._kubeconfig_version = version
        host_copy = self._host_run / _KUBECONFIG
        host_copy.unlink(missing_ok=True)
        if any(version):
            host_copy.touch(mode=0o600)
            host_copy.write_bytes((self._run / _KUBECONFIG).read_bytes())
