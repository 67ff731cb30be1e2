"""A parallel task runner: each task starts in a thread once its dependencies have finished.

The threads call the engine and never print. Their progress goes through a queue to the command's
own thread, the only one that writes to the surface.
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from labkit.commands.compose.output.progress import ProgressWriter


# A callback with the signature of `ProgressWriter.report`.
ReportProgress = Callable[..., None]
# A task. Long waits must check the event, which is set on cancellation.
ParallelTask = Callable[[ReportProgress, threading.Event], None]

_POLL_INTERVAL_S = 0.1


def run_tasks(
    work: Sequence[tuple[ParallelTask, Collection[int]]],
    board: ProgressWriter,
    *,
    at_most: int = 0,
    unwanted: threading.Event | None = None,
) -> None:
    """Run tasks, each paired with the indexes of the tasks that must finish before it.

    After a failure or an interrupt no new task starts, running ones are awaited, and the first
    error is raised. `at_most` limits concurrency (0: no limit). Setting `unwanted` cancels the run
    in the same way, without an error.
    """
    _TaskRunner(work, board, at_most, unwanted or threading.Event()).run()


def run_parallel(work: Sequence[ParallelTask], board: ProgressWriter, *, at_most: int = 0) -> None:
    """Run independent tasks in parallel."""
    run_tasks([(task, ()) for task in work], board, at_most=at_most)


class _TaskRunner:
    def __init__(
        self,
        work: Sequence[tuple[ParallelTask, Collection[int]]],
        board: ProgressWriter,
        at_most: int,
        unwanted: threading.Event,
    ) -> None:
        self.work = [task for task, _ in work]
        self.waiting = {number: set(after) for number, (_, after) in enumerate(work)}
        self.board = board
        self.at_most = at_most if at_most > 0 else len(work)
        # Messages: ("told", args, kwargs) for progress, ("over", index, error) for completion.
        self.news: queue.SimpleQueue[tuple[str, Any, Any]] = queue.SimpleQueue()
        self.unwanted = unwanted
        self.running = 0
        self.error: BaseException | None = None

    def run(self) -> None:
        self._start_ready_tasks()
        while self.running:
            try:
                self._handle_message()
            except KeyboardInterrupt as interrupt:
                if isinstance(self.error, KeyboardInterrupt):
                    raise  # a second Ctrl-C stops waiting
                self.error = interrupt
                self.unwanted.set()
        if self.error is not None:
            raise self.error

    def _start_ready_tasks(self) -> None:
        """Start the tasks whose dependencies have finished, up to the concurrency limit."""
        if self.unwanted.is_set():
            return
        ready = [number for number, after in self.waiting.items() if not after]
        for number in ready[: self.at_most - self.running]:
            del self.waiting[number]
            self.running += 1
            name = f"labkit-compose-{number}"
            threading.Thread(target=self._run_task, args=(number,), name=name, daemon=True).start()

    def _run_task(self, number: int) -> None:
        def report(*args: Any, **kwargs: Any) -> None:
            self.news.put(("told", args, kwargs))

        try:
            self.work[number](report, self.unwanted)
        except BaseException as error:  # noqa: BLE001 - raised again in the command's thread
            self.news.put(("over", number, error))
        else:
            self.news.put(("over", number, None))

    def _handle_message(self) -> None:
        try:
            kind, payload, detail = self.news.get(timeout=_POLL_INTERVAL_S)
        except queue.Empty:
            self.board.refresh()
            return
        if kind == "told":
            self.board.report(*payload, **detail)
            return
        self.running -= 1
        if detail is not None:
            self.error = self.error or detail
            self.unwanted.set()
            return
        for after in self.waiting.values():
            after.discard(payload)
        self._start_ready_tasks()
