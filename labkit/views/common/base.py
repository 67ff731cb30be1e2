"""The base widgets of all views: synchronized state, static output and polling."""

from __future__ import annotations

import contextvars
import math
import threading
import time
import weakref
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import anywidget
import traitlets

from labkit.base.errors import LabkitError, NotFound, Unsupported
from labkit.views.common.actions import begin_action, finish_action, terminal_environment
from labkit.views.common.display import picture_data, picture_metadata
from labkit.views.common.dock import undock
from labkit.views.common.linker import link

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.client import LabClient


_POLL_S = 0.7
_MIN_PAUSE_S = 0.02
_CHANGE_TIMEOUT_S = 40.0
_QUIET_POLL_S = 3.0
_QUIET_AFTER_S = 10.0
_HEARTBEAT_TIMEOUT_S = 25.0
_MIN_WIDTH, _MAX_WIDTH, _MAX_HEIGHT = 360, 940, 940
_LAB_STOPPED = "the lab has stopped, and has kept your work. Run the next cell to start it again"


def view_module(name: str) -> str:
    """Return a view's ES module: the file `name` of any view, linked with all that it imports."""
    return link([next(Path(__file__).parents[1].glob(f"*/{name}"))])


@dataclass
class Pane:
    """The room that a view's picture has in the browser. A drawing of this size fills it.

    In a cell, a picture may be as high as it needs to be, and `height` is 0.
    """

    width: int = _MAX_WIDTH
    height: int = 0


class View(anywidget.AnyWidget):
    """The base class of the notebook's visualizations. `state` is everything the browser needs to
    draw it.
    """

    state = traitlets.Dict().tag(sync=True)
    listings = traitlets.Dict().tag(sync=True)
    """The engine's functions that the view can show (source/panel.py). They never change."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.on_msg(self._send_snapshot)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        raise AssertionError(f"{type(self).__name__} draws nothing")

    def saved_traits(self) -> dict[str, Any]:
        """Return what a page needs to show the view without a kernel."""
        return self._synced_traits()

    def _synced_traits(self) -> dict[str, Any]:
        return {key: value for key, value in self.get_state().items() if not key.startswith("_")}

    def snapshot(self, widths: Sequence[int]) -> dict[str, Any]:
        """Return this moment of the view for a recording, which page.js plays without a kernel.

        `layouts` has the traits for a pane of each of these `widths`, or one set for all.
        `replies` has the messages that answer a browser's request, by the request's type.
        """
        return {
            "layouts": self._layouts(widths),
            "replies": self._replies(),
            "text": self.static()[1],
            "class": f"{type(self).__module__}:{type(self).__qualname__}",
            "is_live": isinstance(self, LiveView),
        }

    def _layouts(self, widths: Sequence[int]) -> list[dict[str, Any]]:  # noqa: ARG002
        return [self._synced_traits()]

    def _replies(self) -> dict[str, list[dict[str, Any]]]:
        return {}

    def _send_snapshot(self, _: object, content: object, __: object) -> None:
        if isinstance(content, dict) and content.get("type") == "snapshot":
            with suppress(LabkitError):  # what the view showed is gone
                self.send({"type": "snapshot", "snapshot": self.snapshot(content["widths"])})

    def _repr_mimebundle_(self, **kwargs: Any) -> Any:
        """Return the widget's MIME bundle, with a static fallback."""
        svg, text = self.static()
        bundle = super()._repr_mimebundle_(**kwargs)
        data, metadata = bundle if isinstance(bundle, tuple) else (bundle or {}, {})
        return {**data, **picture_data(svg, text)}, {**metadata, **picture_metadata(svg)}


class _KernelActivity:
    """The kernel's busy state. A busy kernel receives no heartbeats, so none are missed."""

    def __init__(self) -> None:
        self._busy = False
        self._idle_since = time.monotonic()
        self._shell: InteractiveShell | None = None
        self.cell_ran_at = 0.0
        """When the last cell ended, or infinity while one runs."""

    def watch(self) -> None:
        """Subscribe to the shell's execution events. Called from a cell, so it starts busy."""
        from IPython import get_ipython

        shell = get_ipython()
        if shell is None or shell is self._shell:
            return
        self._shell = shell
        self._busy = True
        shell.events.register("pre_execute", self._started)
        shell.events.register("post_execute", self._ended)
        # The two above also fire for each message of a widget.
        shell.events.register("pre_run_cell", self._cell_started)
        shell.events.register("post_run_cell", self._cell_ended)

    def _cell_started(self, _: object) -> None:
        self.cell_ran_at = math.inf

    def _cell_ended(self, _: object) -> None:
        self.cell_ran_at = time.monotonic()

    def _started(self) -> None:
        self._busy = True

    def _ended(self) -> None:
        self._busy, self._idle_since = False, time.monotonic()

    def silent_for_s(self, since: float) -> float:
        """Return the seconds since `since`, counting only the current idle period."""
        return 0.0 if self._busy else time.monotonic() - max(since, self._idle_since)


_kernel = _KernelActivity()


_live_views: weakref.WeakSet[LiveView] = weakref.WeakSet()


def end_views(reason: str) -> None:
    """Refresh and freeze every live view, showing `reason`."""
    undock(reason)
    for view in list(_live_views):
        view.end(reason)


def note_undone() -> None:
    """Tell the live views that their last actions were taken back."""
    for view in list(_live_views):
        view.send({"type": "undone"})


def is_attended() -> bool:
    """Return whether a browser shows one of this kernel's live views."""
    return any(view.is_polling for view in list(_live_views))


class LiveView(View):
    """A view of live state. A thread polls the daemon only while the view is visible.

    Each rendering in the browser sends a `beat` at once and every ten seconds while visible, and
    `gone` when it is out of sight. A browser that disappears is detected by a timeout. Polling
    slows down while nothing changes and no cell runs. It is for what the lab does not notice, such
    as a process that writes a file: of all other changes, the lab notifies the view at once.

    The state may offer `actions` (actions.py). If `fetch` lays a drawing out, it reads `pane`, and
    is called again when that changes.
    """

    def __init__(
        self, fetch: Callable[[], Mapping[str, Any]], *, pane: Pane | None = None, **kwargs: Any
    ) -> None:
        self._fetch = fetch
        self._pane = pane
        self._environment: Mapping[str, str] = {}
        self._lock = threading.Lock()
        self._last_heartbeats: dict[str, float] = {}
        self._thread: threading.Thread | None = None
        self._listener: threading.Thread | None = None
        self._notified = threading.Event()
        self._lab: LabClient | None = None
        self._stopped = threading.Event()
        self._refresh_lock = threading.Lock()
        """Held during a refresh, so that no older state is drawn after the view is frozen."""
        super().__init__(state=dict(fetch()), **kwargs)
        self._changed_at = time.monotonic()
        self.observe(self._note_change)
        _kernel.watch()
        self.on_msg(self._heard)
        _live_views.add(self)

    def attach(self, lab: LabClient) -> None:
        """Follow a lab's changes, and run actions with its client's selection, not the kernel's."""
        self._lab, self._environment = lab, terminal_environment(lab.selection)

    def refresh(self) -> None:
        """Fetch the state from the daemon once and update the view."""
        with self._refresh_lock:
            if not self._stopped.is_set():
                self._update_state()

    def _update_state(self) -> None:
        try:
            fresh = dict(self._fetch())
        except NotFound as error:
            fresh = {**self.state, "error": f"{error} (this is the last known state)"}
        except (LabkitError, OSError) as error:
            fresh = {**self.state, "error": self._describe(error)}
        if fresh != self.state:
            self.state = fresh

    def _describe(self, error: LabkitError | OSError) -> str:
        """Return why the view is not live. A client's message would only name a socket."""
        paths = self._lab.selection.paths if self._lab else None
        if paths and str(paths.run) in str(error) and not paths.lab_socket.exists():
            return _LAB_STOPPED
        return str(error) or type(error).__name__

    def _layouts(self, widths: Sequence[int]) -> list[dict[str, Any]]:
        if self._pane is None:
            self.refresh()
            return [self._synced_traits()]
        layouts = []
        for width in widths:
            self._pane.width = width
            self.refresh()
            layouts.append(self._synced_traits())
        return layouts

    @property
    def is_polling(self) -> bool:
        """Return whether the polling thread is running."""
        return self._thread is not None and self._thread.is_alive()

    def end(self, reason: str) -> None:
        """Freeze the view, because what it shows is about to be removed."""
        if self._stopped.is_set():
            return
        self.refresh()
        with self._refresh_lock:
            self._stopped.set()
            self.state = {**self.state, "error": reason, "actions": []}

    def close(self) -> None:
        """Remove the view and end its thread."""
        self._stopped.set()
        super().close()

    def _heard(self, _: object, content: object, __: object) -> None:
        if not isinstance(content, dict):
            return
        view_id = str(content.get("view", ""))
        if content.get("type") == "beat":
            with self._lock:
                self._last_heartbeats[view_id] = time.monotonic()
                self._start_polling()
            self._resize(content.get("width"), content.get("height"))
        elif content.get("type") == "action":
            self._begin_action(content.get("id"), view_id)
        elif content.get("type") == "gone":
            with self._lock:
                self._last_heartbeats.pop(view_id, None)

    def _resize(self, width: object, height: object) -> None:
        if self._pane is None or not isinstance(width, int) or width <= 0:
            return
        width = max(_MIN_WIDTH, min(_MAX_WIDTH, width))
        height = max(0, min(_MAX_HEIGHT, height)) if isinstance(height, int) else 0
        if (width, height) != (self._pane.width, self._pane.height):
            self._pane.width, self._pane.height = width, height
            self._in_background(self.refresh)

    def _begin_action(self, action_id: object, view_id: str) -> None:
        is_live = self._lab is not None and not self._stopped.is_set()
        actions = self.state.get("actions", ()) if is_live else ()
        offered = next((entry for entry in actions if entry["id"] == action_id), None)
        if offered is None:
            objection = "That action is no longer offered, because the lab has changed."
        else:
            objection = begin_action(offered["command"])
        if objection:
            self.send({"objection": objection, "type": "action", "view": view_id})
        else:
            self._in_background(self._act, offered, view_id)

    def _act(self, offered: Mapping[str, Any], view_id: str) -> None:
        reply = finish_action(offered, self._environment)
        self.refresh()
        self.send({**reply, "type": "action", "view": view_id})

    def _in_background(self, work: Callable[..., None], *arguments: object) -> threading.Thread:
        # The copied context keeps the thread's messages attributed to this view's cell.
        context = contextvars.copy_context()
        thread = threading.Thread(
            target=context.run, args=(work, *arguments), name="labkit-view", daemon=True
        )
        thread.start()
        return thread

    def _start_polling(self) -> None:
        if not self.is_polling and not self._stopped.is_set():
            self._thread = self._in_background(self._poll)
        if self._lab is not None and self._listener is None:
            self._listener = self._in_background(self._listen, self._lab)

    def _listen(self, lab: LabClient) -> None:
        seen = -1
        while True:
            with self._lock:
                if self._stopped.is_set() or not self.is_polling:
                    self._listener = None
                    return
            try:
                query = {"seen": seen}
                count = lab.json(
                    "GET", "/v1/views/changes", query=query, timeout_s=_CHANGE_TIMEOUT_S
                )
            except Unsupported:  # another engine, which reports no changes
                return
            except (LabkitError, OSError):
                self._stopped.wait(_QUIET_POLL_S)
                continue
            if count != seen:
                seen = count
                self._notified.set()
                self._stopped.wait(_MIN_PAUSE_S)

    def _has_viewers(self) -> bool:
        self._last_heartbeats = {
            view_id: at
            for view_id, at in self._last_heartbeats.items()
            if _kernel.silent_for_s(at) < _HEARTBEAT_TIMEOUT_S
        }
        return bool(self._last_heartbeats)

    def _note_change(self, _: object) -> None:
        self._changed_at = time.monotonic()

    def _is_quiet(self) -> bool:
        return time.monotonic() - max(self._changed_at, _kernel.cell_ran_at) > _QUIET_AFTER_S

    def _poll(self) -> None:
        due_at = 0.0
        while not self._stopped.is_set():
            with self._lock:
                if not self._has_viewers():
                    self._thread = None
                    return
            began_at = time.monotonic()
            if self._notified.is_set() or not self._is_quiet() or began_at >= due_at:
                self._notified.clear()
                self.refresh()
                due_at = time.monotonic() + _QUIET_POLL_S
                # However fast the changes come, a view rests for as long as it has worked.
                self._stopped.wait(min(_POLL_S, time.monotonic() - began_at))
            self._notified.wait(_POLL_S)
