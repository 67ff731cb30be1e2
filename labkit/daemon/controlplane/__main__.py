"""The entry point of a control process: `python -m labkit.daemon.controlplane NAME FD [SERVE]`.

Only labkitd starts it, because it must run in the lab's user namespace. The startup result is
written to FD as JSON: null, or an error's message and hint. With SERVE, that code is preloaded and
a byte on stdin signals that the cluster's record has been written.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import gc
import json
import logging
import os
import signal
import sys
from collections.abc import Awaitable, Callable
from importlib import import_module

from labkit.base.bytecode import enable_bytecode_cache
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.heap import keep_heap_trimmed
from labkit.base.tasks import supervise
from labkit.daemon.common.log_setup import start_logging
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.directory import ClusterDirectory
from labkit.daemon.http.aiohttp_import import import_aiohttp

_LOG = logging.getLogger("labkit.control")
_M_ARENA_MAX = -8
_PR_SET_NAME = 15
_HOME_CHECK_INTERVAL_S = 2.0
_GENERATIONS = (50_000, 20, 50)
"""Collect rarely: a cluster holds hundreds of thousands of long-lived objects."""


def main() -> int:
    """Run the cluster until SIGTERM and return the exit code."""
    name, pipe = sys.argv[1], int(sys.argv[2])
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    enable_bytecode_cache(paths.own.home)
    gc.set_threshold(*_GENERATIONS)
    import_aiohttp()
    folder = ClusterDirectory(paths, name)
    if sys.argv[3:]:
        _import_serve(sys.argv[3])
        if not sys.stdin.buffer.read(1):
            return 0  # the preloaded process was not needed

    def report(error: LabkitError | None) -> None:
        nonlocal pipe
        if pipe >= 0:
            result = [error.message, error.hint] if error is not None else None
            with contextlib.suppress(OSError):
                os.write(pipe, json.dumps(result).encode())
            os.close(pipe)
            pipe = -1

    lock = -1
    try:
        folder.prepare()
        lock = folder.take_lock()
        start_logging(folder.log)
        _configure_process(f"labkit-{name}")
        return asyncio.run(_run(folder, lock, lambda: report(None)))
    except LabkitError as error:
        _LOG.error("%s stops: %s", name, error)
        report(error)
        return 1
    except Exception as error:
        _LOG.exception("%s stops", name)
        report(InvalidParameter(f"{type(error).__name__}: {error}", hint=f"look at {folder.log}"))
        raise
    finally:
        with contextlib.suppress(OSError):
            # The lock file must not keep naming a PID that another process may get.
            os.ftruncate(lock, 0)


def _configure_process(name: str) -> None:
    """Use one malloc arena (mallopt(3)), set the process name (prctl(2)) and ignore SIGHUP."""
    with contextlib.suppress(OSError, AttributeError):
        libc = ctypes.CDLL(None)
        libc.mallopt(_M_ARENA_MAX, 1)
        libc.prctl(_PR_SET_NAME, name.encode(), 0, 0, 0)
    signal.signal(signal.SIGHUP, signal.SIG_IGN)


async def _run(folder: ClusterDirectory, lock: int, ready: Callable[[], None]) -> int:
    record = folder.record()
    serve = _import_serve(record["serve"])
    loop = asyncio.get_running_loop()

    def settled() -> None:
        gc.collect()
        # Later collections skip what was loaded at startup.
        gc.freeze()
        ready()

    context = Context(folder, record["options"], settled)
    await context.open()
    task = asyncio.ensure_future(serve(context))
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, task.cancel)

    def check_home() -> None:
        # If the home directory is deleted, no command can find this process to stop it.
        if folder.has_lock_file(lock):
            loop.call_later(_HOME_CHECK_INTERVAL_S, check_home)
        else:
            _LOG.error("%s stops: %s was removed or moved", folder.name, folder.home)
            task.cancel()

    loop.call_later(_HOME_CHECK_INTERVAL_S, check_home)
    trimmer = supervise("trim the heap", keep_heap_trimmed)
    _LOG.info("%s is controlled by process %d", folder.name, os.getpid())
    try:
        await task
        _LOG.info("%s exited", folder.name)
    except asyncio.CancelledError:
        _LOG.info("%s received a stop signal", folder.name)
    finally:
        trimmer.cancel()
        await context.close()
    return 0


def _import_serve(serve: str) -> Callable[[Context], Awaitable[None]]:
    module, _, function = serve.partition(":")
    try:
        entry_point: Callable[[Context], Awaitable[None]] = getattr(import_module(module), function)
    except (ImportError, AttributeError, ValueError) as error:
        raise InvalidParameter(f"there is no kind of cluster {serve!r}: {error}") from None
    return entry_point


if __name__ == "__main__":
    sys.exit(main())
