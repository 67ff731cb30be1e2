"""Grading on the workers of a Dask cluster, each with the sandbox of a local run.

The exercise and the submissions travel with the tasks, so the machines share no directory. Only
the instructor's process stores results: a task that Dask repeats after losing a worker counts once.
"""

from __future__ import annotations

import logging
import threading
import time
import uuid
from collections.abc import Callable
from concurrent.futures import CancelledError
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter, LabkitError, Unavailable
from labkit.base.files.extraction import extracting_to
from labkit.base.version import __version__
from labkit.client.selection import Selection
from labkit.grading.reports.result import Result, private_folder, slug
from labkit.grading.review_reason import ReasonKind
from labkit.grading.runner import Cancelled, Grader, open_grader
from labkit.grading.sandbox.work_directory import WorkFolder
from labkit.grading.self_check import run_self_check
from labkit.grading.submissions.attempts import Submission
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.records.course.editions import EDITIONS_DIRECTORY

_CONNECT_S = 20.0
_POLL_S = 0.05
_WORKER_POLL_S = 2.0
_WORKER_GRACE_S = 20.0
"""The time for a nanny to restart the last worker."""
_NOTEBOOK_DIRECTORIES = ("", "second-runs")


class _File(NamedTuple):
    """A file of the exercise, with its path relative to the exercise's directory."""

    path: str
    mode: int
    content: bytes


@dataclass(frozen=True)
class _Run:
    """The exercise and the options from which a worker builds the instructor's grader."""

    id: str
    version: str
    exercise: str
    files: tuple[_File, ...]
    limits: Limits
    seed: int | None
    seeds_differ: bool
    private: tuple[Path, ...]
    is_forced: bool


class _NoWorkers(Unavailable):
    """The scheduler has lost its last worker."""


class DaskCluster:
    """A connection to a Dask scheduler. Raises LabkitError if it has no workers."""

    def __init__(self, address: str, *, force: bool = False) -> None:
        try:
            import distributed
        except ImportError:
            raise InvalidParameter(
                "--scheduler needs Dask, which is not installed",
                hint="in labkit's source directory: pip install '.[dask]'",
            ) from None
        self._address, self._force = address, force
        self._runs: dict[str, _Run] = {}
        """One for each edition of the exercise."""
        self._is_deserted = False
        for name in ("distributed", "distributed.client"):  # they log tracebacks of what they raise
            logging.getLogger(name).setLevel(logging.CRITICAL)
        try:
            self._client: Any = distributed.Client(
                address, timeout=_CONNECT_S, set_as_default=False
            )
        except (OSError, ValueError, TypeError) as error:
            raise Unavailable(
                f"cannot connect to the Dask scheduler at {address}: {error}",
                hint="give the address that `dask scheduler` prints, such as tcp://HOST:8786",
            ) from error
        self.threads: int = sum(self._client.nthreads().values())
        if not self.threads:
            self._client.close()
            raise Unavailable(
                f"the Dask scheduler at {address} has no workers",
                hint=f"on each machine: dask worker {address}",
            )

    def start(self, grader: Grader) -> Callable[[Submission], Result]:
        """Return a function like `grader.grade` that runs notebooks on the workers."""
        for exercise in (grader.exercise, *grader.exercise.earlier_editions.values()):
            self._runs[exercise.edition] = self._describe(grader.for_edition(exercise))
        return partial(self._grade, grader)

    def _describe(self, grader: Grader) -> _Run:
        exercise = grader.exercise
        parent = f"{EDITIONS_DIRECTORY}/{exercise.edition}/" if exercise.edition else ""
        files = tuple(
            _File(str(path.relative_to(exercise.folder)), path.stat().st_mode, path.read_bytes())
            for path in exercise.graded_files
        )
        return _Run(
            id=uuid.uuid4().hex,
            version=__version__,
            exercise=parent + exercise.name,
            files=files,
            limits=grader.limits,
            seed=grader.seed,
            seeds_differ=grader.seeds_differ,
            private=grader.private,
            is_forced=self._force,
        )

    def close(self) -> None:
        """Remove this run's sandboxes from the workers, and disconnect."""
        if self._client.status == "running":
            with suppress(Exception):  # a worker that is gone has nothing left to remove
                for run in self._runs.values():
                    self._client.run(_finish, run.id, on_error="ignore")
        self._client.close()

    def _grade(self, grader: Grader, submission: Submission) -> Result:
        if submission.notebook is None or submission.is_blank(grader.exercise):
            return grader.grade(submission)
        run = self._runs[grader.exercise.for_notebook(submission.notebook).edition]
        try:
            result, notebooks = self._remote(grader, run, submission)
        except (Cancelled, _NoWorkers):
            raise
        except Exception as error:  # recorded for this student, whom the next run grades again
            if isinstance(error, CancelledError) or self._client.status != "running":
                raise Unavailable(
                    f"the connection to the Dask scheduler at {self._address} was lost",
                    hint="the same command continues where it stopped",
                ) from error
            return grader.failed_result(submission, error)
        if grader.executed and grader.products:
            for directory in notebooks.keys() & _NOTEBOOK_DIRECTORIES:
                path = private_folder(grader.executed / directory) / _file_name(submission)
                grader.products.write(path, notebooks[directory])
        for name, image_id in result.images.items():
            if grader.images.get(name, image_id) != image_id:
                text = f"the worker had another {name} than this machine: {image_id[:19]}"
                result.list_for_review(ReasonKind.GRADER, text, image=image_id)
        fingerprint = grader.fingerprint(submission)
        return replace(result, fingerprint=fingerprint, conditions=grader.conditions)

    def _remote(
        self, grader: Grader, run: _Run, submission: Submission
    ) -> tuple[Result, dict[str, bytes]]:
        # As a partial, the arguments are opaque to Dask, which would take dataclasses apart.
        task = partial(_grade_on_worker, run, submission)
        future = self._client.submit(task, key=f"labkit-grade-{uuid.uuid4().hex}")
        # Future.result(timeout) can fail when the result arrives just as the timeout expires.
        polled = worker_seen = time.monotonic()
        while not future.done():
            if (now := time.monotonic()) > polled + _WORKER_POLL_S:
                polled = now
                if not self._is_deserted and self._client.nthreads():
                    worker_seen = now
                elif self._is_deserted or now > worker_seen + _WORKER_GRACE_S:
                    self._is_deserted = True
                    raise _NoWorkers(
                        f"the last worker of the Dask scheduler at {self._address} is gone",
                        hint=f"start one with `dask worker {self._address}`; the same command "
                        "then continues where it stopped",
                    )
            if grader.cancelled():
                raise Cancelled
            if self._client.status != "running":
                raise CancelledError
            time.sleep(_POLL_S)
        outcome: tuple[Result, dict[str, bytes]] = future.result()
        return outcome


def _file_name(submission: Submission) -> str:
    return f"{slug(submission.student)}.ipynb"


class _WorkerState:
    """The grader of one run in a worker's process, shared by its threads."""

    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.running = 0
        self.finished = threading.Event()
        self.resources = ExitStack()
        self._grader: Grader | LabkitError | None = None

    def grader(self, run: _Run) -> Grader:
        """Return the grader, which has passed the self-check here. Raises LabkitError."""
        if self._grader is None:
            try:
                self._grader = self._open(run)
            except LabkitError as error:
                self._grader = error
        if isinstance(self._grader, LabkitError):
            raise Unavailable(f"a Dask worker cannot grade: {self._grader.message}")
        return self._grader

    def _open(self, run: _Run) -> Grader:
        if run.version != __version__:
            raise Unavailable(f"it has labkit {__version__}, not {run.version}")
        work = self.resources.enter_context(closing(WorkFolder())).path
        with extracting_to(work / "exercise") as extractor:
            for name, mode, data in run.files:
                extractor.write(f"{run.exercise}/{name}", data, mode & 0o777)
        exercise = Exercise.load(work / "exercise" / run.exercise)
        grader = replace(
            self.resources.enter_context(open_grader(exercise, Selection.from_environment())),  # noqa: TID251 - an entrance
            limits=run.limits,
            seed=run.seed,
            seeds_differ=run.seeds_differ,
            private=(*run.private, work),
            cancelled=self.finished.is_set,
        )
        self_check = run_self_check(grader, jobs=1, count=1, say=lambda _: None)
        if self_check.unmet or (self_check.problems and not run.is_forced):
            raise Unavailable(self_check.problems[0])
        return replace(grader, executed=private_folder(work / "notebooks"))


_states: dict[str, _WorkerState] = {}


def _grade_on_worker(run: _Run, submission: Submission) -> tuple[Result, dict[str, bytes]]:
    """Return a submission's result, and its executed notebooks by directory."""
    state = _states.setdefault(run.id, _WorkerState())
    with state.changed:
        if state.finished.is_set():
            raise Cancelled
        grader = state.grader(run)
        state.running += 1
    try:
        result, notebooks = grader.grade(submission), {}
        assert grader.executed is not None
        for directory in _NOTEBOOK_DIRECTORIES:
            if (path := grader.executed / directory / _file_name(submission)).exists():
                notebooks[directory] = path.read_bytes()
                path.unlink()
        return result, notebooks
    finally:
        with state.changed:
            state.running -= 1
            state.changed.notify_all()


def _finish(run_id: str) -> None:
    """Cancel a run's notebooks on this worker and release its sandbox."""
    state = _states.setdefault(run_id, _WorkerState())
    state.finished.set()

    def release() -> None:
        with state.changed:
            state.changed.wait_for(lambda: not state.running)
            state.resources.close()

    threading.Thread(target=release).start()  # this function runs in the worker's event loop
