"""Asynchronous deletion of directories.

A directory is renamed into the trash, which takes 0.02 ms, and a thread deletes it later. Deleting
in place would make clients wait for the disk: where freed blocks are discarded immediately (ext4's
`discard` without a journal), each file takes milliseconds.
"""

from __future__ import annotations

import os
import queue
import threading
from pathlib import Path

from labkit.base.dockerapi.ids import new_id
from labkit.host.image.confined_fs import discard_tree

_DELETE_DELAY_S = 0.05
"""The delay before deleting, which lets the caller send its response first."""


class Trash:
    """One host's trash directory, on the same file system as the directories moved into it.

    `discard` may be called from any thread. Anything left by a killed engine is deleted by the next
    one.
    """

    def __init__(self, folder: Path) -> None:
        self._directory = folder
        folder.mkdir(mode=0o700, exist_ok=True)
        self._queue: queue.SimpleQueue[str | None] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._flush = threading.Event()
        self._thread: threading.Thread | None = None
        leftovers = os.listdir(folder)
        if leftovers:
            self._enqueue(*leftovers)

    def discard(self, folder: Path) -> None:
        """Move a directory into the trash. Does nothing if it does not exist."""
        name = new_id()
        try:
            os.rename(folder, self._directory / name)
        except FileNotFoundError:
            return
        except OSError:  # a rename can fail on a full disk
            discard_tree(folder)
            return
        self._enqueue(name)

    def _enqueue(self, *names: str) -> None:
        for name in names:
            self._queue.put(name)
        with self._lock:
            if self._thread is None:
                self._thread = threading.Thread(
                    target=self._delete_loop, name="labkit-trash", daemon=True
                )
                self._thread.start()

    def _delete_loop(self) -> None:
        while (name := self._queue.get()) is not None:
            if self._queue.empty():
                self._flush.wait(_DELETE_DELAY_S)
            discard_tree(self._directory / name)

    def close(self) -> None:
        """Wait until everything in the trash has been deleted."""
        with self._lock:
            thread, self._thread = self._thread, None
        if thread is not None:
            self._flush.set()
            self._queue.put(None)
            thread.join()
            self._flush.clear()
