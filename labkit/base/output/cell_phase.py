"""What a running cell is waiting for, in one line with the seconds.

labkit's JupyterLab extension shows the line at the notebook's edge, where it cannot scroll away.
In any other editor it is an output of the cell, which is emptied when the wait ends. Without an
editor, as in a terminal or under papermill, nothing is shown.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

SERVER_VARIABLE = "LABKIT_JUPYTER_EXTENSION"
"""Set in the kernels of a Jupyter server that has labkit's extension."""
DISPLAY_PREFIX = "labkit-phase-"
"""The start of the display ID of a phase, which is no part of the cell's result."""

_SHOWN_AFTER_S = 2.0
_TICK_S = 0.5
_DETAIL_CHARACTERS = 120


class Phase:
    """One thing that a cell waits for. Its `title` and `detail` may be changed at any time."""

    def __init__(self, title: str) -> None:
        self.title = title
        self.detail = ""

    @property
    def text(self) -> str:
        detail = " ".join(self.detail.split())[:_DETAIL_CHARACTERS]
        return f"{self.title}: {detail}" if detail else self.title


class _Reporter(threading.Thread):
    """The thread that sends the innermost phase of one request to the front end.

    It bypasses IPython's display publisher, which a chapter records as the cell's output, and
    replaces while it runs code out of sight.
    """

    def __init__(self, kernel: Any, request: dict[str, Any]) -> None:
        super().__init__(name="labkit-phase", daemon=True)
        self.request = request
        self.phases: list[Phase] = []
        self.ended = threading.Event()
        self._kernel = kernel
        self._display_id = f"{DISPLAY_PREFIX}{os.urandom(8).hex()}"

    def run(self) -> None:
        # Of all editors, only JupyterLab and Jupyter Notebook send `deletedCells`.
        if os.getenv(SERVER_VARIABLE) and "deletedCells" in self.request.get("metadata", {}):
            self._report_to_extension()
        else:
            self._report_in_cell()

    def _text(self) -> str:
        return "".join(phase.text for phase in self.phases[-1:])

    def _report_to_extension(self) -> None:
        """Update an output that does not exist, which only the extension notices."""
        has_reported = False
        while not self.ended.wait(_TICK_S):
            # An unchanged phase is repeated, for a page that was reloaded meanwhile.
            self._send("update_display_data", {}, {"labkit": {"phase": self._text()}})
            has_reported = True
        if has_reported:
            self._send("update_display_data", {}, {"labkit": {"phase": ""}})

    def _report_in_cell(self) -> None:
        from html import escape  # a lesson's terminal has phases too, and never shows them

        start = time.monotonic()
        if self.ended.wait(_SHOWN_AFTER_S):
            return
        self._send("display_data", {"text/html": ""}, {})
        while not self.ended.is_set():
            line = f"{escape(self._text())} · {time.monotonic() - start:.0f} s"
            self._send("update_display_data", {"text/html": f"<div>{line}</div>"}, {})
            self.ended.wait(_TICK_S)
        self._send("update_display_data", {"text/html": ""}, {})

    def _send(self, kind: str, data: dict[str, str], metadata: dict[str, Any]) -> None:
        transient = {"display_id": self._display_id}
        content = {"data": data, "metadata": metadata, "transient": transient}
        self._kernel.session.send(self._kernel.iopub_socket, kind, content, parent=self.request)


_reporters: dict[str, _Reporter] = {}
"""The reporter of each request that has a phase, by the request's ID."""


@contextmanager
def phase(title: str) -> Iterator[Phase]:
    """Name what the block waits for, as in "Starting the lab". An inner phase hides an outer."""
    current = Phase(title)
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    kernel = getattr(shell, "kernel", None)
    request = getattr(shell, "parent_header", None) or {}
    # papermill and nbclient allow no input, and no cell waits for another thread's work.
    has_editor = request.get("content", {}).get("allow_stdin")
    if kernel is None or not has_editor or threading.current_thread() != threading.main_thread():
        yield current
        return
    request_id = request["header"]["msg_id"]
    if request_id not in _reporters:
        _reporters[request_id] = _Reporter(kernel, request)
        _reporters[request_id].start()
    reporter = _reporters[request_id]
    reporter.phases.append(current)
    try:
        yield current
    finally:
        reporter.phases.remove(current)
        if not reporter.phases:
            del _reporters[request_id]
            reporter.ended.set()
            reporter.join()
