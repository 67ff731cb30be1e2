"""A real kernel, driven as a notebook's front end drives it."""

from __future__ import annotations

import queue
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.base.output.cell_phase import DISPLAY_PREFIX
from labkit.base.output.sanitize import strip_ansi
from labkit.base.variables import ENVIRONMENT

_CELL_TIMEOUT_S = 400


@dataclass
class Shown:
    """What a cell showed. `errors` has the name and the displayed lines of each exception."""

    text: str = ""
    html: str = ""
    errors: list[tuple[str, str]] = field(default_factory=list)
    payloads: list[dict[str, Any]] = field(default_factory=list)
    outputs: list[dict[str, Any]] = field(default_factory=list)
    """The outputs as a front end saves them."""


class Kernel:
    """A kernel whose working directory is `folder`, and whose sockets are below `scratch`."""

    def __init__(
        self,
        folder: Path,
        environment: Mapping[str, str] = ENVIRONMENT,
        *,
        scratch: Path | None = None,
    ) -> None:
        from jupyter_client.manager import KernelManager

        self.sockets = tempfile.TemporaryDirectory(prefix="lkk", dir=scratch)
        self.manager = KernelManager(transport="ipc", ip=f"{self.sockets.name}/kernel")
        self.manager.connection_file = f"{self.sockets.name}/connection.json"
        self.manager.start_kernel(cwd=str(folder), env=dict(environment))
        self.client = self.manager.client()
        self.client.start_channels()
        self.client.wait_for_ready(timeout=120)

    def run(
        self,
        source: str,
        cell_id: str | None = None,
        *,
        frontend: bool = True,
        deleted: Sequence[str] = (),
        interrupt_after_s: float | None = None,
        metadata: Mapping[str, Any] | None = None,
    ) -> Shown:
        """Run a cell. papermill sends no `cell_id` and is no `frontend`."""
        self.client.session.metadata = (
            {"cellId": cell_id, "deletedCells": deleted, **(metadata or {})} if cell_id else {}
        )
        request = self.client.execute(source, allow_stdin=frontend, stop_on_error=False)
        shown = Shown()
        pieces: dict[object, str] = {}
        for kind, content in self._messages(request, interrupt_after_s):
            if content.get("execution_state") == "idle":
                break
            data = content.get("data", {})
            name = (content.get("transient") or {}).get("display_id") or len(pieces)
            if str(name).startswith(DISPLAY_PREFIX):
                continue
            if kind in ("stream", "error", "display_data", "execute_result"):
                shown.outputs.append({"output_type": kind, **content})
            if kind == "stream":
                pieces[name] = content["text"]
            elif kind == "error":
                lines = strip_ansi("\n".join(content["traceback"]))
                shown.errors.append((content["ename"], lines))
                pieces[name] = f"{lines}\n"
            elif kind in ("display_data", "update_display_data", "execute_result"):
                pieces[name] = f"{data.get('text/markdown') or data.get('text/plain', '')}\n"
                shown.html += data.get("text/html", "")
        else:
            output = "".join(pieces.values())[-2000:]
            raise TimeoutError(
                f"the cell still runs after {_CELL_TIMEOUT_S} s:\n{source}\nIts output:\n{output}"
            )
        shown.text = "".join(pieces.values())
        reply = self.reply_to(request)
        assert reply or interrupt_after_s is not None, "the kernel did not reply"
        shown.payloads = reply.get("payload", [])
        return shown

    def reply_to(self, request: str) -> dict[str, Any]:
        """Return the content of a finished request's reply, which is empty if there is none.

        ipykernel sends no reply if an interrupt arrives after the cell's code, while it flushes the
        output. Replies come in order, so the reply to a later request ends the wait.
        """
        later = self.client.kernel_info()
        replies: dict[str, dict[str, Any]] = {}
        while later not in replies:
            reply = self.client.get_shell_msg(timeout=60)
            replies[reply["parent_header"]["msg_id"]] = reply["content"]
        return replies.get(request, {})

    def _messages(
        self, request: str, interrupt_after_s: float | None
    ) -> Iterator[tuple[str, dict[str, Any]]]:
        """Yield a request's IOPub messages until a cell's time is up."""
        started, interrupt_at = time.monotonic(), None
        while time.monotonic() < started + _CELL_TIMEOUT_S:
            if interrupt_at and time.monotonic() > interrupt_at:
                self.manager.interrupt_kernel()
                interrupt_at = time.monotonic() + 5  # a command may ignore the first signal
            try:
                message = self.client.get_iopub_msg(timeout=0.05)
            except queue.Empty:
                continue
            if message["parent_header"].get("msg_id") != request:
                continue
            if message["msg_type"] == "execute_input" and interrupt_after_s is not None:
                interrupt_at = time.monotonic() + interrupt_after_s
            yield message["msg_type"], message["content"]

    def close(self) -> None:
        """Stop the kernel."""
        self.client.stop_channels()
        self.manager.shutdown_kernel(now=False)
        self.sockets.cleanup()
