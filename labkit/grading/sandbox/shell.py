"""The process that executes a notebook's cells: an IPython shell without a kernel around it.

`prepare` builds the shell once, in the zygote; each fork calls `serve` with a connected socket
and answers one JSON line per request:

    in   {"op": "run", "n": 3, "source": "…", "limit_s": 60}
    out  {"t": "stream", "name": "stdout", "text": "…"}, {"t": "display", …}, {"t": "result", …},
         {"t": "error", …}, {"t": "clear", …}, {"t": "trip", …}, {"t": "done", "n": 3, …}
    in   {"op": "decide", "n": 4, "name": "reconcile", "objects": […], …}  see controller_proxy.py
    out  {"t": "done", "n": 4, "writes": […]}
    out  {"t": "check"}: a cell ran `%check`, and answers only "decide" until {"op": "resume"}
    in   {"op": "kernel", "n": 1}: the process becomes a Jupyter kernel, see kernel.py

What arrives on descriptors 1 and 2 (child processes, C code) is read by the other side.
The reader of these lines must not trust them: the notebook's code lives in this process.
"""

from __future__ import annotations

# mypy: allow-untyped-calls
import builtins
import importlib
import io
import json
import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any

from IPython.core.displayhook import DisplayHook
from IPython.core.displaypub import DisplayPublisher
from IPython.core.error import StdinNotImplementedError
from IPython.core.interactiveshell import InteractiveShell
from traitlets import Type
from traitlets.config import Config

from labkit.grading.sandbox.tripwire import watch

_FLUSH_AT = 8192


class CellTimeoutError(KeyboardInterrupt):
    """The interrupt raised in a cell that exceeds its time limit."""


class _Channel:
    """The process-wide channel to the grader, shared by the display classes."""

    def __init__(self) -> None:
        self._socket: socket.socket | None = None
        self._lock = threading.RLock()
        self._owner = 0
        self.is_sending = False
        """True during a send, when an exception would leave a partial message."""

    def open(self, connection: socket.socket) -> None:
        self._socket = connection
        self._owner = os.getpid()

    def send(self, message: dict[str, Any]) -> None:
        if self._socket is None or os.getpid() != self._owner:
            return  # in a child that a cell forked, the descriptor may be another file by now
        try:
            data = json.dumps(message, default=repr).encode("utf-8", "replace") + b"\n"
        except (ValueError, RecursionError) as error:
            data = (
                json.dumps({"t": "stream", "name": "stderr", "text": f"{error}\n"}).encode() + b"\n"
            )
        with self._lock:
            self.is_sending = True
            try:
                self._socket.sendall(data)
            except OSError:
                os._exit(0)  # the grader has disconnected
            finally:
                self.is_sending = False


channel = _Channel()


class _Stream(io.TextIOBase):
    """A replacement for sys.stdout or sys.stderr that sends at most `limit` characters per cell."""

    def __init__(self, name: str, descriptor: int) -> None:
        self._name = name
        self._descriptor = descriptor
        self._pending: list[str] = []
        self._pending_size = 0
        self._lock = threading.RLock()
        self.limit = 0
        self.written = 0
        self.buffer = io.FileIO(descriptor, "wb", closefd=False)

    @property
    def encoding(self) -> str:  # type: ignore[override]
        return "utf-8"

    @property
    def name(self) -> str:
        return f"<{self._name}>"

    def fileno(self) -> int:
        return self._descriptor

    def writable(self) -> bool:
        return True

    def isatty(self) -> bool:
        return False

    def write(self, text: str) -> int:
        if not isinstance(text, str):
            raise TypeError(f"write() argument must be str, not {type(text).__name__}")
        with self._lock:
            room = self.limit - self.written
            self.written += len(text)
            if room > 0:
                self._pending.append(text[:room])
                self._pending_size += min(len(text), room)
                if self._pending_size >= _FLUSH_AT:
                    self.flush()
        return len(text)

    def flush(self) -> None:
        with self._lock:
            if self._pending:
                text = "".join(self._pending)
                self._pending, self._pending_size = [], 0
                channel.send({"t": "stream", "name": self._name, "text": text})

    def begin(self, limit: int) -> None:
        """Reset the output count for a new cell."""
        with self._lock:
            self.limit, self.written = limit, 0


class _Publisher(DisplayPublisher):
    def publish(
        self,
        data: Any,
        metadata: Any = None,
        source: Any = None,  # noqa: ARG002 - IPython's signature
        *,
        transient: Any = None,
        update: bool = False,
        **_: Any,
    ) -> None:
        _flush()
        channel.send(
            {
                "t": "display",
                "data": _plain(data),
                "metadata": metadata or {},
                "transient": transient or {},
                "update": bool(update),
            }
        )

    def clear_output(self, wait: bool = False) -> None:
        _flush()
        channel.send({"t": "clear", "wait": bool(wait)})


class _Hook(DisplayHook):
    def __call__(self, result: object = None) -> None:
        self.check_for_underscore()
        if result is None or self.quiet():
            return
        data, metadata = self.compute_format_data(result)
        self.update_user_ns(result)
        self.fill_exec_result(result)
        if data:
            _flush()
            channel.send(
                {
                    "t": "result",
                    "data": _plain(data),
                    "metadata": metadata or {},
                    "count": self.prompt_count,
                }
            )


class LabShell(InteractiveShell):
    """An InteractiveShell whose outputs go to the channel."""

    display_pub_class = Type(_Publisher)
    displayhook_class = Type(_Hook)
    leaving = False
    failure = 0  # the exit code of the cell's last `!` that failed
    noticed: Callable[[str, str], None] | None = None
    request_check: Callable[[], None] | None = None
    """While a cell runs, the function with which `%check` has the grader judge the lab."""

    def system(self, cmd: str) -> None:
        """Run `!cmd`. pexpect starts it in its own child process, which raises no audit event."""
        if self.noticed is not None:
            self.noticed("command", cmd)
        self.system_piped(cmd)
        self.failure = self.user_ns.get("_exit_code") or self.failure

    def enable_gui(self, gui: str | None = None) -> None:
        """Accept `%matplotlib`. Like a kernel without a display, this shell needs no event loop."""

    def ask_exit(self) -> None:
        """End the notebook on `exit` or `quit`, as a kernel would."""
        self.leaving = True

    def _showtraceback(self, etype: Any, evalue: Any, stb: list[str]) -> None:
        _flush()
        name = etype.__name__ if isinstance(etype, type) else str(etype)
        channel.send(
            {"t": "error", "ename": name, "evalue": str(evalue), "traceback": [str(x) for x in stb]}
        )

    def init_history(self) -> None:
        """Keep no history on disk: its thread would not survive the fork."""
        self.config.HistoryManager.enabled = False
        super().init_history()


def prepare() -> LabShell:
    """Build the shell. Call once, before forking, with no thread running."""
    config = Config()
    config.HistoryManager.enabled = False
    config.HistoryManager.hist_file = ":memory:"
    config.InteractiveShell.colors = "nocolor"
    config.InteractiveShell.cache_size = 100
    config.InteractiveShell.autocall = 0
    shell: LabShell = LabShell.instance(config=config)
    shell.db = {}  # `%cd` writes to it, and the profile directory does not exist in a sandbox
    # A first cell loads what IPython loads lazily; the forks inherit it.
    for name in ("asyncio", "pexpect", "subprocess", "getpass"):
        importlib.import_module(name)
    # Nothing that awaits: an event loop's descriptors do not survive the fork.
    for source in ("None", "1/0"):
        shell.run_cell(source, store_history=False, silent=True)
    shell.execution_count = 1
    return shell


def serve(
    shell: LabShell, connection: socket.socket, *, output_bytes: int, tripwires: bool
) -> None:
    """Answer requests on `connection` until it closes. Ends the process."""
    out, err = _Stream("stdout", 1), _Stream("stderr", 2)
    sys.stdout, sys.stderr = out, err
    sys.__stdout__, sys.__stderr__ = out, err  # type: ignore[misc, assignment]
    channel.open(connection)
    builtins.input = _refuse_input
    import getpass

    getpass.getpass = _refuse_input
    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.path[0:1] = (
        [os.getcwd()]
        if sys.path and sys.path[0] in ("", os.getcwd())
        else [
            os.getcwd(),
            *sys.path[:1],
        ]
    )
    if tripwires:
        shell.noticed = watch(report_trip)
    owner = os.getpid()
    with connection.makefile("rb") as requests:
        for line in requests:
            request = json.loads(line)
            if request["op"] == "run":
                shell.request_check = partial(await_check, shell, requests, (out, err), owner)
                _run(shell, request, (out, err), output_bytes)
                shell.request_check = None
            elif request["op"] == "decide":
                call_controller(shell, request, (out, err))
            elif request["op"] == "kernel":
                connection.set_inheritable(True)
                args = [f"{__package__}.kernel", str(connection.fileno()), str(request["n"])]
                os.execv(sys.executable, [sys.executable, "-P", "-m", *args])
            # A child process that a cell forked must not send its parent's response.
            if os.getpid() != owner:
                os._exit(0)
    os._exit(0)


def report_trip(kind: str, detail: str) -> None:
    """Send a tripwire's report to the grader."""
    channel.send({"t": "trip", "kind": kind, "detail": detail})


def _run(shell: LabShell, request: dict[str, Any], streams: Sequence[_Stream], limit: int) -> None:
    for stream in streams:
        stream.begin(limit)
    owner = os.getpid()
    count = shell.execution_count
    shell.failure = 0
    ok = False
    alarm = Alarm(request.get("limit_s"))
    try:
        with alarm:
            ok = bool(shell.run_cell(request["source"], store_history=True).success)
    except KeyboardInterrupt as error:
        name = type(error).__name__
        channel.send({"t": "error", "ename": name, "evalue": str(error), "traceback": []})
    if os.getpid() != owner:
        os._exit(0)
    _flush()
    channel.send(
        {
            "t": "done",
            "n": request["n"],
            "count": count,
            "ok": ok,
            "leaving": bool(shell.leaving),
            "interrupted": alarm.has_rung,
            "exit": shell.failure,
            "unsent": sum(max(stream.written - limit, 0) for stream in streams),
        }
    )


def await_check(
    shell: LabShell, requests: Iterable[bytes], streams: Sequence[_Stream], owner: int
) -> None:
    """Suspend the cell and its time limit until the grader has judged the lab."""
    if os.getpid() != owner or threading.current_thread() is not threading.main_thread():
        return
    remaining_s, _ = signal.setitimer(signal.ITIMER_REAL, 0)
    handler = signal.getsignal(signal.SIGALRM)
    counts = [(stream.limit, stream.written) for stream in streams]
    request_check, shell.request_check = shell.request_check, None
    _flush()
    channel.send({"t": "check"})
    for line in requests:
        request = json.loads(line)
        if request["op"] != "decide":
            break
        call_controller(shell, request, streams)
        if os.getpid() != owner:
            os._exit(0)
    shell.request_check = request_check
    for stream, count in zip(streams, counts, strict=True):
        stream.limit, stream.written = count
    signal.signal(signal.SIGALRM, handler)
    signal.setitimer(signal.ITIMER_REAL, remaining_s)


def call_controller(shell: LabShell, request: dict[str, Any], streams: Sequence[_Stream]) -> None:
    """Call a controller that the notebook defines, discarding its output."""
    from labkit.lessons.checks.state.controller_proxy import handle_controller_request

    for stream in streams:
        stream.begin(0)
    owner = os.getpid()
    try:
        with Alarm(request.get("limit_s")):
            answer = handle_controller_request(shell.user_ns, request)
    except KeyboardInterrupt as error:
        answer = {"error": f"{type(error).__name__}: {error}"}
    if os.getpid() == owner:
        channel.send({"t": "done", "n": request["n"], **answer})


class Alarm:
    """A timer that interrupts a cell at its time limit, then every second in case it is caught.

    The grader kills a cell that still does not end, and the notebook with it.
    """

    def __init__(self, limit_s: float | None) -> None:
        self._limit_s = limit_s or 0.0
        self.has_rung = False

    def _ring(self, _number: int, _frame: object) -> None:
        if channel.is_sending:
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            return
        self.has_rung = True
        signal.setitimer(signal.ITIMER_REAL, 1.0)
        raise CellTimeoutError(f"the cell ran longer than {self._limit_s:g} s and was interrupted")

    def __enter__(self) -> None:
        signal.signal(signal.SIGALRM, self._ring)
        signal.setitimer(signal.ITIMER_REAL, self._limit_s)

    def __exit__(self, *_: object) -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)


def _flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, _Stream):
            stream.flush()


def _refuse_input(prompt: object = "", *_: object, **__: object) -> str:
    raise StdinNotImplementedError(
        f"this notebook asks for input ({str(prompt).strip()!r}), but it is not interactive: set "
        "the value in a cell instead"
    )


def _plain(data: dict[str, Any]) -> dict[str, Any]:
    """Return MIME data as JSON-compatible values, with bytes encoded as base64."""
    import base64

    plain: dict[str, Any] = {}
    for kind, value in data.items():
        plain[kind] = base64.b64encode(value).decode() if isinstance(value, bytes) else value
    return plain
