"""A Jupyter kernel in the place of the sandbox's shell, for papermill.

The main thread is ipykernel. Another thread is its client, which translates between the messaging
protocol and the requests and responses of `shell`, so the grader replays both in the same way.
"""

from __future__ import annotations

# mypy: allow-untyped-calls, allow-subclassing-any
import json
import os
import socket
import sys
import tempfile
import threading
import traceback
from collections.abc import Iterable
from functools import partial
from typing import Any, cast

from ipykernel.ipkernel import IPythonKernel
from ipykernel.kernelapp import IPKernelApp
from jupyter_client.blocking.client import BlockingKernelClient
from traitlets.config import Config

from labkit.grading.sandbox.shell import (
    Alarm,
    LabShell,
    await_check,
    call_controller,
    channel,
    report_trip,
)
from labkit.grading.sandbox.tripwire import watch

_OUTPUTS = {
    "stream": "stream",
    "display_data": "display",
    "update_display_data": "display",
    "execute_result": "result",
    "error": "error",
    "clear_output": "clear",
}


class _ReplayKernel(IPythonKernel):
    """A kernel that runs the grader's current `request` within its time limit."""

    request: dict[str, Any]
    outcome: dict[str, Any]

    @property
    def _lab_shell(self) -> LabShell:
        """The kernel's shell, to which this class adds the members of a `LabShell`."""
        return cast(LabShell, self.shell)

    def attach(self, requests: Iterable[bytes]) -> None:
        """Make `%check`, `!` and `exit` act as they do in `LabShell`."""
        shell = self._lab_shell
        noticed = watch(report_trip)

        def system(cmd: str) -> None:
            noticed("command", cmd)
            shell.system_piped(cmd)
            if code := shell.user_ns.get("_exit_code"):
                self.outcome["exit"] = code

        shell.system = system  # type: ignore[method-assign]
        shell.ask_exit = lambda: self.outcome.update(leaving=True)  # type: ignore[method-assign]
        self._request_check = partial(await_check, shell, requests, (), os.getpid())

    async def do_execute(self, *args: Any, **kwargs: Any) -> Any:
        shell = self._lab_shell
        if self.request["op"] == "decide":
            call_controller(shell, self.request, ())
            return {"status": "ok"}
        shell.request_check = self._request_check
        alarm = Alarm(self.request["limit_s"])
        try:
            with alarm:
                return await super().do_execute(*args, **kwargs)
        except KeyboardInterrupt:
            return {"status": "error"}
        finally:
            shell.request_check = None
            self.outcome["interrupted"] = alarm.has_rung


def _forward_output(message: dict[str, Any]) -> None:
    kind, content = message["msg_type"], message["content"]
    if kind in _OUTPUTS:
        fields = {"update": kind == "update_display_data", "count": content.get("execution_count")}
        channel.send({**content, **fields, "t": _OUTPUTS[kind]})


def _relay(app: Any, requests: Iterable[bytes], first_number: int) -> None:
    """Send each of the grader's requests to the kernel. Ends the process."""
    try:
        client = BlockingKernelClient(connection_file=app.abs_connection_file)
        client.load_connection_file()
        client.start_channels(hb=False)
        client.wait_for_ready()
        channel.send({"t": "done", "n": first_number})
        for line in requests:
            request = json.loads(line)
            outcome = {"t": "done", "n": request["n"]}
            app.kernel.request, app.kernel.outcome = request, outcome
            is_cell = request["op"] == "run"
            reply = client.execute_interactive(
                request.get("source", ""),
                silent=not is_cell,
                allow_stdin=False,
                stop_on_error=False,
                output_hook=_forward_output if is_cell else lambda _: None,
            )["content"]
            if is_cell:
                outcome.update(ok=reply["status"] == "ok", count=reply.get("execution_count"))
                channel.send(outcome)
    except Exception:  # noqa: BLE001 - the grader reports it as the output of a dead kernel
        os.write(2, traceback.format_exc().encode())
    os._exit(0)


def main(descriptor: int, request_number: int) -> None:
    """Start the kernel, answer the request that asked for it, and serve the following ones."""
    connection = socket.socket(fileno=descriptor)
    connection.set_inheritable(False)
    channel.open(connection)
    requests = connection.makefile("rb")
    directory = tempfile.mkdtemp(prefix="kernel-")
    app = IPKernelApp.instance(
        config=Config({"HistoryManager": {"enabled": False}}),
        kernel_class=_ReplayKernel,
        transport="ipc",
        ip=f"{directory}/socket",
        connection_file=f"{directory}/connection.json",
        capture_fd_output=False,  # the grader reads descriptors 1 and 2
    )
    app.initialize([])
    sys.path.insert(0, os.getcwd())
    app.kernel.attach(requests)
    threading.Thread(target=_relay, args=(app, requests, request_number), daemon=True).start()
    app.start()


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
