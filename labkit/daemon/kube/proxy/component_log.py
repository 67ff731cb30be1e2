"""The log files of a node's DNS server and kube-proxy, which `kubectl logs` reads."""

from __future__ import annotations

import asyncio
import contextlib
from datetime import UTC, datetime
from pathlib import Path

from labkit.cluster.control.executor import Logs

_BYTES_MAX = 1 << 20
_POLL_S = 0.2
_STDOUT = 1


def _timestamp(time: datetime) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S.%fZ")


class ComponentLog:
    """The log of one component in a node's data directory. It starts again when it is full."""

    def __init__(self, node_dir: Path, component: str) -> None:
        self.path = node_dir / "kubelet" / f"{component}.log"

    def write(self, message: str) -> None:
        """Append a line. A full disk loses the line, not the component."""
        # A message can hold a name that a pod queried; escaping keeps it to one line.
        line = f"{_timestamp(datetime.now(UTC))} {message.encode('unicode_escape').decode()}\n"
        with contextlib.suppress(OSError):
            self.path.parent.mkdir(exist_ok=True)
            with self.path.open("a") as file:
                if file.tell() > _BYTES_MAX:
                    file.truncate(0)
                file.write(line)


class ComponentLogStream:
    """A PodStream of a component's log."""

    exit_code = None

    def __init__(self, log: ComponentLog, request: Logs) -> None:
        self._path = log.path
        self._request = request
        self._offset: int | None = None

    async def read(self) -> tuple[int, bytes] | None:
        """Return the next lines, or None at the end unless the request follows the log."""
        while self._offset is None or self._request.follow:
            if self._offset is not None:
                await asyncio.sleep(_POLL_S)
            if text := await asyncio.to_thread(self._read_new_lines):
                return _STDOUT, text
        return None

    def _read_new_lines(self) -> bytes:
        request, is_first, offset = self._request, self._offset is None, self._offset or 0
        text = b""
        with contextlib.suppress(FileNotFoundError), self._path.open("rb") as file:
            # An offset past the end means that the log was full and started again.
            offset = file.seek(offset if offset <= file.seek(0, 2) else 0)
            text = file.read()
        # The last line may be half written; the next read gets it whole.
        text = text[: text.rfind(b"\n") + 1]
        self._offset = offset + len(text)
        since = _timestamp(datetime.fromtimestamp(max(request.since, 0), UTC)).encode()
        # Lines start with a timestamp of fixed width, so they compare in order of time.
        lines = [line for line in text.splitlines(keepends=True) if line >= since]
        if is_first and request.tail >= 0:
            lines = lines[max(0, len(lines) - request.tail) :]
        return b"".join(line if request.timestamps else line.partition(b" ")[2] for line in lines)

    async def write(self, data: bytes) -> None:
        """Discard input: a log has none."""

    async def resize(self, rows: int, columns: int) -> None:
        """Do nothing: a log has no terminal."""

    async def close(self) -> None:
        """Do nothing: the file is open only while it is read."""
