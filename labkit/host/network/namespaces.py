"""Execution of work inside other network namespaces, on a dedicated thread.

setns(2) moves only the calling thread. One worker enters a namespace, does the work and returns, so
the event loop never changes namespace and never waits for the RTNL lock, which namespace teardown
holds for tens of milliseconds.

A socket stays in the namespace in which it was created.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from labkit.base.errors import SystemFailure

T = TypeVar("T")

CLONE_NEWNET = 0x40000000
_LIBC = ctypes.CDLL(None, use_errno=True)


def open_namespace(pid: int) -> int:
    """Open the network namespace of process `pid`; the caller closes the descriptor.

    Raises SystemFailure when the process has ended.
    """
    try:
        return os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise SystemFailure(
            f"cannot enter the network namespace of process {pid}: {error.strerror}"
        ) from error


def _setns(descriptor: int) -> None:
    if _LIBC.setns(descriptor, CLONE_NEWNET) < 0:
        code = ctypes.get_errno()
        raise OSError(code, f"cannot enter a network namespace: {os.strerror(code)}")


def enter(namespace: int) -> None:
    """Move the calling thread into `namespace` (a descriptor) permanently. Raises OSError."""
    _setns(namespace)


def enter_new() -> None:
    """Move the calling thread into a new, empty namespace permanently. Raises OSError."""
    if _LIBC.unshare(CLONE_NEWNET) < 0:
        code = ctypes.get_errno()
        raise OSError(code, f"cannot create a network namespace: {os.strerror(code)}")


@contextlib.contextmanager
def entered(namespace: int | None) -> Iterator[None]:
    """Run a block with the calling thread inside `namespace` (a descriptor; None: no change)."""
    if namespace is None:
        yield
        return
    original = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        _setns(namespace)
        try:
            yield
        finally:
            # A thread that cannot return would run later work in the wrong namespace.
            _setns(original)
    finally:
        os.close(original)


def _can_restore_namespace() -> bool:
    """Return whether this thread can re-enter its current network namespace.

    A rootless daemon cannot: the machine's network belongs to another user namespace.
    """
    original = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        _setns(original)
    except OSError:
        return False
    finally:
        os.close(original)
    return True


def _run_on_temporary_thread(namespace: int, work: Callable[[], T]) -> T:
    """Run `work` on a new thread that enters the namespace and then exits."""

    def inside() -> T:
        _setns(namespace)
        return work()

    with ThreadPoolExecutor(1, thread_name_prefix="labkit-inside") as executor:
        return executor.submit(inside).result()


class NamespaceWorker:
    """A thread that runs work inside network namespaces, in submission order."""

    def __init__(self) -> None:
        self._pool = ThreadPoolExecutor(1, thread_name_prefix="labkit-network")

    async def run(self, namespace: int | None, work: Callable[[], T]) -> T:
        """Run `work` inside `namespace`. It completes even if the caller is cancelled."""
        return await asyncio.get_running_loop().run_in_executor(
            self._pool, self.run_nowait, namespace, work
        )

    @staticmethod
    def run_nowait(namespace: int | None, work: Callable[[], T]) -> T:
        """Run `work` inside `namespace` synchronously, possibly on a temporary thread."""
        if namespace is None:
            return work()
        if _can_restore_namespace():
            with entered(namespace):
                return work()
        return _run_on_temporary_thread(namespace, work)

    def close(self) -> None:
        """End the thread once its queue is empty."""
        self._pool.shutdown(wait=True)
