"""Grading one submission, from its bytes to a `Result`.

`Grader.grade` picks the exercise's edition, and `_run_until_sure` replays the notebook once or
twice. `_STEPS` lists what one replay does. This module does the I/O. The rules that turn the
evidence into a mark are in `reports.status`, `two_runs` and `seen_marks`, and the rest of a result
is in `findings`.
"""

from __future__ import annotations

import contextlib
import logging
import os
import time
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from labkit.base.errors import LabkitError, Unavailable
from labkit.base.files.stored_file import replace_file
from labkit.client.selection import Selection
from labkit.grading.cell_runner import (
    ExecutionJournal,
    cell_number,
    execute_cells,
    record_execution,
    session_engine,
)
from labkit.grading.findings import (
    check_doubts,
    missing_images,
    quoted_cells,
    record_cells,
    redefinitions,
    report_json,
    without_own_paths,
)
from labkit.grading.needs import unmet_needs
from labkit.grading.replay.added_goals import list_added_goals
from labkit.grading.replay.confirmations import reply_files
from labkit.grading.replay.exclusive import RunLock
from labkit.grading.replay.judge import Judge
from labkit.grading.replay.observer import LabObserver
from labkit.grading.replay.pauses import early_commands, plan_pauses
from labkit.grading.replay.saved_outputs import (
    saved_checks,
    saved_ids,
)
from labkit.grading.replay.session import IdTranslator, ReplaySession
from labkit.grading.replay.settler import Settler
from labkit.grading.replay.setup_cells import setup_failures, setup_problem
from labkit.grading.replay.slowdown import SlowdownMeter
from labkit.grading.replay.upgrade_pasted_ids import upgrade_pasted_ids
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import (
    Result,
    conditions_digest,
    private_folder,
    slug,
    submission_digest,
)
from labkit.grading.reports.status import RunEvidence, Suspicions, decide
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.sandbox.factory import open_factory, require_package
from labkit.grading.sandbox.interface import BaseLab, BaseLabFactory, Shell
from labkit.grading.sandbox.plan import STUDENT_HOME
from labkit.grading.seen_marks import SeenMarks, compare_with_seen, seen_marks
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.grading.submissions.receipt import Receipt
from labkit.grading.submissions.transcript import (
    TRANSCRIPT_FILE,
    TRANSCRIPT_TIME_FACTOR,
    first_files,
    own_steps,
)
from labkit.grading.submissions.upgrade import Provenance
from labkit.grading.submissions.uploads import EXERCISE_LIMITS
from labkit.grading.submissions.variants import variant_files
from labkit.grading.submissions.written import WrittenAnswer, written_answers, written_solutions
from labkit.grading.two_runs import GradedRun, SecondRun, choose_result, plan_second_run
from labkit.lessons.checks.checks import Check
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.lessons.checks.report import Report, run_all
from labkit.lessons.checks.state.images import image_ids
from labkit.lessons.checks.state.inventory import take_inventory
from labkit.lessons.recording.exported_manifests import portable_file
from labkit.lessons.recording.recorded_ids import RecordedIds
from labkit.records.course.incident_question import incident_names
from labkit.records.course.notebook_file import Attachment, Notebook
from labkit.records.course.seed_cell import DRAWN_SEEDS
from labkit.records.labs.incident_records import VariantRecord

_MAX_GIVEN_BYTES = 64 << 10
_OBSERVE_TIMEOUT_S = 3.0
_OURSELVES = "(self-check)"
_LOG = logging.getLogger("labkit.grading")


class Cancelled(Exception):
    """The run was interrupted; this submission has no result yet."""


@dataclass
class Grader:
    """A thread-safe grader for the submissions of one exercise.

    `seed` replaces the seed of every notebook; with `seeds_differ`, each must have its own.
    `private` lists the grader's directories, to detect access attempts. `executed` is where
    executed notebooks are saved, or None. `images` has the ID of each of the exercise's images.
    """

    exercise: Exercise
    factory: BaseLabFactory
    limits: Limits
    seed: int | None = None
    seeds_differ: bool = False
    private: tuple[Path, ...] = ()
    cancelled: Callable[[], bool] = lambda: False
    unmet_needs: tuple[str, ...] = ()
    executed: Path | None = None
    products: OutputFiles | None = None
    images: Mapping[str, str] = field(default_factory=dict)
    execute: Callable[[ReplaySession, Notebook, int], ExecutionJournal] | None = None
    """Another way to send a notebook's cells, and one that sets the seed, to the replay."""
    lock: RunLock = field(default_factory=RunLock)
    intended_failures: dict[Path, set[str]] = field(default_factory=dict)
    """The setup cells that fail for an exercise's solution too, by the exercise's directory."""
    after_cell: Callable[[Shell, str], None] | None = None
    pauses: Mapping[str, float] = field(default_factory=dict)
    """The seconds to wait before typed commands, by their ID."""
    variants: Mapping[str, VariantRecord] = field(default_factory=dict)
    """The variants to build and to judge, by incident. Without one, the seed selects it."""
    provenance: Provenance = field(default_factory=Provenance)
    time_factor: int = 1
    """How many times the notebook's time limit a replay may take."""
    await_self_check: Callable[[], None] = lambda: None
    """Blocks a replay that has overtaken the self-check (`head_start`). Raises Cancelled."""
    _maximum: float = field(init=False, default=0.0)

    def __post_init__(self) -> None:
        self._maximum = self.exercise.max_score

    def for_edition(self, exercise: Exercise) -> Grader:
        """Return a grader with these options for one of the exercise's editions."""
        if exercise is self.exercise:
            return self
        overridden = asdict(self.limits).items() - asdict(self.exercise.limits).items()
        return replace(
            self,
            exercise=exercise,
            limits=replace(exercise.limits, **dict(overridden)),
            private=(*self.private, exercise.folder),
            unmet_needs=unmet_needs(exercise, self.factory),
        )

    def grade(self, submission: Submission) -> Result:
        """Grade one submission. Raises only Cancelled; other errors are recorded in the result."""
        try:
            edition = self.exercise.for_notebook(submission.notebook)
            result = self.for_edition(edition)._graded(submission)
            result.fingerprint, result.conditions = self.fingerprint(submission), self.conditions
        except Cancelled:
            raise
        except Exception as error:  # noqa: BLE001 - logged, and recorded in this student's result
            _LOG.exception("grading %r failed", submission.student)
            result = self.failed_result(submission, error)
        return result

    def failed_result(self, submission: Submission, error: Exception) -> Result:
        """Return the result for a submission on which the grader failed; it needs manual review."""
        result = self._result(submission)
        result.status, result.score = "not-gradable-here", None
        result.reason = (
            f"the grader failed: {type(error).__name__}: {without_own_paths(str(error))[:500]}"
        )
        result.review.insert(0, _status_reason(result))
        return result

    def _graded(self, submission: Submission) -> Result:
        result = self._result(submission)
        notebook = submission.notebook
        if notebook is None:
            result.status = "missing" if submission.is_missing else "unreadable"
            result.reason = submission.unreadable
            result.score = None
        elif self.unmet_needs:
            result.status, result.score = "not-gradable-here", None
            result.reason = "this machine cannot enforce: " + ", ".join(self.unmet_needs)
        elif submission.is_blank(self.exercise):
            result.status, result.score = "blank", 0.0
            result.reason = "no code was written"
        else:
            # With `files_only`, the instructor's notebook runs on the student's files.
            trusted = self.exercise.notebook if self.exercise.files_only else notebook
            grader = replace(
                self, variants=self.variants_for(submission), provenance=submission.provenance
            )
            if transcript := submission.transcript:
                grader = replace(grader, time_factor=TRANSCRIPT_TIME_FACTOR)
                result = grader._run_until_sure(submission, transcript)
                result.notes.append(f"the mark comes from the transcript, {TRANSCRIPT_FILE}")
            else:
                result = grader._run_until_sure(submission, trusted)
        result = compare_with_seen(result, self._seen_marks(notebook, submission.receipt))
        for path in submission.discarded:
            remark = f"the given file {path} was edited, and is graded as it was handed out"
            result.notes.append(remark)
            if result.status != "ok":
                result.list_for_review(ReasonKind.FILES, remark)
        if result.score is None or result.status == "timeout":
            result.review.insert(0, _status_reason(result))
        return result

    def _seen_marks(self, notebook: Notebook | None, receipt: Receipt | None) -> SeenMarks:
        saved = saved_checks(notebook, self.exercise.name) if notebook else []
        return seen_marks(saved, receipt, self.exercise.judged_by)

    def _run_until_sure(
        self, submission: Submission, notebook: Notebook, at_least: float = 0.0
    ) -> Result:
        """Replay a notebook once or twice, as `two_runs` decides, and return what counts."""
        seen = self._seen_marks(notebook, submission.receipt)
        with self.lock.shared():
            first = self._replay(submission, notebook, seen.receipt_score)

        early = early_commands(notebook, [trouble["cell"] for trouble in first.result.troubles])
        pauses = plan_pauses(notebook, early, self.limits)
        plan = plan_second_run(
            first, seen, at_least=at_least, has_early_command=bool(early and pauses)
        )
        if plan is SecondRun.NONE:
            return first.result

        executed = private_folder(self.executed / "second-runs") if self.executed else None
        with self.lock.exclusive() if plan is SecondRun.ALONE else self.lock.shared():
            second = replace(self, executed=executed, pauses=pauses)._replay(submission, notebook)
        return choose_result(first, second, seen, had_pauses=bool(pauses))

    def _replay(
        self, submission: Submission, notebook: Notebook, receipt: float | None = None
    ) -> GradedRun:
        result = self._result(submission)
        files = submission.attachments
        if submission.transcript:
            files = first_files(submission.transcript, files)
        evidence = self._run(notebook, result, files, receipt)
        return GradedRun(result, evidence.was_slowed, evidence.overload)

    @property
    def total_s(self) -> float:
        return self.time_factor * self.limits.total_s

    @property
    def conditions(self) -> str:
        """Return the digest that changes when the whole class must be regraded."""
        seed = "each" if self.seeds_differ else self.seed
        return conditions_digest(self.exercise, self.limits, seed, self.images)

    def fingerprint(self, submission: Submission) -> str:
        """Return the digest that changes when the submission must be regraded."""
        conditions = repr((self.conditions, self._seed_doubts(submission)))
        exercise = self.exercise.for_notebook(submission.notebook)
        if exercise.edition:
            conditions += exercise.digest.hex()
        if submission.receipt and submission.receipt.last_check:
            conditions += repr(submission.receipt.last_check)
        if submission.receipt and submission.receipt.judged_by.checks:
            conditions += repr(submission.receipt.judged_by)
        if submission.transcript:
            conditions += repr(submission.transcript)
        if submission.variants:
            conditions += repr(submission.variants)
        return submission_digest(submission, conditions + str(submission.receipt or ""))

    def seed_for(self, notebook: Notebook | None) -> int:
        """Return the seed that grades a notebook: unless replaced, the one it was written with."""
        if self.seed is not None:
            return self.seed
        seed = notebook_seed(notebook) if notebook else None
        return default_seed(self.exercise.notebook) if seed is None else seed

    def variants_for(self, submission: Submission) -> dict[str, VariantRecord]:
        """Return the variant that the work records for each incident, or else only its seed."""
        unrecorded = VariantRecord(self.seed_for(submission.notebook))
        names = incident_names(self.exercise.for_notebook(submission.notebook).notebook)
        return {name: submission.variants.get(name, unrecorded) for name in names}

    def _seed_doubts(self, submission: Submission) -> list[str]:
        if submission.notebook is None or self.seed is not None:
            return []
        seed = self.seed_for(submission.notebook)
        is_default = seed == default_seed(self.exercise.notebook)
        if is_default and self.seeds_differ:
            return [f"the notebook has no seed of its own, and is graded with the default, {seed}"]
        is_personal = self.seeds_differ or (seed in DRAWN_SEEDS and not is_default)
        twins = ", ".join(submission.seed_twins)
        return [f"the same seed, {seed}, as: {twins}"] if twins and is_personal else []

    def own_code(self, submission: Submission) -> str:
        """Return the cells that a student wrote, and the editable text files that they changed."""
        exercise = self.exercise.for_notebook(submission.notebook)
        texts = list(exercise.own_code(submission.notebook)) if submission.notebook else []
        if submission.transcript and submission.transcript is not submission.notebook:
            texts = list(dict.fromkeys([*texts, *own_steps(submission.transcript)]))
        room = EXERCISE_LIMITS.size  # a project's vendored code would swamp the comparison
        for file in submission.attachments:
            if (room := room - len(file.data)) < 0:
                break
            is_new = not os.path.exists(exercise.folder / file.path)
            is_work = is_new or exercise.is_edited(file.path, file.data)
            if exercise.is_editable(file.path) and is_work and b"\0" not in file.data:
                texts.append(f"# {file.path}\n{file.data.decode(errors='replace')}")
        return "\n\n".join(texts)

    def given_code(self) -> str:
        """Return what every student got, which is therefore no sign of copying."""
        texts = []
        for exercise in (self.exercise, *self.exercise.earlier_editions.values()):
            texts += [cell.source for cell in exercise.notebook.cells]
            paths = [p for p in exercise.given_files if p.stat().st_size <= _MAX_GIVEN_BYTES]
            texts += [path.read_text("utf-8", "replace") for path in paths]
        return "\n".join(texts)

    def solution_code(self) -> list[str]:
        """Return the code of each edition's solution."""
        return ["\n\n".join(cells) for cells in self.exercise.solutions]

    def written_answers(self, submission: Submission) -> list[WrittenAnswer]:
        exercise = self.exercise.for_notebook(submission.notebook)
        return written_answers(exercise, submission.notebook, submission.attachments)

    def written_solutions(self) -> dict[str, str]:
        return written_solutions(self.exercise)

    def warm_up(self) -> None:
        """Import in advance what the replays of a class need, in their sandboxes and here."""
        self.factory.warm_up()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            session_engine()

    def run_notebook(self, notebook: Notebook) -> Result:
        """Grade the solution or the untouched exercise, even if it is blank."""
        own = Submission(_OURSELVES, "", "", b"", notebook)
        grader = self.for_edition(self.exercise.for_notebook(notebook))
        result = grader._result(own)
        if overload := grader._run(notebook, result).overload:
            result.reason += f"; {overload}, so try again when it is less busy"
        return result

    def _result(self, submission: Submission) -> Result:
        """Return a result without points, which has the doubts that need no replay."""
        review = list(submission.doubts)
        twins = list(submission.seed_twins)
        review += [
            ReviewReason(ReasonKind.SEED, t, twins=twins) for t in self._seed_doubts(submission)
        ]
        if submission.twins:
            text = f"the same code, character for character, as: {', '.join(submission.twins)}"
            review.append(ReviewReason(ReasonKind.SAME_CODE, text, twins=list(submission.twins)))
        notes = list(submission.notes)
        if edition := self.exercise.edition:
            notes.append(
                f"this is the exercise's earlier edition {edition}, graded by its own checks"
            )
        return Result(
            student=submission.student,
            exercise=self.exercise.name,
            status="partial",
            reason="",
            score=0.0,
            max=self._maximum,
            attempt=submission.attempt,
            seconds=0.0,
            fingerprint=self.fingerprint(submission),
            notes=notes,
            review=review,
            conditions=self.conditions,
            edition=edition,
            judged_by=self.exercise.judged_by,
            version=self.exercise.digest.hex(),
        )

    def _run(
        self,
        notebook: Notebook,
        result: Result,
        files: tuple[Attachment, ...] = (),
        receipt: float | None = None,
    ) -> RunEvidence:
        """Fill in `result` from one run, and return the facts about that run."""
        return _Replay(self, notebook, result, files, receipt).run()

    def _own_failure(
        self,
        lab: BaseLab,
        notebook: Notebook,
        journal: ExecutionJournal,
        result: Result,
        report: Report,
    ) -> str:
        """Return how the lab or the exercise's setup cells may have cost points, or "".

        The self-check runs the solution first. A setup cell that fails there is meant to fail.
        """
        outcomes = {cell_number(notebook, i): outcome for i, outcome in reversed(journal.outcomes)}
        errors = {trouble["cell"]: trouble["error"] for trouble in result.troubles}
        failures = setup_failures(self.exercise, notebook, outcomes, errors)
        folder, is_own = self.exercise.folder, result.student == _OURSELVES
        if is_own and report.passed:
            self.intended_failures[folder] = {failure.source for failure in failures}
        if is_own or report.passed:
            return ""
        with contextlib.suppress(LabkitError):  # an exercise may have no daemon
            if errors and lab.clients(_OBSERVE_TIMEOUT_S)[1].get("/v1/internal-errors"):
                return f"the lab's daemon had an internal error, and cell {min(errors)} failed"
        self.await_self_check()
        return setup_problem(failures, self.intended_failures.get(folder))

    def _judge(self, lab: BaseLab, notebook: Notebook, seed: int) -> Judge:
        """Return the judge that evaluates the exercise's checks on this lab."""
        exercise = self.exercise
        images = image_ids(lab.world(), exercise.images)

        def evaluate(checks: Sequence[Check]) -> Report:
            world = lab.world(seed=seed, variants=self.variants, exercise=exercise.folder)
            world.release = self.provenance.release
            return replace(run_all(exercise.name, checks, world), images=images)

        observer = LabObserver(*lab.clients(_OBSERVE_TIMEOUT_S))
        settler = None
        if exercise.lab:
            slowdown = SlowdownMeter(lab.daemon_pid()).factor
            settler = Settler(observer, self.total_s, self.cancelled, slowdown=slowdown)
            settler.min_stretch = lab.time_factor
            observer.stretch = settler.stretch
        scores = [check.score for check in saved_checks(notebook, exercise.name)]
        return Judge(exercise.checks, evaluate, settler, scores)

    def _save_executed(self, student: str, text: str) -> None:
        """Write an executed notebook in one step, so that a killed grader leaves no part of it."""
        assert self.executed is not None
        path = self.executed / f"{slug(student)}.ipynb"
        if self.products is None:
            replace_file(path, text, mode=0o600)
        else:
            self.products.write(path, text)


@dataclass
class _Replay:
    """One run of a notebook in a new lab. Each of the `_STEPS` adds to `evidence` and `result`."""

    grader: Grader
    notebook: Notebook
    result: Result
    attachments: tuple[Attachment, ...]
    receipt_score: float | None
    evidence: RunEvidence = field(default_factory=RunEvidence)
    _cleanup: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)
    _lab: BaseLab = field(init=False)
    _judge: Judge = field(init=False)
    _journal: ExecutionJournal = field(init=False)
    _executed: str = ""

    def run(self) -> RunEvidence:
        """Take the steps, fill in `result`, and return the facts about this run."""
        start = time.monotonic()
        with self._cleanup:
            try:
                for step in _STEPS:
                    self._stop_if_cancelled()
                    step(self)
            except LabkitError as error:
                self.evidence.problem = self.evidence.problem or error.message
        self._stop_if_cancelled()
        self.result.seconds = round(time.monotonic() - start, 2)
        self.grader.await_self_check()
        if self._executed:
            self.grader._save_executed(self.result.student, self._executed)
        self._decide_mark()
        return self.evidence

    def _stop_if_cancelled(self) -> None:
        if self.grader.cancelled():
            raise Cancelled

    def open_lab(self) -> None:
        grader = self.grader
        files = (
            *map(portable_file, self.attachments),
            *reply_files(self.notebook),
            *variant_files(grader.exercise.folder, grader.variants),
        )
        try:
            self._lab = grader.factory.open(
                grader.exercise, limits=grader.limits, attachments=files, cancelled=grader.cancelled
            )
        except (LabkitError, OSError) as error:
            raise Unavailable(f"the grader could not make a lab: {error}") from error
        self._cleanup.callback(self._close_lab)
        self._lab.wait_ready()

    def _close_lab(self) -> None:
        if self._lab.close():
            self.result.list_for_review(
                ReasonKind.GRADER, "control groups could not be removed", cause="cgroups"
            )

    def prepare_checks(self) -> None:
        seed = self.grader.seed_for(self.notebook)
        self._judge = self.grader._judge(self._lab, self.notebook, seed)
        self._judge.receipt_score = self.receipt_score

    def run_cells(self) -> None:
        grader, notebook = self.grader, self.notebook
        session = ReplaySession(
            self._lab.session,
            self._judge,
            self._pasted_ids(),
            grader.total_s,
            grader.after_cell,
            dict(grader.pauses),
        )
        seed, cell_s = grader.seed_for(notebook), grader.limits.cell_s
        if grader.execute is not None:
            self._journal = grader.execute(session, notebook, seed)
        elif grader.executed is None:
            self._journal = execute_cells(session, notebook, seed, cell_s)
        else:
            self._journal, self._executed = record_execution(session, notebook, seed, cell_s)

    def _pasted_ids(self) -> IdTranslator:
        given = [cell.source for cell in self.grader.exercise.notebook.code]
        if (records := saved_ids(self.notebook)) is None:
            return upgrade_pasted_ids(self.notebook, given)
        return RecordedIds(records, lambda: take_inventory(*self._lab.clients()), given)

    def record_outcomes(self) -> None:
        evidence, journal, notebook = self.evidence, self._journal, self.notebook
        record_cells(journal, notebook, self.result)
        evidence.ending = journal.ending
        evidence.ended_cell = cell_number(notebook, journal.ended_at)
        evidence.unrun = journal.unrun
        evidence.interrupted = tuple(cell_number(notebook, index) for index in journal.interrupted)

    def inspect_sandbox(self) -> None:
        directory = f"{STUDENT_HOME}/{self.grader.exercise.name}"
        trips = self._lab.session.trips
        self.evidence.suspicions = Suspicions.judge(trips, self.grader.private, directory)
        self.evidence.state = self._lab.state()

    def run_checks(self) -> None:
        self.evidence.report = self._judge.finish()
        self.evidence.is_confirmed = self._judge.is_confirmed

    def find_own_faults(self) -> None:
        evidence, judge, journal = self.evidence, self._judge, self._journal
        evidence.was_active = judge.settler is not None and judge.settler.was_active
        has_timeout = journal.ending == "timeout" or bool(journal.interrupted)
        has_failed_cell = bool(self.result.troubles)
        evidence.overload = judge.overload(has_timeout=has_timeout, has_failed_cell=has_failed_cell)
        evidence.was_slowed = evidence.was_active and judge.was_slowed(
            has_failed_cell=has_failed_cell
        )
        assert evidence.report is not None
        evidence.problem = self.grader._own_failure(
            self._lab, self.notebook, journal, self.result, evidence.report
        )

    def quote_work(self) -> None:
        self.result.quotes = quoted_cells(self.notebook, self.grader.exercise)
        self.result.notes += redefinitions(self.notebook)

    def _decide_mark(self) -> None:
        evidence, result = self.evidence, self.result
        result.status, result.reason = decide(
            evidence, replace(self.grader.limits, total_s=self.grader.total_s)
        )
        result.reason = without_own_paths(result.reason)
        if evidence.report is not None:
            result.report = report_json(evidence.report)
            result.score = evidence.report.score
        result.__post_init__()
        if evidence.report is not None:
            list_added_goals(result, evidence.report, self.grader.provenance)
            result.list_for_review(ReasonKind.VARIANT, *check_doubts(evidence.report))
        if result.status != "ok":
            result.list_for_review(ReasonKind.GRADER, *missing_images(result.troubles))
        result.list_for_review(ReasonKind.CONDUCT, *evidence.suspicions.remarks)
        result.notes += evidence.suspicions.remarks


_STEPS = (
    _Replay.open_lab,  # a sandbox with a kernel, an empty lab and the student's files
    _Replay.prepare_checks,  # they stay outside the sandbox
    _Replay.run_cells,  # the lab settles before each cell, and is judged at each %check
    _Replay.record_outcomes,  # the cells that failed, took too long or ended the notebook
    _Replay.inspect_sandbox,  # what the notebook tried to reach, and the limits that it hit
    _Replay.run_checks,  # the report that counts
    _Replay.find_own_faults,  # a busy machine or a failed setup must not cost the student points
    _Replay.quote_work,  # for the feedback
)
"""The steps of a replay. Then the lab is removed, and `decide` names the outcome."""


def _status_reason(result: Result) -> ReviewReason:
    return ReviewReason(ReasonKind.NO_MARK, f"{result.status}: {result.reason}")


@contextlib.contextmanager
def open_grader(exercise: Exercise, user: Selection, kernel: str = "") -> Iterator[Grader]:
    """Provide a grader with the exercise's own limits. Raises LabkitError if none can run here."""
    require_package("papermill")
    with open_factory(user, kernel) as factory:
        yield Grader(exercise, factory, exercise.limits)


def default_seed(notebook: Notebook) -> int:
    """Return the `seed` that the exercise's parameters cell sets, or 0."""
    return notebook_seed(notebook) or 0
