"""A run of `labkit grade`, which grades what has changed and stores the results."""

from __future__ import annotations

import queue
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import asdict, replace
from importlib.util import find_spec
from pathlib import Path
from shlex import quote
from typing import NamedTuple

from labkit.base.files.disk_space import require_free_space
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.grading.dask_cluster import DaskCluster
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, has_reason
from labkit.grading.runner import Cancelled, Grader
from labkit.grading.self_check import format_duration
from labkit.grading.submissions.attempts import Submission
from labkit.instructor.gradebook.grade_directory import GradeDirectory, Publication, RunSettings
from labkit.instructor.gradebook.grade_options import Options, parse_due
from labkit.instructor.gradebook.mark_changes import describe_changes, with_change_recorded
from labkit.instructor.gradebook.merging import ABSENT
from labkit.instructor.gradebook.progress_line import ProgressLine
from labkit.instructor.gradebook.result_details import with_details
from labkit.instructor.gradebook.tables import Gradebook
from labkit.instructor.gradebook.term import GradedExercise
from labkit.records.course.schedule import exercise_dates

INTERRUPTED = 130
"""The exit code of a run that was interrupted."""
_MAX_NAMED = 8
_TABLE_INTERVAL_S = 10.0


def report_undated(submissions: Sequence[Submission], deadline: str) -> None:
    """Name the submissions on which a deadline has no effect."""
    undated = [s.student for s in submissions if not s.is_missing and not s.origin.submitted]
    if undated:
        print(
            f"{deadline} does not apply to {len(undated)} of {len(submissions)} submissions, such "
            f"as {undated[0]!r}: they have no time from a platform, a commit or timestamp.txt. "
            "They count as late only if the download, the roster or the policy says so",
            file=sys.stderr,
        )


def check_disks(out: Path) -> None:
    """Raise SystemFailure for a full disk, which would look like a notebook's own failure."""
    require_free_space("grade", out, Path(tempfile.gettempdir()), LabPaths.from_environment().home)


class _Deadline(NamedTuple):
    """The fields of `RunSettings` that decide who is late."""

    due: str = ""
    is_course_due: bool = False
    timezone: str = ""


def _with_stored_names(
    submissions: Sequence[Submission], stored: Sequence[Result]
) -> list[Submission]:
    """Give a student who was renamed on the platform their stored name, so they count once."""
    current = {submission.student for submission in submissions}
    names = {
        (result.origin.platform, result.origin.id): result.student
        for result in stored
        if result.origin.id and result.student not in current
    }
    return [
        replace(s, student=names.pop((s.origin.platform, s.origin.id), s.student))
        for s in submissions
    ]


class GradingRun:
    """One run of `labkit grade` over all submissions."""

    def __init__(
        self,
        grader: Grader,
        directory: GradeDirectory,
        options: Options,
        cancel: threading.Event,
        products: OutputFiles,
        cluster: DaskCluster | None,
    ) -> None:
        self._grader = grader
        self._grade = cluster.start(grader) if cluster else grader.grade
        self._options = options
        self._cancel = cancel
        self._directory = directory
        self._store = directory.store
        self._products = products
        self._book = Gradebook(directory.path, grader.exercise.title, products)
        self._results: dict[str, Result] = {}
        self._stored = {result.student: result for result in self._store.load_all()}
        self._line = ProgressLine()

    def _deadline(self, submissions: Sequence[Submission]) -> _Deadline:
        """Return the deadline. A --due of this run or an earlier one overrides course.toml."""
        stored = self._directory.settings
        if self._options.due or (stored.due and not stored.is_course_due):
            return _Deadline(self._options.due or stored.due)
        dates = exercise_dates(self._grader.exercise.folder)
        if dates is None:  # this run is outside the course
            return _Deadline(stored.due, stored.is_course_due, stored.timezone)
        if dates.due is None:
            return _Deadline()
        print(f"due {dates.due_text}, according to course.toml")
        report_undated(submissions, "that date")
        due = parse_due(f"{dates.due:%Y-%m-%d %H:%M}")
        return _Deadline(due, is_course_due=True, timezone=dates.timezone)

    def run(self, submissions: Sequence[Submission]) -> int:
        stored = list(self._stored.values())
        submissions = _with_stored_names(submissions, stored)
        self._keep_earlier_results(submissions, stored)
        submissions = [s for s in submissions if s.student not in self._results]
        if earlier := len(self._results):
            print(f"{earlier} graded earlier and not among these submissions stay in the tables")
        total = earlier + len(submissions)
        ungraded = [submission for submission in submissions if not self._is_finished(submission)]
        if unchanged := len(submissions) - len(ungraded):
            print(f"{unchanged} of {len(submissions)} are graded already and have not changed")
        deadline = self._deadline(submissions)
        settings = RunSettings(
            title=self._grader.exercise.title,
            conditions=self._grader.conditions,
            due=deadline.due,
            pending={submission.student: asdict(submission.origin) for submission in ungraded},
            is_course_due=deadline.is_course_due,
            timezone=deadline.timezone,
            solutions=self._grader.written_solutions(),
            given_code=self._grader.given_code(),
            solution_code=self._grader.solution_code(),
        )
        self._directory.save_settings(settings)
        for submission in submissions:
            if submission.progress:
                self._directory.save_progress(submission.student, submission.progress)
        start = time.monotonic()
        try:
            self._grade_all(ungraded)
        finally:
            self._line.clear()
        pending = {name: o for name, o in settings.pending.items() if name not in self._results}
        self._directory.save_settings(replace(settings, pending=pending))
        publication = self._directory.publish(self._products)
        return self._summary(total, time.monotonic() - start, publication)

    def _grade_all(self, submissions: Sequence[Submission]) -> None:
        finished: queue.SimpleQueue[Future[Result]] = queue.SimpleQueue()
        total = len(self._results) + len(submissions)
        start = tables_written = time.monotonic()
        pool = ThreadPoolExecutor(self._options.jobs, "grader")
        try:
            tasks = {pool.submit(self._grade, submission): submission for submission in submissions}
            for future in tasks:
                future.add_done_callback(finished.put)
            self._line.show(f"{len(self._results)} of {total} graded")
            while tasks:
                check_disks(self._options.out)  # not only at the end: a sandbox frees its space
                if self._cancel.is_set():
                    pool.shutdown(wait=False, cancel_futures=True)
                try:
                    future = finished.get(timeout=0.2)
                except queue.Empty:
                    continue
                self._collect_result(future, tasks.pop(future))
                now = time.monotonic()
                if now - tables_written > _TABLE_INTERVAL_S:
                    self._book.write_tables(self._directory.grades(list(self._results.values())))
                    tables_written = now
                seconds_each = (now - start) / (len(submissions) - len(tasks))
                self._show_progress(total, seconds_each * len(tasks))
        except BaseException:
            self._cancel.set()  # after a full disk, the notebooks that run could not be saved
            raise
        finally:
            pool.shutdown(cancel_futures=True)

    def _keep_earlier_results(
        self, submissions: Sequence[Submission], stored: Sequence[Result]
    ) -> None:
        """Keep the results of students whom this run lacks, as when it grades only latecomers."""
        present = {s.student for s in submissions if not s.is_missing}
        missing = {s.student for s in submissions if s.is_missing}
        for result in stored:
            if result.student in present or (result.student in missing and result.score is None):
                continue
            self._results[result.student] = result

    def _is_finished(self, submission: Submission) -> bool:
        if not self._options.resume:
            return False
        stored = self._store.load(submission.student, self._grader.fingerprint(submission))
        if stored is None or (stored.status == "not-gradable-here"):
            return False  # it may be gradable on another host, or after a fix
        described = with_details(self._grader, stored, submission)
        if described != stored:
            self._store.save(described)
        self._results[submission.student] = described
        return True

    def _collect_result(self, future: Future[Result], submission: Submission) -> None:
        if future.cancelled():
            return
        try:
            result = future.result()
        except Cancelled:
            return
        try:
            self._record(result, submission)
        except OSError:  # a disk error would affect every submission
            raise
        except Exception as error:  # noqa: BLE001 - the error is recorded in place of the result
            self._record(self._grader.failed_result(submission, error), submission)

    def _record(self, result: Result, submission: Submission) -> None:
        result = with_details(self._grader, result, submission)
        result = with_change_recorded(result, self._stored.get(result.student))
        self._store.save(result)
        self._book.write_report(result)
        self._results[result.student] = result

    def _show_progress(self, total: int, seconds_left: float) -> None:
        text = f"{len(self._results)} of {total} graded"
        if seconds_left >= 1 and not self._cancel.is_set():
            text += f", about {format_duration(seconds_left)} left"
        self._line.show(text)

    def _write_class_report(self, publication: Publication) -> Path:
        from labkit.instructor.gradebook.pages.class_report import render_class_report

        title, progress = self._grader.exercise.title, self._directory.progress()
        page = render_class_report([GradedExercise(title, publication.grades, progress=progress)])
        return self._products.write(self._directory.path / "class-report.html", page)

    def _summary(self, total: int, seconds: float, publication: Publication) -> int:
        counts = Counter(result.status for result in self._results.values())
        breakdown = ", ".join(f"{count} {status}" for status, count in sorted(counts.items()))
        print(
            f"{len(self._results)} of {total} graded in {seconds:.1f} s: {breakdown or 'nothing'}"
        )
        if absent := sum(row.reason == ABSENT for row in publication.grades):
            print(f"{absent} on the roster handed in nothing")
        if earlier := sorted(name for name, result in self._results.items() if result.edition):
            names = for_terminal(abbreviate(earlier, _MAX_NAMED))
            print(f"{len(earlier)} handed in an earlier edition, graded by its own checks: {names}")
        for line in describe_changes(self._results.values(), self._stored, publication.grades):
            print(for_terminal(line))
        withdrawn = [r for r in publication.grades if has_reason(r.review, ReasonKind.WITHDRAWN)]
        if withdrawn:
            names = for_terminal(", ".join(row.student for row in withdrawn))
            print(f"{len(withdrawn)} had a withdrawn variant, and need your decision: {names}")
        review = sum(bool(row.review) for row in publication.grades)
        if review or publication.similar:
            print(f"{review} to review, {publication.similar} similar: {publication.review_page}")
        if unmarked := sum(row.unmarked for row in publication.grades):
            out = quote(str(self._options.out))
            print(f"{unmarked} written answers to mark: labkit gradebook review {out}")
        print(f"grades: {publication.table}")
        print(f"spreadsheet with reasons and points per check: {publication.spreadsheet}")
        if publication.grades and not self._options.is_sample and find_spec("matplotlib"):
            print(f"class report: {self._write_class_report(publication)}")
        if self._products.changed:
            names = ", ".join(sorted(self._products.changed))
            print(f"edited by hand and not overwritten: {names}; the new versions are next to them")
            print("to set a mark that every table and sheet uses: labkit gradebook mark --help")
        if self._cancel.is_set():
            print("interrupted; the same command continues where it stopped", file=sys.stderr)
            return INTERRUPTED
        return 0
