"""The addresses at which a browser outside the lab's container reaches the lab's ports.

binder/compose.yaml starts the relays (host/network/port_relay.py). Elsewhere there are none.
"""

from __future__ import annotations

import contextlib
import socket
from pathlib import Path

SOCKETS = Path("/run/labkit-relays")
"""The directory with each relay's socket, which is named after its one port, or SPARE."""
SPARE = "spare"
_TIMEOUT_S = 5.0


def has_relays() -> bool:
    """Return whether the lab runs in a container that has had relays."""
    return SOCKETS.is_dir()


def relayed_port(port: int) -> int | None:
    """Return the port of the user's computer that leads to `port`, or None without a relay."""
    for name in (str(port), SPARE):
        with contextlib.suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as sock:
            sock.settimeout(_TIMEOUT_S)
            sock.connect(str(SOCKETS / name))
            sock.sendall(b"%d" % port)
            return int(sock.recv(16))
    return None
