"""Grading a class: finding its submissions, testing the exercise, and starting the run.

Whatever can be refused is refused here, before the first submission is graded.
"""

from __future__ import annotations

import signal
import sys
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing, nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from shlex import quote
from types import FrameType

from labkit.base.errors import InvalidParameter
from labkit.grading.dask_cluster import DaskCluster
from labkit.grading.head_start import HeadStart
from labkit.grading.replay.capacity import Capacity
from labkit.grading.replay.exclusive import RunLock
from labkit.grading.runner import Cancelled, Grader, open_grader
from labkit.grading.self_check import run_self_check
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.discovery import read_download
from labkit.grading.submissions.twins import mark_twins
from labkit.instructor.gradebook.deadline import find_deadline
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.grade_options import Options
from labkit.instructor.gradebook.grading_run import (
    INTERRUPTED,
    GradingRun,
    check_disks,
)
from labkit.instructor.gradebook.intake import Job, download_facts, jobs
from labkit.instructor.gradebook.last_options import save_options
from labkit.instructor.gradebook.lms.matching import RosterIndex
from labkit.instructor.gradebook.lms.roster import Roster, read_roster
from labkit.instructor.gradebook.progress_line import ProgressLine
from labkit.instructor.gradebook.record.record import Record
from labkit.instructor.gradebook.seeds import (
    has_released_seeds,
    with_public_seed_doubts,
    with_seed_doubts,
    with_undrawn_seed_doubts,
)
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.exam.definition import Exam, is_exam
from labkit.practice.exam.grader import ExamGrader, with_exam_doubts
from labkit.records.course.course_config import Course
from labkit.records.course.schedule import course_of


def _load_exam(options: Options) -> Exam | None:
    if not is_exam(options.exercise):
        return None
    if options.scheduler or options.seeds_differ or options.seed is not None:
        raise InvalidParameter(
            "an exam cannot be graded with --seed or --scheduler",
            hint="leave it out: it is graded on this machine, with the seed of each student's name",
        )
    return Exam.load(options.exercise)


def grade_class(options: Options) -> int:
    """Grade the submissions, and return the exit code. Raises LabkitError and OSError."""
    exam = _load_exam(options)
    exercise = exam.as_exercise() if exam else Exercise.load(options.exercise)
    course = None if exam else course_of(exercise.folder)
    exercise = exercise.in_course(course)
    submissions_dir, out = options.submissions.resolve(), options.out.resolve()
    if out == submissions_dir or out.is_relative_to(submissions_dir):
        raise InvalidParameter(
            "the results cannot be written among the submissions",
            hint="give --out a separate directory",
        )
    if options.jobs < 1:
        raise InvalidParameter("--jobs must be at least 1")
    check_disks(out, options.selection.paths)
    download = read_download(submissions_dir, exercise)
    roster = _read_roster(options.roster, download.submissions) if options.roster else None
    directory = GradeDirectory.for_grading(out)
    if (other := directory.record.checks.exercise) not in ("", exercise.name):
        suggested_out = f"{options.out}-{exercise.name}"
        raise InvalidParameter(
            f"{options.out} holds the grades of {other}",
            hint=f"give each exercise its own directory: --out {quote(suggested_out)}",
        )
    limits = exercise.limits
    if seconds := options.timeout_s:
        limits = replace(limits, total_s=seconds, cell_s=min(limits.cell_s, seconds))
    cancel, address = threading.Event(), options.scheduler
    with (
        directory.grading() as products,
        _signals(cancel),
        closing(DaskCluster(address, force=options.force)) if address else nullcontext() as cluster,
        open_grader(exercise, options.selection, options.kernel) as grader,
    ):
        record, contents = directory.record, directory.contents
        with directory.reading():
            news, given = download_facts(download, roster, exercise, record, contents)
        deadline = find_deadline(
            options.due, record.deadline, exercise.folder, download.submissions
        )
        news[:0] = [] if deadline == record.deadline else [deadline]
        # Nothing is recorded unless the self-check passes.
        planned = record.with_facts(news)
        compare = partial(_with_class_doubts, exercise, exam, course, planned.roster, options)
        work = list(jobs(planned, contents, exercise, given, compare))
        if cluster:
            options = replace(options, jobs=cluster.threads)
        elif grader.factory.in_own_kernel:
            print("grading in User-Mode Linux, which runs one notebook at a time", flush=True)
            options = replace(options, jobs=1, adapts_jobs=False)
        grader = replace(
            ExamGrader.of(grader) if exam else grader,
            limits=limits,
            seed=options.seed,
            seeds_differ=options.seeds_differ,
            private=(submissions_dir, out, exercise.folder, Path.home()),
            cancelled=cancel.is_set,
        )
        run_options = options
        if options.adapts_jobs:
            capacity = Capacity(limits.memory_bytes)
            run_options = replace(options, jobs=capacity.max_jobs)
            grader.lock = RunLock(capacity.has_room)
        recorder = replace(grader, executed=out / "notebooks", products=products)
        # The self-check takes two places, and must not find the machine much busier for them.
        places = 0 if exam or cluster else min(run_options.jobs - 2, options.jobs - 1)
        head_start = HeadStart(recorder, _never_graded(work, record, exercise)[: max(places, 0)])
        try:
            with closing(head_start):
                submissions = [job.submission for job in work]
                if not _check_editions(grader, options, submissions, head_start.start):
                    return 2
                recorder.images, recorder.unmet_needs = grader.images, grader.unmet_needs
                save_options(run_options, options.exercise.resolve() if exam else exercise.folder)
                head_start.confirm()
                grade = cluster.start(recorder) if cluster else head_start.grade
                run = GradingRun(recorder, directory, run_options, cancel, grade)
                return run.run(news, work, {student for student, _ in given})
        except Cancelled:
            print("interrupted before any submission was graded", file=sys.stderr)
            return INTERRUPTED


def _never_graded(work: Sequence[Job], record: Record, exercise: Exercise) -> list[Submission]:
    """Return the newest submissions of today's edition that need a replay, whatever the checks."""
    return [
        job.submission
        for job in work
        if job.is_newest
        and record.last_replay(job.submission.student, job.work) is None
        and exercise.for_notebook(job.submission.notebook) is exercise
    ]


def _with_class_doubts(
    exercise: Exercise,
    exam: Exam | None,
    course: Course | None,
    roster: Roster | None,
    options: Options,
    submissions: list[Submission],
) -> list[Submission]:
    """Add a doubt to each submission that is another's twin, or whose student chose the seed."""
    submissions = mark_twins(submissions, exercise)
    if exam:
        return with_exam_doubts(submissions, exam)
    if options.seed is not None:
        return submissions
    if roster is not None and has_released_seeds(submissions, exercise, roster):
        submissions = with_seed_doubts(submissions, exercise, roster)
    elif not options.seeds_differ:
        return with_undrawn_seed_doubts(submissions, exercise, course)
    return with_public_seed_doubts(submissions, exercise, but_default=options.seeds_differ)


def _read_roster(path: Path, submissions: Sequence[Submission]) -> Roster:
    roster = read_roster(path)
    index = RosterIndex(roster)
    if not any(index.match(s.student, s.origin).people for s in submissions):
        raise InvalidParameter(
            f"none of the {len(submissions)} submissions belongs to a student in {path.name}",
            hint=f"is it the roster of this course? It has {roster.people[0].label!r}, "
            f"and the submissions have {submissions[0].student!r}",
        )
    return roster


def _check_editions(
    grader: Grader,
    options: Options,
    submissions: Sequence[Submission],
    meanwhile: Callable[[], None],
) -> bool:
    """Run the self-check of the exercise, and of each earlier edition that was handed in."""
    exercise = grader.exercise
    counts = Counter(exercise.for_notebook(s.notebook).edition for s in submissions)
    if not _self_check(grader, options, counts.pop(exercise.edition, 0), meanwhile):
        return False
    for edition, count in counts.items():
        print(f"the earlier edition {edition}, for {count} of {len(submissions)} submissions:")
        if not _self_check(grader.for_edition(exercise.earlier_editions[edition]), options, count):
            return False
    return True


def _self_check(
    grader: Grader, options: Options, count: int, meanwhile: Callable[[], None] = lambda: None
) -> bool:
    """Run the self-check, print its findings and return whether grading may start."""
    progress = ProgressLine()
    if isinstance(grader, ExamGrader):
        self_check = grader.self_check(jobs=options.jobs, count=count, say=progress.show)
    else:
        self_check = run_self_check(
            grader, jobs=options.jobs, count=count, say=progress.show, meanwhile=meanwhile
        )
    progress.clear()
    for text in self_check.lines:
        print(f"✔ {text}")
    for text in self_check.problems:
        print(f"✘ {text}", file=sys.stderr)
    if self_check.problems:
        check_disks(options.out, options.selection.paths)
    grader.images = self_check.images
    if self_check.unmet:
        grader.unmet_needs = self_check.unmet
        return True
    if self_check.problems and not options.force:
        print("nothing was graded; use --force to grade anyway", file=sys.stderr)
        return False
    return True


class _signals:  # noqa: N801 - reads as a statement: with _signals(cancel)
    """Make Ctrl-C and SIGTERM set the event; a second Ctrl-C raises KeyboardInterrupt."""

    def __init__(self, cancel: threading.Event) -> None:
        self._cancel = cancel
        self._before: dict[int, object] = {}

    def __enter__(self) -> None:
        if threading.current_thread() is threading.main_thread():
            for number in (signal.SIGINT, signal.SIGTERM):
                self._before[number] = signal.signal(number, self._handle_signal)

    def __exit__(self, *_: object) -> None:
        for number, before in self._before.items():
            signal.signal(number, before)  # type: ignore[arg-type]

    def _handle_signal(self, _: int, __: FrameType | None) -> None:
        if self._cancel.is_set():
            raise KeyboardInterrupt
        self._cancel.set()
