"""The Jupyter kernel that runs a notebook's cells in the sandbox.

It is ipykernel, so a cell finds what it found in the student's JupyterLab: the same shell, an event
loop and comms. The grader's ZeroMQ library never parses what a notebook sends. Instead `_Bridge`
turns each line on the `channel` into an `execute_request`, and the kernel's outputs into lines.
The limits on a cell's time and output are applied here, and again by the grader.
"""

from __future__ import annotations

# mypy: allow-untyped-calls, allow-subclassing-any
import asyncio
import contextlib
import io
import logging
import os
import signal
import socket
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, NoReturn, cast

import zmq
from ipykernel import zmqshell
from ipykernel.iostream import OutStream
from ipykernel.ipkernel import IPythonKernel
from ipykernel.kernelapp import IPKernelApp
from IPython.core.error import StdinNotImplementedError
from jupyter_client.session import Session
from traitlets.config import Config

from labkit.grading.sandbox.channel import Channel
from labkit.grading.sandbox.tripwire import watch
from labkit.lessons.checks.state.controller_proxy import handle_controller_request

_OUTPUTS = {
    "stream": "stream",
    "display_data": "display",
    "update_display_data": "display",
    "execute_result": "result",
    "error": "error",
    "clear_output": "clear",
}
_DESCRIPTORS = {"stdout": 1, "stderr": 2}
_UNWIND_S = 0.1
"""The time for an interrupted cell to end, before what it awaits is cancelled."""


class CellTimeoutError(KeyboardInterrupt):
    """The interrupt raised in a cell that exceeds its time limit."""


class _Alarm:
    """A timer that interrupts a cell at its time limit, then every second in case it is caught.

    The grader kills a cell that still does not end, and the notebook with it.
    """

    def __init__(self, limit_s: float | None, channel: Channel) -> None:
        self._limit_s = limit_s or 0.0
        self._channel = channel
        self._task: asyncio.Task[Any] | None = None
        self.has_rung = False

    def __enter__(self) -> None:
        self._task = asyncio.current_task()
        self._set(self._limit_s)

    def __exit__(self, *_: object) -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)
        self._task = None

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        remaining_s, _ = signal.setitimer(signal.ITIMER_REAL, 0)
        yield
        self._set(remaining_s)

    def _set(self, seconds: float) -> None:
        signal.signal(signal.SIGALRM, self._ring)
        signal.setitimer(signal.ITIMER_REAL, seconds)

    def _ring(self, _number: int, _frame: object) -> None:
        if self._channel.sender == threading.get_ident():
            self._set(0.05)
            return
        self.has_rung = True
        self._set(1.0)
        message = f"the cell ran longer than {self._limit_s:g} s and was interrupted"
        if self._task is not None:
            # While a cell awaits something, the exception is raised in the event loop instead.
            loop = self._task.get_loop()
            loop.call_soon_threadsafe(loop.call_later, _UNWIND_S, self._cancel, message)
        raise CellTimeoutError(message)

    def _cancel(self, message: str) -> None:
        if self._task is not None:
            self._task.cancel(message)


class LimitedStream(OutStream):
    """The kernel's sys.stdout or sys.stderr, which only counts what exceeds `limit` characters."""

    limit = 0
    written = 0

    def write(self, string: str) -> int:
        if not isinstance(string, str):
            raise TypeError(f"write() argument must be str, not {type(string)}")
        room = self.limit - self.written
        self.written += len(string)
        if room > 0:
            super().write(string[:room])
        return len(string)

    def fileno(self) -> int:
        return _DESCRIPTORS[self.name]


class _ForwardingSession(Session):
    """The kernel's session, which passes outputs and replies to a function instead of a socket.

    ZeroMQ would drop messages for a slow subscriber, or queue them within the notebook's memory.
    """

    forward: Callable[[str, dict[str, Any]], None]

    def send(
        self, stream: Any, msg_or_type: Any, content: Any = None, *args: Any, **kwargs: Any
    ) -> Any:
        is_message = isinstance(msg_or_type, dict)
        kind = msg_or_type["header"]["msg_type"] if is_message else msg_or_type
        if kind not in _OUTPUTS and kind != "execute_reply":
            return super().send(stream, msg_or_type, content, *args, **kwargs)
        message = msg_or_type if is_message else self.msg(kind, content)
        self.forward(kind, message["content"])
        return message


class _ReplayKernel(IPythonKernel):
    """A kernel that runs a cell within the time limit of `alarm`, and has no user to ask."""

    alarm: _Alarm
    channel: Channel

    async def do_execute(self, *args: Any, **kwargs: Any) -> Any:
        try:
            with self.alarm:
                return await super().do_execute(*args, **kwargs)
        except (KeyboardInterrupt, asyncio.CancelledError) as error:
            name = type(error).__name__
            self.channel.send({"t": "error", "ename": name, "evalue": str(error), "traceback": []})
            return {"status": "error", "ename": name}
        finally:
            if self.channel.is_inherited:
                os._exit(0)

    def raw_input(self, prompt: object = "", *_: object, **__: object) -> NoReturn:
        raise StdinNotImplementedError(
            f"this notebook asks for input ({str(prompt).strip()!r}), but it is not interactive: "
            "set the value in a cell instead"
        )

    getpass = raw_input


class _Bridge:
    """The kernel's only client. It serves the grader's requests in the kernel's event loop."""

    def __init__(self, app: Any, channel: Channel, output_bytes: int) -> None:
        self._kernel, self._shell = app.kernel, app.shell
        self._channel = self._kernel.channel = channel
        self._output_bytes = output_bytes
        self._streams = cast(list[LimitedStream], [sys.stdout, sys.stderr])
        self._response: dict[str, Any] = {}
        self._session = Session(key=app.session.key)
        self._socket = app.context.socket(zmq.DEALER)
        self._socket.connect(app.shell_socket.last_endpoint)
        app.session.forward = self._forward
        # After `exit`, the checks may still call a controller.
        self._shell.ask_exit = lambda: self._response.update(leaving=True)

        report = watch(lambda kind, text: channel.send({"t": "trip", "kind": kind, "detail": text}))
        system = vars(zmqshell)["system"]
        vars(zmqshell)["system"] = partial(self._run_command, system, report)

    def serve_request(self) -> None:
        """Read one request. A cell's response is sent when the kernel replies."""
        request = self._channel.receive()
        if request["op"] == "run":
            self._start_cell(request)
        elif request["op"] == "decide":
            self._call_controller(request)
        else:
            self._channel.send({"t": "done", "n": request["n"]})

    def _start_cell(self, request: dict[str, Any]) -> None:
        self._response = {"t": "done", "n": request["n"]}
        for stream in self._streams:
            stream.limit, stream.written = self._output_bytes, 0
        self._kernel.alarm = _Alarm(request["limit_s"], self._channel)
        self._shell.request_check = self._await_check
        content = {
            "code": request["source"],
            "silent": False,
            "store_history": True,
            "allow_stdin": False,
            "stop_on_error": False,
        }
        self._session.send(self._socket, "execute_request", content)

    def _forward(self, kind: str, content: dict[str, Any]) -> None:
        if kind == "execute_reply":
            self._finish_cell(content)
        elif kind == "stream" and self._channel.is_inherited:
            with io.FileIO(_DESCRIPTORS[content["name"]], "w", closefd=False) as file:
                file.write(content["text"].encode(errors="replace"))
        else:
            is_update, count = kind == "update_display_data", content.get("execution_count")
            self._channel.send(
                {**content, "t": _OUTPUTS[kind], "update": is_update, "count": count}
            )

    def _finish_cell(self, reply: dict[str, Any]) -> None:
        self._shell.request_check = None
        self._flush()
        self._response.update(
            ok=reply["status"] == "ok",
            count=reply.get("execution_count"),
            interrupted=self._kernel.alarm.has_rung,
            unsent=sum(max(stream.written - stream.limit, 0) for stream in self._streams),
        )
        self._channel.send(self._response)

    def _flush(self) -> None:
        for stream in self._streams:
            stream.flush()

    def _run_command(
        self, system: Callable[[str], int], report: Callable[[str, str], None], command: str
    ) -> int:
        """Run `!command`. pexpect starts it in a child process, which raises no audit event."""
        report("command", command)
        if exit_code := system(command):
            self._response["exit"] = exit_code
        return exit_code

    def _await_check(self) -> None:
        """Suspend the cell and its time limit until the grader has judged the lab."""
        if self._channel.is_inherited or threading.current_thread() is not threading.main_thread():
            return
        with self._kernel.alarm.paused():
            self._shell.request_check = None
            self._flush()
            self._channel.send({"t": "check"})
            while (request := self._channel.receive())["op"] == "decide":
                self._call_controller(request)
            self._shell.request_check = self._await_check

    def _call_controller(self, request: dict[str, Any]) -> None:
        """Call a controller that the notebook defines, discarding its output."""
        counts = [stream.written for stream in self._streams]
        for stream in self._streams:
            stream.written = stream.limit
        try:
            with _Alarm(request["limit_s"], self._channel):
                answer = handle_controller_request(self._shell.user_ns, request)
        except KeyboardInterrupt as error:
            answer = {"error": f"{type(error).__name__}: {error}"}
        if self._channel.is_inherited:
            os._exit(0)
        for stream, count in zip(self._streams, counts, strict=True):
            stream.written = count
        self._channel.send({"t": "done", "n": request["n"], **answer})


def serve(connection: socket.socket, output_bytes: int) -> NoReturn:
    """Become a kernel, and answer the requests on `connection`. Ends the process."""
    directory = tempfile.mkdtemp(prefix="kernel-")
    config = Config()
    config.HistoryManager.enabled = False
    config.InteractiveShell.colors = "nocolor"
    app = IPKernelApp.instance(
        config=config,
        kernel_class=_ReplayKernel,
        outstream_class=f"{__name__}.LimitedStream",
        session=_ForwardingSession(),
        transport="ipc",
        ip=f"{directory}/socket",
        connection_file=f"{directory}/connection.json",
        capture_fd_output=False,  # the grader reads descriptors 1 and 2
        log_level=logging.CRITICAL,
        ignore_cwd=True,  # no module of the student's may run before the tripwire is set
    )
    app.initialize([])
    bridge = _Bridge(app, Channel(connection), output_bytes)
    # As in Jupyter, the notebook's directory comes right after the standard library.
    library = os.path.dirname(os.__file__)
    sys.path.insert(0, "")
    sys.path.sort(key=lambda entry: not entry.startswith(library) or "-packages" in entry)
    loop = asyncio.get_event_loop()
    loop.add_reader(connection, bridge.serve_request)
    app.kernel.start()
    while True:
        with contextlib.suppress(CellTimeoutError):
            loop.run_forever()
