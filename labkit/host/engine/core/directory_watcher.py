"""Directory change notifications with inotify(7) on the event loop, used to follow logs.

One inotify descriptor serves all followers of a host, because a user may have only 128
(fs.inotify.max_user_instances). Watches are shared per directory and reference-counted.
"""

from __future__ import annotations

import asyncio
import ctypes
import errno
import os
import struct
from collections.abc import Callable
from pathlib import Path

from labkit.base.errors import SystemFailure

_IN_MODIFY, _IN_MOVED_TO, _IN_CREATE = 0x2, 0x80, 0x100
_IN_NONBLOCK, _IN_CLOEXEC = os.O_NONBLOCK, os.O_CLOEXEC
# struct inotify_event: watch, mask, cookie and the length of the name that follows (inotify(7)).
_HEADER = struct.Struct("iIII")


class DirectoryWatcher:
    """A watcher that calls listeners when a file is written, created or moved into a directory."""

    def __init__(self) -> None:
        self._descriptor = -1
        self._listeners: dict[int, list[Callable[[], None]]] = {}
        self._libc = ctypes.CDLL(None, use_errno=True)

    def watch(self, folder: Path, listener: Callable[[], None]) -> Callable[[], None]:
        """Call `listener` on each change in the directory; return a function that ends
        the watch.
        """
        if self._descriptor < 0:
            self._descriptor = self._check(
                self._libc.inotify_init1(_IN_NONBLOCK | _IN_CLOEXEC), "inotify_init1"
            )
            asyncio.get_running_loop().add_reader(self._descriptor, self._read)
        watch_id = self._check(
            self._libc.inotify_add_watch(
                self._descriptor,
                os.fsencode(folder),
                ctypes.c_uint32(_IN_MODIFY | _IN_MOVED_TO | _IN_CREATE),
            ),
            f"watch {folder}",
        )
        listeners = self._listeners.setdefault(watch_id, [])
        listeners.append(listener)

        def unwatch() -> None:
            if listener in listeners:
                listeners.remove(listener)
            if not listeners and self._listeners.pop(watch_id, None) is not None:
                self._libc.inotify_rm_watch(self._descriptor, watch_id)

        return unwatch

    def close(self) -> None:
        """Remove all watches and close the inotify descriptor."""
        if self._descriptor >= 0:
            asyncio.get_running_loop().remove_reader(self._descriptor)
            os.close(self._descriptor)
            self._descriptor = -1
            self._listeners.clear()

    def _check(self, result: int, operation: str) -> int:
        if result < 0:
            error_code = ctypes.get_errno()
            # ENOSPC here is the limit on watches, not a full disk.
            reason = (
                "too many watches (fs.inotify.max_user_watches)"
                if error_code == errno.ENOSPC
                else os.strerror(error_code)
            )
            raise SystemFailure(f"cannot follow the log: {operation}: {reason}")
        return result

    def _read(self) -> None:
        try:
            data = os.read(self._descriptor, 65536)
        except BlockingIOError:
            return
        offset, watch_ids = 0, set()
        while offset < len(data):
            watch_id, _mask, _cookie, length = _HEADER.unpack_from(data, offset)
            watch_ids.add(watch_id)
            offset += _HEADER.size + length
        for watch_id in watch_ids:
            # -1 means that the event queue overflowed, so every listener must check for changes.
            targets = (
                [callback for callbacks in self._listeners.values() for callback in callbacks]
                if watch_id < 0
                else self._listeners.get(watch_id, [])
            )
            for listener in tuple(targets):
                listener()
