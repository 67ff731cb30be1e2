"""A container's stdio over a WebSocket, like client-go's remotecommand.

The interface is the one that the session loop of the `docker` command expects.
"""

from __future__ import annotations

import json
from typing import Any

from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeError

PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
_STDIN, _STDOUT, _STDERR, _OUTCOME, _RESIZE, _CLOSE = 0, 1, 2, 3, 4, 255


class StreamError(KubeError):
    """A failure that the server reports on the error channel, after it has accepted the stream."""

    def sentence(self, doing: str = "") -> str:
        """Return the message that kubectl prints."""
        return f"error: {doing}{self.said}"


class ContainerStream:
    """The channels of one exec or attach session. `outcome` is set when the stream ends."""

    def __init__(self, client: KubeClient, path: str, query: Any) -> None:
        self._socket = client.socket(path, query, PROTOCOLS)
        self.outcome: dict[str, Any] = {}

    def read_frame(self) -> tuple[int, bytes] | None:
        """Return the next frame from stdout (1) or stderr (2), or None at the end."""
        while (message := self._socket.receive()) is not None:
            if message[:1] == bytes((_OUTCOME,)):
                self.outcome = json.loads(message[1:] or b"{}")
                return None
            if len(message) > 1 and message[0] in (_STDOUT, _STDERR):
                return message[0], message[1:]
        return None

    def read_raw(self) -> bytes:
        """Return the next terminal output, or b"" at the end."""
        frame = self.read_frame()
        return frame[1] if frame is not None else b""

    def write(self, data: bytes) -> None:
        """Send data to the container's stdin."""
        self._socket.send(bytes((_STDIN,)) + data)

    def close_stdin(self) -> None:
        """Close the container's stdin."""
        self._socket.send(bytes((_CLOSE, _STDIN)))

    def resize(self, rows: int, columns: int) -> None:
        """Send the new terminal size to the container."""
        size = json.dumps({"Width": columns, "Height": rows}).encode()
        self._socket.send(bytes((_RESIZE,)) + size)

    def close(self) -> None:
        """Close the WebSocket."""
        self._socket.close()

    @property
    def exit_code(self) -> int:
        """The exit code of the remote command. Raises StreamError if it could not be run."""
        causes = (self.outcome.get("details") or {}).get("causes") or ()
        for cause in causes:
            if cause.get("reason") == "ExitCode":
                return int(cause["message"])
        if self.outcome.get("status") == "Failure":
            raise StreamError(self.outcome, self.outcome.get("code", 500))
        return 0
