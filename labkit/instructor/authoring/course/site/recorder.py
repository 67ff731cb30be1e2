"""A front end without a browser: it runs a notebook, and records its outputs and its live views."""

from __future__ import annotations

import ast
import http.client
import queue
import re
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.output.cell_phase import DISPLAY_PREFIX
from labkit.base.output.sanitize import strip_ansi
from labkit.base.types import JsonDict
from labkit.client.disposable_lab import DisposableLab
from labkit.instructor.authoring.course.kernel import Kernel
from labkit.instructor.authoring.course.site.privacy import MachineMask
from labkit.instructor.authoring.course.site.run import Moment, Run, has_changed
from labkit.records.course.markup import source_of

WIDGET = "application/vnd.jupyter.widget-view+json"
_TIMEOUT_S = 400
# For a phone and a laptop. A chapter's text describes a docked view as a narrow pane shows it.
_WIDTHS, _DOCK_WIDTHS = (360, 940), (360, 680)
_SETTLE_S = 1.0
_MAX_SETTLE_ROUNDS = 6
_IDLE_MOTION_S = 5.0
_COMMANDS = "get_ipython()._labkit_guide.commands_of({!r})"
_OPENED_PAGE = re.compile(r"data-page=.*?href='http://((?:[\w.-]+\.)?localhost|127\.0\.0\.1):(\d+)")
_MAX_PAGE_BYTES = 100_000


def record_notebook(document: Mapping[str, Any], folder: Path, lab: DisposableLab) -> Run:
    """Run a notebook in `folder` and in `lab`. Raises CommandError if a cell fails."""
    environment = lab.environment()
    environment["LABKIT_PREFETCH"] = "off"  # it would pull the next chapter's without the login
    chapter = "\n".join(map(source_of, document["cells"]))
    mask = MachineMask(chapter, [folder.parents[1], lab.directory])
    try:
        kernel = Kernel(folder, environment)
    except RuntimeError as error:  # jupyter_client's report of a kernel that died or is silent
        raise CommandError(f"its Jupyter kernel did not start: {error}") from None
    with closing(kernel):
        recorder = _Recorder(kernel)
        for cell in document["cells"]:
            if cell["cell_type"] == "code":
                recorder.record_cell(cell)
        recorder.finish()
    return mask.run(recorder.run)


class _Recorder:
    """The kernel's client. It follows the docked view through the cells of its part."""

    def __init__(self, kernel: Kernel) -> None:
        self.run = Run(time.strftime("%Y-%m-%d"))
        self._kernel, self._client = kernel, kernel.client
        self._docked = ""
        self._asked_at = 0.0
        """When the latest snapshot was requested."""
        self._displays: dict[str, JsonDict] = {}
        self._messages: dict[str, list[tuple[float, JsonDict]]] = defaultdict(list)
        self._snapshots: dict[str, JsonDict] = {}

    def record_cell(self, cell: Mapping[str, Any]) -> None:
        """Run a cell, and take a snapshot of each view that it shows, and of the docked one."""
        cell_id, source = str(cell["id"]), source_of(cell)
        outputs = self._execute(cell_id, source)
        text = "\n".join(o.get("text") or o.get("data", {}).get("text/plain", "") for o in outputs)
        may_raise = "raises-exception" in cell.get("metadata", {}).get("tags", ())
        records = [output.get("metadata", {}).get("labkit", {}) for output in outputs]
        is_unmet = any(record.get("verdict", "met") != "met" for record in records)
        if is_unmet or (any("is_error" in o for o in outputs) and not may_raise):
            raise CommandError(f"this cell failed:\n{source}\n{strip_ansi(text)[-1500:]}")
        self.run.outputs[cell_id] = outputs
        if source.startswith(("%%ask", "%%why")):
            return
        widgets = []
        for output in outputs:
            data = output.get("data", {})
            if WIDGET in data:
                widgets.append(data[WIDGET]["model_id"])
                if "dock" in output["metadata"].get("labkit", {}):
                    self._docked = widgets[-1]
            elif link := _OPENED_PAGE.search(data.get("text/html", "")):
                output["page"] = _fetch_page(link[1], int(link[2]))
        for widget in dict.fromkeys(filter(None, [*widgets, self._docked])):
            self._add_moment(cell_id, widget)
        opened = self.run.views.get(self._docked) if self._docked in widgets else None
        if opened and opened[-1].messages:  # it moves by itself, as with Raft's heartbeats
            self._wait(_IDLE_MOTION_S)
            self._add_moment(cell_id, self._docked)

    def _add_moment(self, cell_id: str, widget: str) -> None:
        if snapshot := self._settled_snapshot(widget):
            messages = self._messages[widget]
            self.run.views.setdefault(widget, []).append(Moment(cell_id, snapshot, messages))
            # What arrived while the snapshot was taken may be missing from it.
            self._messages[widget] = [entry for entry in messages if entry[0] >= self._asked_at]

    def finish(self) -> None:
        """Give each background job's panel what the job has printed since, and leave the views."""
        if self._docked:  # a view that sends while its kernel exits prints a traceback
            self._send(self._docked, {"type": "gone", "view": "recorder"})
            self._wait(_SETTLE_S)
        for widget, moments in self.run.views.items():
            if not moments[0].snapshot["is_live"] and (snapshot := self._snapshot(widget)):
                moments[0].snapshot.update(snapshot)

    def _execute(self, cell_id: str, source: str) -> list[JsonDict]:
        self._client.session.metadata = {"cellId": cell_id, "deletedCells": []}
        # Views are widgets only for a front end, which they recognize by `allow_stdin`.
        expressions = {"commands": _COMMANDS.format(cell_id)}
        request = self._client.execute(source, allow_stdin=True, user_expressions=expressions)
        self._client.session.metadata = {}
        outputs: list[JsonDict] = []
        for kind, content in self._replies_to(request, f"the cell\n{source}\n"):
            self._add_output(outputs, kind, content)
        reply = self._kernel.reply_to(request)
        # There is no guide before a chapter's first part.
        if commands := reply.get("user_expressions", {}).get("commands", {}).get("data"):
            self.run.commands[cell_id] = ast.literal_eval(commands["text/plain"])
        return outputs

    def _add_output(self, outputs: list[JsonDict], kind: str, content: JsonDict) -> None:
        display_id = (content.get("transient") or {}).get("display_id", "")
        is_progress = display_id.startswith(DISPLAY_PREFIX)
        if kind == "stream" and outputs and "text" in outputs[-1]:
            outputs[-1]["text"] += content["text"]
        elif kind == "stream":
            outputs.append({"text": content["text"]})
        elif kind == "error":
            outputs.append({"text": "\n".join(content["traceback"]) + "\n", "is_error": True})
        elif kind == "clear_output":
            outputs.clear()
        elif kind in ("display_data", "execute_result") and not is_progress:
            outputs.append({"data": content["data"], "metadata": content["metadata"]})
            self._displays[display_id] = outputs[-1]

    def _settled_snapshot(self, widget: str) -> JsonDict | None:
        """Return a snapshot once the view has stopped changing, as a learner would wait for it."""
        snapshot = self._snapshot(widget)
        for _ in range(_MAX_SETTLE_ROUNDS):
            if snapshot is None or not snapshot["is_live"]:
                break
            if widget == self._docked and snapshot["replies"]:  # it reports changes as messages
                self._send(widget, {"type": "beat", "view": "recorder"})
            self._wait(_SETTLE_S)
            previous, snapshot = snapshot, self._snapshot(widget) or snapshot
            if not has_changed(previous, snapshot):
                break
        return snapshot

    def _wait(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while self._receive(deadline):
            pass

    def _snapshot(self, widget: str) -> JsonDict | None:
        """Return a view's snapshot, or None if the widget is no view or cannot give one."""
        self._asked_at = time.monotonic()
        widths = _DOCK_WIDTHS if widget == self._docked else _WIDTHS
        self._send(widget, {"type": "snapshot", "widths": widths})
        return self._snapshots.pop(widget, None)

    def _send(self, widget: str, content: JsonDict) -> None:
        """Send a widget a message, and wait until the kernel has handled it."""
        data = {"method": "custom", "content": content}
        message = self._client.session.msg("comm_msg", {"comm_id": widget, "data": data})
        self._client.shell_channel.send(message)
        for kind, reply in self._replies_to(message["header"]["msg_id"], "a view"):
            if kind == "error":
                raise CommandError(f"a view failed with {reply['ename']}: {reply['evalue']}")

    def _replies_to(self, request: str, subject: str) -> Iterator[tuple[str, JsonDict]]:
        deadline = time.monotonic() + _TIMEOUT_S
        while message := self._receive(deadline):
            if message["parent_header"].get("msg_id") != request:
                continue
            if message["content"].get("execution_state") == "idle":
                return
            yield message["msg_type"], message["content"]
        raise CommandError(f"{subject} has not finished after {_TIMEOUT_S} s")

    def _receive(self, deadline: float) -> JsonDict | None:
        """Return the next message, or None at the deadline. Handle those that belong to no cell."""
        timeout_s = deadline - time.monotonic()
        if timeout_s <= 0:
            return None
        try:
            message: JsonDict = self._client.get_iopub_msg(timeout=timeout_s)
        except queue.Empty:
            return None
        kind, content = message["msg_type"], message["content"]
        if kind == "update_display_data":
            output = self._displays.get(content["transient"]["display_id"], {})
            output.update(data=content["data"], metadata=content["metadata"])
        elif kind == "comm_msg" and content["data"].get("method") == "custom":
            self._on_view_message(content["comm_id"], content["data"]["content"])
        return message

    def _on_view_message(self, widget: str, content: JsonDict) -> None:
        if content.get("type") == "snapshot":
            self._snapshots[widget] = content["snapshot"]
        elif widget == self._docked and content.get("type") == "undock":
            self._docked = ""
        elif widget == self._docked:
            self._messages[widget].append((time.monotonic(), content))


def _fetch_page(host: str, port: int) -> str:
    """Return the page behind a link of `%lab open`, or "" if it does not answer."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=5)) as connection:
        try:
            connection.request("GET", "/", headers={"Host": f"{host}:{port}"})
            return connection.getresponse().read(_MAX_PAGE_BYTES).decode(errors="replace")
        except (OSError, http.client.HTTPException):
            return ""
