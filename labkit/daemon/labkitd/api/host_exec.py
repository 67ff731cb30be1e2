"""The endpoint behind `%%host` and `labkit host`, which runs a command on the lab host."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import struct
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure, Unsupported
from labkit.daemon.http.call import Call
from labkit.daemon.http.hijack import Tunnel, hijack
from labkit.daemon.http.routing import Route, post
from labkit.daemon.labkitd.pseudo_terminal import PseudoTerminal

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.isolation.spec import HostNamespaces


_CHUNK = 1 << 16
_ARGV_MAX = 4096
_DRAIN_TIMEOUT_S = 5.0
_STDOUT, _STDERR, _OUTCOME = 1, 2, 3
_RESIZE = 4
_MULTIPLEXED = "application/vnd.docker.multiplexed-stream"
HOST_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True, slots=True)
class _Command:
    argv: tuple[str, ...]
    env: dict[str, str]
    cwd: str
    stdin: bool
    node: str
    tty: bool

    @classmethod
    def parse(cls, body: dict[str, Any]) -> _Command:
        argv, env = body.get("argv"), body.get("env") or {}
        if (
            not isinstance(argv, list)
            or not 0 < len(argv) <= _ARGV_MAX
            or not all(isinstance(arg, str) for arg in argv)
            or not argv[0]
        ):
            raise InvalidParameter("argv must be a list of strings that begins with a command")
        if not isinstance(env, dict) or not all(isinstance(v, str) for v in env.values()):
            raise InvalidParameter("env must be an object of strings")
        if any(not name or "=" in name for name in env):
            raise InvalidParameter("env has a name that is empty or contains '='")
        cwd = body.get("cwd") or "/"
        if not isinstance(cwd, str) or not cwd.startswith("/"):
            raise InvalidParameter("cwd must be an absolute path")
        node = str(body.get("node") or "")
        return cls(tuple(argv), env, cwd, bool(body.get("stdin")), node, bool(body.get("tty")))


async def run(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/host/exec {"argv", "env", "cwd", "stdin", "tty", "node"}: run a command on a host.

    The response is 101, followed by Docker's multiplexed frames. The last frame is on stream 3 and
    contains `{"exit_code": n}`. The command is killed if the client disconnects.

    With `tty`, the input has frames too: keys on stream 0, and rows and columns as two 16-bit
    numbers on stream 4.
    """
    command = _Command.parse(await call.body())
    with contextlib.ExitStack() as stack:
        terminal = None
        if command.tty:
            terminal = stack.enter_context(contextlib.closing(PseudoTerminal()))
        child = await _spawn(call.state, command, terminal, stack)
        return await attach(call.request, child, terminal)


async def attach(
    request: web.Request, child: asyncio.subprocess.Process, terminal: PseudoTerminal | None = None
) -> web.StreamResponse:
    """Relay a child's streams on the request's connection, and kill it if the client leaves."""
    try:
        tunnel = hijack(request, _MULTIPLEXED)
    except BaseException:
        _kill(child)
        await child.wait()
        raise
    await _serve(tunnel, child, terminal)
    return tunnel.response


async def _spawn(
    lab: Lab, command: _Command, terminal: PseudoTerminal | None, stack: contextlib.ExitStack
) -> asyncio.subprocess.Process:
    if lab.host is None:
        raise Unsupported(
            "cannot run the command: a lab without containers has no lab host",
            hint="`labkit doctor` shows what is missing on this machine",
        )
    from labkit.host.isolation.anchor import host_command

    host = lab.host if command.node in ("", lab.node) else await _running_node(lab, command.node)
    node = "default" if host is lab.host else command.node
    stack.enter_context(lab.hand_made.watching_links(node, host.net))
    argv, fds = host_command(host, command.argv, cwd=command.cwd)
    if terminal is not None:
        argv = terminal.wrap(argv)
    try:
        return await asyncio.create_subprocess_exec(
            *argv,
            stdin=asyncio.subprocess.PIPE if command.stdin else asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env={"PATH": HOST_PATH, "HOME": "/root", "TERM": "dumb", **command.env},
            pass_fds=fds,
            # The command gets its own process group, which `_kill` ends as a whole.
            start_new_session=True,
        )
    except OSError as error:
        raise SystemFailure(f"cannot enter the lab host: {error.strerror}") from error
    finally:
        for fd in fds:
            os.close(fd)


async def _running_node(lab: Lab, name: str) -> HostNamespaces:
    node = (await lab.fleet()).nodes.get(name)
    if node.record.hollow:
        raise Unsupported(f"node {name} is hollow: it runs no processes")
    if node.status != "running" or node.namespaces is None:
        action = "unpause" if node.status == "paused" else "start"
        raise Conflict(f"node {name} is {node.status}", hint=f"labkit nodes {action} {name}")
    return node.namespaces


def _kill(child: asyncio.subprocess.Process) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(child.pid, signal.SIGKILL)


def _frame(stream: int, data: bytes) -> bytes:
    return bytes((stream, 0, 0, 0)) + len(data).to_bytes(4, "big") + data


async def _relay_output(tunnel: Tunnel, stream: int, source: asyncio.StreamReader) -> None:
    while data := await source.read(_CHUNK):
        tunnel.writer.write(_frame(stream, data))
        await tunnel.writer.drain()


async def _relay_stdin(tunnel: Tunnel, target: asyncio.StreamWriter) -> None:
    with contextlib.suppress(ConnectionError):
        while data := await tunnel.reader.read(_CHUNK):
            target.write(data)
            await target.drain()
    target.close()


async def _relay_screen(
    tunnel: Tunnel, terminal: PseudoTerminal, child: asyncio.subprocess.Process
) -> None:
    # A background job may keep the terminal open, so the command's exit ends the session.
    while (data := await terminal.read()) or child.returncode is None:
        if data:
            tunnel.writer.write(_frame(_STDOUT, data))
            await tunnel.writer.drain()


async def _relay_keys(tunnel: Tunnel, terminal: PseudoTerminal) -> None:
    with contextlib.suppress(OSError, asyncio.IncompleteReadError, struct.error):
        while True:
            stream, size = struct.unpack(">B3xI", await tunnel.reader.readexactly(8))
            if size > _CHUNK:
                return
            data = await tunnel.reader.readexactly(size)
            if stream == _RESIZE:
                terminal.resize(*struct.unpack(">HH", data))
            else:
                await terminal.write(data)


async def _serve(
    tunnel: Tunnel, child: asyncio.subprocess.Process, terminal: PseudoTerminal | None
) -> None:
    assert child.stdout is not None
    assert child.stderr is not None
    relays = [
        _relay_output(tunnel, _STDOUT, child.stdout),
        _relay_output(tunnel, _STDERR, child.stderr),
    ]
    stdin_task = None
    if terminal is not None:
        relays.append(_relay_screen(tunnel, terminal, child))
        stdin_task = asyncio.ensure_future(_relay_keys(tunnel, terminal))
    elif child.stdin is not None:
        stdin_task = asyncio.ensure_future(_relay_stdin(tunnel, child.stdin))
    relay_tasks = [asyncio.ensure_future(relay) for relay in relays]
    output: asyncio.Future[Any] = asyncio.gather(*relay_tasks)
    disconnected: asyncio.Future[Any] = asyncio.ensure_future(tunnel.gone.wait())
    try:
        await asyncio.wait({output, disconnected}, return_when=asyncio.FIRST_COMPLETED)
        if output.done() and output.exception() is None:
            code = await child.wait()
            # Python reports signal N as -N, and a shell as 128 + N.
            outcome = {"exit_code": code if code >= 0 else 128 - code}
            with contextlib.suppress(ConnectionError):
                tunnel.writer.write(_frame(_OUTCOME, json.dumps(outcome).encode()))
                await tunnel.writer.drain()
    finally:
        if child.returncode is None:
            _kill(child)
        for task in (*relay_tasks, disconnected, stdin_task):
            if task is not None:
                task.cancel()
        await asyncio.gather(output, *relay_tasks, disconnected, return_exceptions=True)
        # asyncio reports the exit only after the pipes have ended, and a full one is not read.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_DRAIN_TIMEOUT_S):
                for pipe in (child.stdout, child.stderr):
                    while await pipe.read(_CHUNK):
                        pass
        await child.wait()
        await tunnel.close()


ROUTES: tuple[Route, ...] = (post("/v1/host/exec", run),)
