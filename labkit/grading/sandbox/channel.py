"""The kernel's end of its connection to the grader. `session.py` has the other end.

Each request and each message is one line of JSON:

    in   {"op": "ready", "n": 1}
    out  {"t": "done", "n": 1}
    in   {"op": "run", "n": 3, "source": "…", "limit_s": 60}
    out  {"t": "stream", "name": "stdout", "text": "…"}, {"t": "display", …}, {"t": "result", …},
         {"t": "error", …}, {"t": "clear", …}, {"t": "trip", …}, {"t": "done", "n": 3, …}
    in   {"op": "decide", "n": 4, "name": "reconcile", "objects": […], …}  see controller_proxy.py
    out  {"t": "done", "n": 4, "writes": […]}
    out  {"t": "check"}: a cell ran `%check`, and answers only "decide" until {"op": "resume"}

The grader reads descriptors 1 and 2 itself, for the output of child processes and C code. It must
trust none of this, because the notebook's code lives in the kernel's process.
"""

from __future__ import annotations

import base64
import json
import os
import socket
import threading
from typing import Any


class Channel:
    """A connection on which any thread can send. The process ends when the grader disconnects."""

    def __init__(self, connection: socket.socket) -> None:
        self._socket = connection
        self._requests = connection.makefile("rb")
        self._lock = threading.RLock()
        self._owner = os.getpid()
        self.sender: int | None = None
        """The thread that is sending, in which an exception would leave a partial message."""

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a child that a cell forked, which must not use the channel."""
        return os.getpid() != self._owner

    def receive(self) -> dict[str, Any]:
        """Wait for the next request."""
        line = self._requests.readline()
        if not line:
            os._exit(0)
        return dict(json.loads(line))

    def send(self, message: dict[str, Any]) -> None:
        """Send a message. A notebook that floods the grader waits here, and so uses no memory."""
        if self.is_inherited:
            return
        try:
            line = json.dumps(message, default=_as_text)
        except (TypeError, ValueError, RecursionError) as error:
            line = json.dumps({"t": "stream", "name": "stderr", "text": f"{error}\n"})
        with self._lock:
            self.sender = threading.get_ident()
            try:
                self._socket.sendall(line.encode() + b"\n")
            except OSError:
                os._exit(0)
            finally:
                self.sender = None


def _as_text(value: object) -> str:
    return base64.b64encode(value).decode() if isinstance(value, bytes) else repr(value)
