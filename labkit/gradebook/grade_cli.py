"""The `labkit grade` command."""

from __future__ import annotations

import hashlib
import os
import queue
import re
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, nullcontext, suppress
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from shlex import quote
from types import FrameType
from typing import NamedTuple

from labkit.base.disk_space import require_free_space
from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure
from labkit.base.listing import abbreviate
from labkit.base.paths import LabPaths
from labkit.base.sanitize import for_terminal
from labkit.commands.grammar.dispatch import (
    CommandLineError,
    one_of,
    parse_command_line,
    whole_number,
)
from labkit.commands.grammar.flags import Flags, Validators
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface
from labkit.coursefiles.course_config import Course
from labkit.coursefiles.incident_question import incident_cells
from labkit.coursefiles.schedule import course_of, exercise_dates
from labkit.exam.definition import Exam, is_exam
from labkit.exam.grader import ExamGrader, with_exam_doubts
from labkit.gradebook import sample_class
from labkit.gradebook.grade_directory import GradeDirectory, Publication, RunSettings
from labkit.gradebook.incident_answers import answer_text, marker_notes, quoted_share, shown_texts
from labkit.gradebook.levels import answered_levels
from labkit.gradebook.lms.matching import RosterIndex
from labkit.gradebook.lms.roster import Roster, read_roster
from labkit.gradebook.mark_changes import describe_changes, with_change_recorded
from labkit.gradebook.marks import read_marks
from labkit.gradebook.merging import ABSENT
from labkit.gradebook.seeds import (
    has_released_seeds,
    with_public_seed_doubts,
    with_seed_doubts,
    with_undrawn_seed_doubts,
)
from labkit.gradebook.tables import Gradebook
from labkit.gradebook.term import GradedExercise
from labkit.gradebook.written_marks import WrittenMarks
from labkit.grading.dask_cluster import DaskCluster
from labkit.grading.replay.capacity import Capacity
from labkit.grading.replay.exclusive import RunLock
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import Result
from labkit.grading.reports.result_json import GradedIncident
from labkit.grading.review_reason import ReasonKind, has_reason
from labkit.grading.runner import Cancelled, Grader, open_grader
from labkit.grading.self_check import format_duration, run_self_check
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.discovery import find_submissions
from labkit.judging.exercise import Exercise
from labkit.practice.drills.variants import find_offer
from labkit.sandbox.factory import offers_user_ids

_INTERRUPTED = 130
_MAX_NAMED = 8
_MAX_CODE = 20_000
_TABLE_INTERVAL_S = 10.0


TABLE = Command(
    "",
    "[OPTIONS] --submissions PATH --out DIR EXERCISE",
    """Run each submission in a lab of its own and check the resulting state

EXERCISE is the name or the directory of an exercise, or an exam's directory. If interrupted, the
same command resumes where it stopped. To try it without students: labkit grade --sample""",
    "",
    operands=(0, 1),
    flags="""
--due string         | The deadline, such as "2026-11-03 23:59", for git clones and platforms that record only the time of a submission
--force              | Grade even if the self-check finds problems
--jobs int           | The number of notebooks to run in parallel; by default, one per CPU, and more while they wait
--kernel string      | The Linux kernel to grade in: machine (the host's) or own (User-Mode Linux); by default, own only where the host's allows no sandbox
!--no-resume         | The same as --resume=false
--out string         | The directory for grades and reports
--resume             | Keep results of an earlier run whose files have not changed (default true)
--roster string      | The list of the class: Moodle's worksheet, Canvas' gradebook or another CSV file
--sample             | Write six sample submissions to --out or sample-class, grade them and open the results
--scheduler string   | The address of a Dask scheduler whose workers run the notebooks, such as tcp://HOST:8786
--seed string        | A seed to replace every notebook's own, or "each" to require a different one in each notebook
--submissions string | The submissions: a platform's zip file, STUDENT/EXERCISE/NAME.ipynb, or a flat directory
--timeout float      | The time limit for each notebook, in seconds
""",  # noqa: E501 - wrapped when printed
)


def _seed(text: str) -> str:
    if text != "each":
        whole_number(text)
    return text


def _due(text: str) -> str:
    """Return a deadline in ISO format. It includes the whole day or minute that it names."""
    if re.fullmatch(r"\d{4}-\d\d-\d\d([ T]\d\d:\d\d(:\d\d)?)?", text):
        with suppress(ValueError):
            return str(datetime.fromisoformat(text + "0000-00-00 23:59:59"[len(text) :]))
    raise ValueError("expected a time such as 2026-11-03 23:59")


_VALIDATORS: Validators = {
    "due": _due,
    "jobs": whole_number,
    "kernel": one_of("machine", "own"),
    "seed": _seed,
}


@dataclass(frozen=True, slots=True)
class Options:
    """The parsed options of `labkit grade`."""

    exercise: Path
    submissions: Path
    out: Path
    jobs: int
    resume: bool
    timeout_s: float
    seed: int | None
    """The seed, or None to use each notebook's own."""
    seeds_differ: bool
    in_own_kernel: bool
    force: bool
    roster: Path | None = None
    due: str = ""
    scheduler: str = ""
    adapts_jobs: bool = False
    """Whether more than `jobs` notebooks may run while the machine has room."""
    is_sample: bool = False
    kernel: str = ""


def main(argv: Sequence[str]) -> int:
    """Grade and return the exit code: 0 done, 2 cannot start, 130 interrupted."""
    try:
        options = read_options(argv)
        if options is None:
            return 0
        try:
            if options.is_sample:
                return _grade_sample(options)
            return _grade(options)
        except OSError as error:
            raise SystemFailure(
                f"cannot write the results: {error.filename or options.out}: {error.strerror}",
                hint="the same command continues where it stopped",
            ) from error
    except LabkitError as error:
        print(f"labkit grade: {error.message}", file=sys.stderr)
        if error.hint:
            print(f"  {error.hint}", file=sys.stderr)
        return 2


def read_options(argv: Sequence[str]) -> Options | None:
    """Parse the arguments. Return None if help was printed. Raises CommandLineError."""
    line = parse_command_line("labkit grade", TABLE, argv, TerminalSurface(), _VALIDATORS)
    if line is None:
        return None
    flags, operands = line
    exercise, submissions, out = _read_paths(flags, operands)
    if flags["scheduler"] and (flags["kernel"] == "own" or flags.given("jobs")):
        raise CommandLineError(
            "--scheduler cannot be combined with --jobs or --kernel own",
            hint="a Dask worker runs one notebook for each thread, on its machine's kernel",
        )
    if flags["timeout"] < 0:
        raise CommandLineError(
            "--timeout cannot be negative", hint="leave it out to use the exercise's own limit"
        )
    seed = flags["seed"]
    return Options(
        exercise=exercise,
        submissions=submissions,
        out=out,
        jobs=flags["jobs"] if flags.given("jobs") else os.cpu_count() or 1,
        resume=flags["resume"] and not flags["no-resume"],
        timeout_s=flags["timeout"],
        seed=int(seed) if seed not in ("", "each") else None,
        seeds_differ=seed == "each",
        in_own_kernel=flags["kernel"] == "own",
        force=flags["force"],
        roster=Path(flags["roster"]) if flags["roster"] else None,
        due=flags["due"],
        scheduler=flags["scheduler"],
        is_sample=flags["sample"],
        kernel=flags["kernel"],
        adapts_jobs=not flags.given("jobs") and not flags["scheduler"],
    )


def _read_paths(flags: Flags, operands: Sequence[str]) -> tuple[Path, Path, Path]:
    """Return the exercise, the submissions and the directory for the results."""
    if flags["sample"]:
        if operands or flags["submissions"]:
            raise CommandLineError(
                "--sample takes no exercise or --submissions",
                hint="it grades samples of its own: labkit grade --sample",
            )
        root = Path(flags["out"] or "sample-class")
        return sample_class.sample_exercise(), root / "submissions", root / "grades"
    if not operands:
        raise CommandLineError(
            "the exercise is missing", hint="labkit grade --help, or try: labkit grade --sample"
        )
    for name in ("submissions", "out"):
        if not flags[name]:
            raise CommandLineError(f"--{name} is missing", hint="labkit grade --help")
    return Path(operands[0]), Path(flags["submissions"]), Path(flags["out"])


def _grade_sample(options: Options) -> int:
    exercise = sample_class.sample_exercise(has_user_ids=offers_user_ids(options.kernel))
    sample_class.write_submissions(options.submissions, exercise)
    status = _grade(replace(options, exercise=exercise, due=options.due or sample_class.DUE))
    if status == 0:
        sample_class.show_results(options.out)
    return status


def _load_exam(options: Options) -> Exam | None:
    if not is_exam(options.exercise):
        return None
    if options.scheduler or options.seeds_differ or options.seed is not None:
        raise InvalidParameter(
            "an exam cannot be graded with --seed or --scheduler",
            hint="leave it out: it is graded on this machine, with the seed of each student's name",
        )
    return Exam.load(options.exercise)


def _grade(options: Options) -> int:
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
    _check_disks(out)
    submissions = find_submissions(submissions_dir, exercise)
    if exam:
        submissions = with_exam_doubts(submissions, exam)
    roster = _read_roster(options.roster, submissions) if options.roster else None
    if options.due:
        _report_undated(submissions, "--due")
    directory = GradeDirectory(out)
    if not exam and options.seed is None:
        listed = roster or directory.roster
        submissions = _with_seed_doubts(submissions, exercise, course, listed, options)
    if not directory.hide_from_git():
        print(
            f"warning: Git may pick up students' names and marks in {options.out}, which is a "
            "course, a repository or has its own .gitignore; give --out a new directory",
            file=sys.stderr,
        )
    read_marks(out)  # a damaged file is reported before the run, not after it
    WrittenMarks(out)
    if other := directory.store.other_exercise(exercise.name):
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
        directory.locked() as products,
        _signals(cancel),
        closing(DaskCluster(address, force=options.force)) if address else nullcontext() as cluster,
        open_grader(exercise, options.kernel) as grader,
    ):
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
        try:
            if not _check_editions(grader, options, submissions):
                return 2
            if options.adapts_jobs:
                capacity = Capacity(limits.memory_bytes)
                options = replace(options, jobs=capacity.max_jobs)
                grader.lock = RunLock(capacity.has_room)
            grader = replace(grader, executed=out / "notebooks", products=products)
            if roster is not None:
                directory.save_roster(roster)
            return _GradingRun(grader, directory, options, cancel, products, cluster).run(
                submissions
            )
        except Cancelled:
            print("interrupted before any submission was graded", file=sys.stderr)
            return _INTERRUPTED


def _with_seed_doubts(
    submissions: Sequence[Submission],
    exercise: Exercise,
    course: Course | None,
    roster: Roster | None,
    options: Options,
) -> list[Submission]:
    """Add a doubt to each submission whose student has chosen the seed."""
    if roster is not None and has_released_seeds(submissions, exercise, roster):
        submissions = with_seed_doubts(submissions, exercise, roster)
    elif not options.seeds_differ:
        return with_undrawn_seed_doubts(submissions, exercise, course)
    return with_public_seed_doubts(submissions, exercise, but_default=options.seeds_differ)


def _report_undated(submissions: Sequence[Submission], deadline: str) -> None:
    """Name the submissions on which a deadline has no effect."""
    undated = [s.student for s in submissions if not s.is_missing and not s.origin.submitted]
    if undated:
        print(
            f"{deadline} does not apply to {len(undated)} of {len(submissions)} submissions, such "
            f"as {undated[0]!r}: they have no time from a platform, a commit or timestamp.txt. "
            "They count as late only if the download, the roster or the policy says so",
            file=sys.stderr,
        )


def _check_disks(out: Path) -> None:
    """Raise SystemFailure for a full disk, which would look like a notebook's own failure."""
    require_free_space("grade", out, Path(tempfile.gettempdir()), LabPaths.from_environment().home)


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


def _check_editions(grader: Grader, options: Options, submissions: Sequence[Submission]) -> bool:
    """Run the self-check of the exercise, and of each earlier edition that was handed in."""
    exercise = grader.exercise
    counts = Counter(exercise.for_notebook(s.notebook).edition for s in submissions)
    if not _self_check(grader, options, counts.pop(exercise.edition, 0)):
        return False
    for edition, count in counts.items():
        print(f"the earlier edition {edition}, for {count} of {len(submissions)} submissions:")
        if not _self_check(grader.for_edition(exercise.earlier_editions[edition]), options, count):
            return False
    return True


def _self_check(grader: Grader, options: Options, count: int) -> bool:
    """Run the self-check, print its findings and return whether grading may start."""
    progress = _ProgressLine()
    run = grader.self_check if isinstance(grader, ExamGrader) else partial(run_self_check, grader)
    self_check = run(jobs=options.jobs, count=count, say=progress.show)
    progress.clear()
    for text in self_check.lines:
        print(f"✔ {text}")
    for text in self_check.problems:
        print(f"✘ {text}", file=sys.stderr)
    if self_check.problems:
        _check_disks(options.out)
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


class _Deadline(NamedTuple):
    """The fields of `RunSettings` that decide who is late."""

    due: str = ""
    is_course_due: bool = False
    timezone: str = ""


class _ProgressLine:
    """A progress line that is redrawn on a terminal and printed line by line elsewhere."""

    def __init__(self) -> None:
        self.is_live = sys.stderr.isatty()
        self._last = ""

    def show(self, text: str) -> None:
        if text == self._last:
            return
        self._last = text
        if self.is_live:
            sys.stderr.write(f"\r\x1b[2K{text}")
        else:
            sys.stderr.write(f"{text}\n")
        sys.stderr.flush()

    def clear(self) -> None:
        if self.is_live and self._last:
            sys.stderr.write("\r\x1b[2K")
            sys.stderr.flush()
        self._last = ""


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


class _GradingRun:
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
        self._line = _ProgressLine()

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
        _report_undated(submissions, "that date")
        due = _due(f"{dates.due:%Y-%m-%d %H:%M}")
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
                _check_disks(self._options.out)  # not only at the end: a sandbox frees its space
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
        stored = self._store.load(submission.student, self._grader.mark(submission))
        if stored is None or (stored.status == "not-gradable-here"):
            return False  # it may be gradable on another host, or after a fix
        described = self._described(stored, submission)
        if described != stored:
            self._store.save(described)
        self._results[submission.student] = described
        return True

    def _described(self, result: Result, submission: Submission) -> Result:
        """Return a result with the facts about its submission that no points depend on."""
        work = hashlib.sha256(submission.data)
        for attachment in submission.attachments:
            work.update(attachment.data)
        exercise = self._grader.exercise.for_notebook(submission.notebook)
        result = replace(
            result.with_hints(exercise.hint_texts),
            origin=submission.origin,
            code=self._grader.own_code(submission)[:_MAX_CODE],
            work=work.hexdigest(),
            levels=answered_levels(exercise, submission.notebook) if submission.notebook else [],
            written=self._grader.written_answers(submission),
            hints_read=submission.receipt.hints if submission.receipt else None,
        )
        return self._with_incidents(result, submission, exercise)

    def _with_incidents(self, result: Result, submission: Submission, exercise: Exercise) -> Result:
        """Return a result with the student's variants, and what their written answer needs."""
        seed, cells = self._grader.seed_for(submission.notebook), incident_cells(exercise.notebook)
        variants = self._grader.variants_for(submission) if submission.notebook else {}
        incidents, notes, shown = [], [], []
        for name, recorded in variants.items():
            try:
                offer = find_offer(name, exercise.folder)
                drill = offer.drill(seed, recorded)
            except LabkitError:  # a mistake in the exercise, which its checks report
                continue
            checks = [check.name for check in exercise.checks if check.cell in cells[name]]
            incidents.append(GradedIncident(name=name, variant=drill.names[0], checks=checks))
            if drill.names[0] in offer.withdrawn and result.status != "blank":
                incidents[-1]["is_withdrawn"] = True
            if answer_text(result.written):
                notes.append(marker_notes(drill))
                shown += shown_texts(name, drill)
        return replace(
            result,
            incidents=incidents,
            incident_answer="\n\n".join(notes),
            quoted_share=quoted_share(answer_text(result.written), shown),
        )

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
        result = self._described(result, submission)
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
        from labkit.gradebook.pages.class_report import render_class_report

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
            return _INTERRUPTED
        return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
