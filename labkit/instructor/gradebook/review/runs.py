"""Grading the inbox's batches one after another, each by a `labkit grade` of its own.

A batch is removed only when its run has succeeded. So after a kill, the next page finds it, and the
same command continues where it stopped.
"""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import lock_file
from labkit.client.selection import Selection
from labkit.instructor.gradebook.progress_line import parse_count
from labkit.instructor.gradebook.review.inbox import Batch, Inbox, Order

_WORKER = (sys.executable, "-P", "-m", "labkit.instructor.gradebook.grade_worker")
_LOOK_AGAIN_S = 1.0
_MAX_LOG_LINES = 12


@dataclass(frozen=True, kw_only=True)
class Run:
    """A batch that is being graded, waits for that, or has stopped."""

    id: str
    exercise: str
    is_stopped: bool
    text: str
    """The last step, or why it has stopped."""
    count: tuple[int, int] | None
    """How many submissions are graded, and of how many, once that is known."""


class Runs:
    """The thread that grades. `watching` gives a context around the run of an exercise."""

    def __init__(
        self,
        inbox: Inbox,
        course: Path,
        selection: Selection,
        watching: Callable[[str], AbstractContextManager[None]],
    ) -> None:
        self._inbox, self._course, self._watching = inbox, course, watching
        self._environment = selection.environment()
        self._wake, self._is_closing = threading.Event(), False
        self._running: tuple[Batch, subprocess.Popen[bytes]] | None = None
        self._starting = threading.Lock()
        self._failures: dict[Batch, str] = {}
        """Why a batch could not be started. On a full disk, that cannot be written to its log."""
        self._thread = threading.Thread(target=self._grade_all, name="runs")
        self._thread.start()

    def close(self) -> None:
        """Interrupt the run, and leave its batch for the next page."""
        with self._starting:
            self._is_closing = True
            self._interrupt()
        self._wake.set()
        self._thread.join()

    def start(self, batch: Batch, order: Order) -> None:
        batch.queue(order)
        self._failures.pop(batch, None)
        self._wake.set()

    def stop(self, batch: Batch) -> None:
        with self._starting:
            batch.stop()
            if self._running and self._running[0] == batch:
                self._interrupt()

    def current(self) -> list[Run]:
        """Return the batches that have an order, in the order of their grading."""
        runs = []
        for batch in self._inbox.batches():
            if (order := batch.order) is None:
                continue
            lines = []
            with suppress(FileNotFoundError):
                lines = batch.log.read_text("utf-8", "replace").splitlines()
            last, running = lines[-1] if lines else "starting", self._running
            is_stopped = batch.is_stopped or batch in self._failures
            if is_stopped:
                messages = [line for line in lines if not parse_count(line)][-_MAX_LOG_LINES:]
                text = self._failures.get(batch, "\n".join(messages))
            elif parse_count(last) or (running and running[0] == batch):
                text = last
            else:
                text = "waiting to start"
            run = Run(
                id=batch.path.name,
                exercise=order.exercise,
                is_stopped=is_stopped,
                text=text,
                count=parse_count(last),
            )
            runs.append(run)
        return runs

    def _interrupt(self) -> None:
        if self._running and (pipe := self._running[1].stdin):
            pipe.close()

    def _grade_all(self) -> None:
        while not self._is_closing:
            self._wake.clear()
            for batch in self._inbox.batches():
                if batch.order and not batch.is_stopped and batch not in self._failures:
                    try:
                        self._grade(batch)
                    except (LabkitError, OSError) as error:
                        self._failures[batch] = str(error)
                    break
            self._wake.wait(_LOOK_AGAIN_S)

    def _grade(self, batch: Batch) -> None:
        with open(batch.path / "lock", "a") as lock:
            # Another page may be grading it, or a killed page's worker may still be stopping.
            if not lock_file(lock, timeout_s=0) or (order := batch.order) is None:
                return
            command = [*_WORKER, f"--submissions={batch.download}"]
            command += [f"--roster={batch.sheet}"] if batch.sheet else []
            with self._watching(order.exercise):
                with self._starting, open(batch.log, "wb") as log:
                    if self._is_closing or batch.is_stopped:
                        return
                    process = subprocess.Popen(
                        [*command, *order.arguments],
                        cwd=self._course,
                        env=self._environment,
                        stdin=subprocess.PIPE,
                        stdout=subprocess.DEVNULL,
                        stderr=log,
                        pass_fds=[lock.fileno()],
                        start_new_session=True,  # Ctrl-C is for the page, which then stops it
                    )
                    self._running = batch, process
                status = process.wait()
                with self._starting:
                    was_interrupted = process.stdin is not None and process.stdin.closed
                    self._interrupt()
                    self._running = None
            if status == 0:
                batch.remove()
            elif not was_interrupted:
                batch.stop()
