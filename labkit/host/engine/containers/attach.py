"""`docker attach`: POST /containers/X/attach and /resize."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import Conflict
from labkit.host.engine.model import streams as sessions
from labkit.host.engine.model.streams import Attachment, PendingAttach, Reader, Replay

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.logs.logs import Logs


class Attachments:
    """Attach sessions to the main processes of containers."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        logs: Logs,
    ) -> None:
        self._containers = containers
        self._events = events
        self._logs = logs

    async def attach(
        self,
        reference: str,
        *,
        stdin: bool = False,
        stdout: bool = False,
        stderr: bool = False,
        stream: bool = True,
        logs: bool = False,
    ) -> Attachment:
        """Return a session with the container's main process; it waits if that has not started.

        With `logs`, earlier output is replayed first.
        """
        container = self._containers.find(reference)
        # Wait for a start in progress: it has already collected the pending attaches, and would
        # miss this one.
        async with container.lock:
            if container.removing:
                raise Conflict("container is marked for removal and cannot be attached to")
            if container.state.status == "paused":
                raise Conflict(
                    f"container {reference} is paused, unpause the container before attach"
                )
            if container.state.status == "restarting":
                raise Conflict(
                    f"container {reference} is restarting, wait until the container is running"
                )
            tty = container.config.tty
            stdin = stdin and container.config.open_stdin
            session: Attachment | None = None
            if stream and container.state.is_live and container.shim is not None:
                session = await sessions.attach_to_shim(
                    container.shim,
                    stdin=stdin,
                    stdout=stdout,
                    stderr=stderr,
                    tty=tty,
                )
            elif stream:
                pending_attach = PendingAttach(stdin=stdin, stdout=stdout, stderr=stderr)
                container.pending = [
                    pending for pending in container.pending if not pending.is_closed
                ]
                container.pending.append(pending_attach)
                session = Attachment(
                    pending_attach,
                    pending_attach if stdin else None,
                    tty=tty,
                    close=pending_attach.close,
                )
        if logs:
            history = await self._read_log_history(reference, stdout=stdout, stderr=stderr)
            live_reader: Reader | None = session.reader if session else None
            close = session.leave if session else _noop
            session = Attachment(
                Replay(history, live_reader),
                session.writer if session else None,
                tty=tty,
                close=close,
            )
        await self._events.container_event(container, "attach")
        return session or Attachment(Replay(b"", None), None, tty=tty, close=_noop)

    async def _read_log_history(self, reference: str, *, stdout: bool, stderr: bool) -> bytes:
        stream = await self._logs.open(reference, stdout=stdout, stderr=stderr)
        return b"".join([chunk async for chunk in stream])

    async def resize(self, reference: str, *, rows: int, columns: int) -> None:
        """Resize the container's terminal (POST /containers/X/resize)."""
        container = self._containers.find(reference)
        if container.shim is None or not container.state.is_live:
            raise Conflict(f"container {container.id} is not running")
        if container.config.tty:  # resizing without a terminal is a no-op, not an error
            await container.shim.resize(rows, columns)
        await self._events.container_event(
            container, "resize", height=str(rows), width=str(columns)
        )


def _noop() -> None:
    return None
