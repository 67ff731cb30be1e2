"""An IPython extension that keeps the machine's other users out of a kernel's debugger.

JupyterLab's debugger starts debugpy's adapter, which listens on loopback and runs any program that
a client asks for. debugpy has no setting to restrict that, so two of its names are replaced here.
"""

from __future__ import annotations

import socket
import sys
from typing import Any

from labkit.base.network.local_peer import is_admitted


class _PrivateListener(socket.socket):
    def accept(self) -> tuple[socket.socket, Any]:
        while True:
            connection, address = super().accept()
            if is_admitted(self, connection):
                return connection, address
            connection.close()


def make_listeners_private() -> None:
    """Let the loopback ports that debugpy opens in this process admit only its user."""
    from debugpy.common import sockets

    create_server = sockets.create_server

    def create_private_server(*args: Any, **kwargs: Any) -> socket.socket:
        server = create_server(*args, **kwargs)  # type: ignore[no-untyped-call]
        timeout_s = server.gettimeout()
        listener = _PrivateListener(fileno=server.detach())
        listener.settimeout(timeout_s)
        return listener

    sockets.create_server = create_private_server


def load_ipython_extension(_shell: object) -> None:
    """Protect the kernel's debugger, if it has one."""
    try:
        from debugpy.server import api
    except ImportError:
        return
    make_listeners_private()
    # debugpy then runs the `__main__` of this package.
    api.adapter = sys.modules[__name__]  # type: ignore[attr-defined]
