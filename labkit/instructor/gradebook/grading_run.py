"""A run of `labkit grade`, which grades what has changed and stores the results."""

from __future__ import annotations

import queue
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from labkit.base.files.disk_space import require_free_space
from labkit.base.lab.paths import LabPaths
from labkit.grading.reports.result import Result, slug
from labkit.grading.runner import Cancelled, Grader
from labkit.grading.self_check import format_duration
from labkit.grading.submissions.attempts import Submission
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.grade_options import Options
from labkit.instructor.gradebook.intake import Job
from labkit.instructor.gradebook.marks.changes import CORRECTED, cause_of
from labkit.instructor.gradebook.progress_line import ProgressLine, count_text
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.record.facts import Checks, Fact, Replay
from labkit.instructor.gradebook.result_details import with_details
from labkit.instructor.gradebook.run_summary import print_summary

INTERRUPTED = 130
"""The exit code of a run that was interrupted."""
_TABLE_INTERVAL_S = 10.0


def check_disks(out: Path, lab: LabPaths) -> None:
    """Raise SystemFailure for a full disk, which would look like a notebook's own failure."""
    require_free_space("grade", out, Path(tempfile.gettempdir()), lab.home)


class GradingRun:
    """One run of `labkit grade`, which replays the work that has no result from today's checks."""

    def __init__(
        self,
        grader: Grader,
        directory: GradeDirectory,
        options: Options,
        cancel: threading.Event,
        grade: Callable[[Submission], Result],
    ) -> None:
        self._grader = grader
        self._grade = grade
        self._options = options
        self._cancel = cancel
        self._directory = directory
        self._publisher = Publisher(directory)
        self._done = 0
        self._line = ProgressLine()

    def run(self, news: Sequence[Fact], jobs: Sequence[Job], given: Collection[str]) -> int:
        """Record the `news` of a download with the students `given`, and grade the `jobs`."""
        before, first = self._directory.grades(), len(self._directory.record.facts)
        checks = self._checks()
        self._directory.add(*([] if checks == self._directory.record.checks else [checks]), *news)
        if earlier := len(self._directory.record.uploads.keys() - given):
            print(f"{earlier} graded earlier and not among these submissions stay in the tables")
        ungraded = [job for job in jobs if not self._is_finished(job)]
        # An older upload that has its mark is no submission of today's class.
        self._done = sum(job.is_newest for job in jobs) - sum(job.is_newest for job in ungraded)
        if self._done:
            total = self._done + len(ungraded)
            print(f"{self._done} of {total} are graded already and have not changed")
        start = time.monotonic()
        try:
            self._grade_all(ungraded)
        finally:
            self._line.clear()
        publication = self._publisher.publish()
        print_summary(
            publication,
            before,
            self._directory.record.facts[first:],
            total=len(self._directory.record.uploads),
            seconds=time.monotonic() - start,
            out=self._options.out,
        )
        if self._cancel.is_set():
            print("interrupted; the same command continues where it stopped", file=sys.stderr)
            return INTERRUPTED
        return 0

    def _checks(self) -> Checks:
        grader, exercise = self._grader, self._grader.exercise
        return Checks(
            exercise=exercise.name,
            title=f"Sample class: {exercise.title}" if self._options.is_sample else exercise.title,
            conditions=grader.conditions,
            editions={
                name: edition.digest.hex() for name, edition in exercise.earlier_editions.items()
            },
            solutions=grader.written_solutions(),
            given_code=grader.given_code(),
            solution_code=grader.solution_code(),
            executables=sorted(
                f"{edition.edition}/{path}"
                for edition in (exercise, *exercise.earlier_editions.values())
                for path in edition.executables
            ),
        )

    def _is_finished(self, job: Job) -> bool:
        student = job.submission.student
        last = self._directory.record.last_replay(student, job.work)
        if last is None or not self._options.resume:
            return False
        if last.result.fingerprint != self._grader.fingerprint(job.submission):
            return False
        if last.number < self._directory.record.modes_changed_at:
            return False
        if last.result.status == "not-gradable-here":
            return False  # it may be gradable on another host, or after a fix
        described = with_details(self._grader, last.result, job.submission)
        if described != last.result:
            self._directory.add(replace(last, result=described, is_rewording=True))
        return True

    def _grade_all(self, jobs: Sequence[Job]) -> None:
        finished: queue.SimpleQueue[Future[Result]] = queue.SimpleQueue()
        total = self._done + len(jobs)
        start = time.monotonic()
        publish_at = start + _TABLE_INTERVAL_S
        pool = ThreadPoolExecutor(self._options.jobs, "grader")
        try:
            tasks = {pool.submit(self._grade, _as_run(job)): job for job in jobs}
            for future in tasks:
                future.add_done_callback(finished.put)
            self._line.show(count_text(self._done, total))
            while tasks:
                # Not only at the end: a sandbox frees its space.
                check_disks(self._options.out, self._options.selection.paths)
                if self._cancel.is_set():
                    pool.shutdown(wait=False, cancel_futures=True)
                try:
                    future = finished.get(timeout=0.2)
                except queue.Empty:
                    continue
                self._collect_result(future, tasks.pop(future))
                now = time.monotonic()
                if tasks and now > publish_at:
                    self._publisher.publish()
                    # In a large class, publishing must not take the time from grading.
                    publish_at = now + max(_TABLE_INTERVAL_S, 20 * (time.monotonic() - now))
                seconds_each = (now - start) / (len(jobs) - len(tasks))
                self._show_progress(total, seconds_each * len(tasks))
        except BaseException:
            self._cancel.set()  # after a full disk, the notebooks that run could not be saved
            raise
        finally:
            pool.shutdown(cancel_futures=True)

    def _collect_result(self, future: Future[Result], job: Job) -> None:
        if future.cancelled():
            return
        try:
            result = future.result()
        except Cancelled:
            return
        try:
            self._record(result, job)
        except OSError:  # a disk error would affect every submission
            raise
        except Exception as error:  # noqa: BLE001 - the error is recorded in place of the result
            self._record(self._grader.failed_result(job.submission, error), job)

    def _record(self, result: Result, job: Job) -> None:
        submission = job.submission
        notebook = f"{slug(result.student)}.ipynb" if result.report else ""
        fingerprint = self._grader.fingerprint(submission)
        result = replace(result, student=submission.student, fingerprint=fingerprint)
        result = with_details(self._grader, result, submission)
        earlier = self._directory.record.replays(submission.student, job.work)
        has_new_modes = earlier and earlier[-1].number < self._directory.record.modes_changed_at
        cause = CORRECTED if has_new_modes else cause_of(result, earlier)
        self._directory.add(Replay(work=job.work, result=result, cause=cause, notebook=notebook))
        self._done += 1

    def _show_progress(self, total: int, seconds_left: float) -> None:
        text = count_text(self._done, total)
        if seconds_left >= 1 and not self._cancel.is_set():
            text += f", about {format_duration(seconds_left)} left"
        self._line.show(text)


def _as_run(job: Job) -> Submission:
    """Return a job's submission under the name that its executed notebook gets."""
    if job.is_newest:
        return job.submission
    return replace(job.submission, student=f"{job.submission.student} {job.work[:8]}")
