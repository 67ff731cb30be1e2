"""The daemon's main loop: open the lab, serve its sockets and shut down in order.

SIGTERM and SIGINT stop only the daemon: containers keep running in their shims and the next daemon
restores them. Stopping the whole lab is a request (`POST /v1/shutdown`). A lesson's lab stops as
a whole, because nothing else would stop its containers.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import logging
import os
import signal
import socket
from collections.abc import Mapping

from aiohttp import web

from labkit.base.lab.paths import LabPaths
from labkit.base.linux.heap import keep_heap_trimmed
from labkit.base.tasks import supervise
from labkit.daemon.api.docker import build_docker_app
from labkit.daemon.common.machine import Machine
from labkit.daemon.common.request_usage import count_usage
from labkit.daemon.http.routing import make_runner
from labkit.daemon.labkitd.api import build_lab_app
from labkit.daemon.labkitd.early_ping import EarlyPing
from labkit.daemon.labkitd.lab import Lab

_LOG = logging.getLogger("labkit.daemon")

_SHUTDOWN_TIMEOUT_S = 0.5
_M_ARENA_MAX, _M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -8, -1, -3
_MALLOC_THRESHOLD_BYTES = 4 << 20
_PR_SET_NAME = 15


def serve(
    paths: LabPaths, machine: Machine, early_ping: EarlyPing, listeners: Mapping[str, socket.socket]
) -> int:
    """Serve until stopped and return the exit code. Raises LabkitError if the lab cannot open."""
    _tune_process()
    with asyncio.Runner() as runner:
        runner.run(_run(paths, machine, early_ping, listeners))
    return 0


def _tune_process() -> None:
    """Tune malloc (mallopt(3)) and set the process name to labkitd (prctl(2)).

    glibc then uses one arena for all threads, and keeps large freed buffers instead of returning
    them to the kernel and requesting them again.
    """
    with contextlib.suppress(OSError, AttributeError):
        libc = ctypes.CDLL(None)
        libc.mallopt(_M_ARENA_MAX, 1)
        for threshold in (_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD):
            libc.mallopt(threshold, _MALLOC_THRESHOLD_BYTES)
        libc.prctl(_PR_SET_NAME, b"labkitd", 0, 0, 0)


async def _run(
    paths: LabPaths, machine: Machine, early_ping: EarlyPing, listeners: Mapping[str, socket.socket]
) -> None:
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)
    loop.set_exception_handler(_log_unhandled_exception)
    lab = await Lab.open(paths, machine, stop=stopping.set)
    apps = {"docker": build_docker_app(lab.engine, lab.membership), "lab": build_lab_app(lab)}
    runners: list[web.AppRunner] = []
    try:
        early_connections = early_ping.hand_over()
        for name, app in apps.items():
            count_usage(app, lab.engine)
            lab.missing_features.attach(app)
            runner = make_runner(app, farewell_s=_SHUTDOWN_TIMEOUT_S)
            runners.append(runner)
            await runner.setup()
            await web.SockSite(runner, listeners[name]).start()
            server = runner.server
            assert server is not None
            for connection in early_connections[listeners[name]]:
                with contextlib.suppress(OSError):
                    await loop.connect_accepted_socket(server, connection)
        _LOG.info("serving as pid %d, mode %s", os.getpid(), lab.mode)
        lab.leftovers.start_undoing()
        trimmer = supervise("trim the heap", keep_heap_trimmed)
        await stopping.wait()
        trimmer.cancel()
        _LOG.info("shutting down")
        if lab.lesson is not None:
            await lab.shut_down(stop_containers=True, remove_data=False)
    finally:
        # Clients must not find a socket that no longer responds.
        for path in (paths.docker_socket, paths.lab_socket):
            with contextlib.suppress(OSError):
                path.unlink()
        await asyncio.gather(*(runner.cleanup() for runner in runners), return_exceptions=True)
        await lab.close()


def _log_unhandled_exception(_: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
    """Log an exception that no task awaits, unless it is a client disconnecting."""
    error = context.get("exception")
    if isinstance(error, ConnectionError):
        return
    _LOG.error(
        "%s", context.get("message"), exc_info=error if isinstance(error, Exception) else None
    )
