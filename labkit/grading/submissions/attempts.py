"""Selection of the file to grade among a student's files.

Content decides first and age only breaks ties: work on this exercise ranks above an untouched copy,
and the solution, the chapter and other exercises never count. A doubtful choice is graded if
possible and flagged for review with the reason.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.given_cells import restore_given_cells
from labkit.grading.submissions.origin import Origin, Parts
from labkit.grading.submissions.receipt import Receipt
from labkit.grading.submissions.transcript import is_transcript_of
from labkit.grading.submissions.upgrade import Provenance, upgrade_hand_in
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.similarity import is_distinctive
from labkit.records.course.notebook_file import Attachment, Notebook, parse_notebook
from labkit.records.labs.incident_records import VariantRecord

DUPLICATES = r"[ _-]?\(\d+\)|[ _-]+(copy|kopie|copie)[ _-]?\d*|-checkpoint"
"""The suffixes that browsers and users add to the name of a duplicate file."""
_SOLUTION = re.compile(rf"solution({DUPLICATES})*\.ipynb", re.IGNORECASE)


@dataclass(frozen=True)
class CandidateFile:
    """A file that a student submitted. `when` is its sort key, from old to new."""

    student: str
    label: str
    when: tuple[Any, ...]
    in_exercise_folder: bool
    read: Callable[[], bytes]
    origin: Origin = field(default_factory=Origin)
    source: Parts = ()


@dataclass(frozen=True)
class Submission:
    """The attempt of one student that is graded.

    `data` is the file as submitted. If it cannot be parsed, `notebook` is None and `unreadable`
    gives the reason; otherwise its given cells are restored.
    `attempt` identifies it among the student's attempts: `2 of 2 (name.ipynb)`.
    """

    student: str
    label: str
    attempt: str
    data: bytes = field(repr=False)
    notebook: Notebook | None = field(repr=False)
    unreadable: str = ""
    notes: tuple[str, ...] = ()
    twins: tuple[str, ...] = ()
    """Other students whose code is identical."""
    is_missing: bool = False
    """True if the student has a directory but no notebook in it."""
    doubts: tuple[ReviewReason, ...] = ()
    """Reasons for review that are known before the notebook runs."""
    attachments: tuple[Attachment, ...] = ()
    seed_twins: tuple[str, ...] = ()
    """Other students whose notebooks set the same seed."""
    origin: Origin = field(default_factory=Origin)
    discarded: tuple[str, ...] = ()
    """The given files that the student edited, and that run as they were handed out."""
    receipt: Receipt | None = None
    progress: bytes = field(default=b"", repr=False)
    """The untrusted progress file that came with the notebook. No mark depends on it."""
    variants: dict[str, VariantRecord] = field(default_factory=dict)
    """The untrusted record of the student's variants, by incident."""
    source: Parts = ()
    """The notebook's path in the download."""
    modified: float = 0.0
    """The modification time of its newest file, on disk or in its archive."""
    earlier: tuple[Submission, ...] = field(default=(), repr=False)
    """The older attempts in the same download that the platform tells apart, oldest first."""
    rival_sources: tuple[Parts, ...] = ()
    """The paths of the other notebooks in the download that may be the work instead."""
    rivals: tuple[Submission, ...] = field(default=(), repr=False)
    """The submissions that those notebooks make. The instructor can let one of them count."""
    transcript: Notebook | None = field(default=None, repr=False)
    """What is replayed instead of `notebook`, with its given cells restored."""
    transcript_data: bytes = field(default=b"", repr=False)
    """The transcript's file as submitted, if it came beside the notebook."""

    @property
    def provenance(self) -> Provenance:
        in_receipt = [self.receipt.judged_by] if self.receipt else []
        return upgrade_hand_in(self.notebook, in_receipt, self.variants)

    def with_doubt(self, kind: ReasonKind, text: str) -> Submission:
        return replace(self, doubts=(*self.doubts, ReviewReason(kind, text)))

    def is_blank(self, exercise: Exercise) -> bool:
        """Return whether the student has neither written a cell nor changed an editable file."""
        if self.transcript or (self.notebook is not None and not exercise.is_blank(self.notebook)):
            return False
        edition = exercise.for_notebook(self.notebook)
        return not any(
            edition.is_editable(file.path)
            and (edition.is_edited(file.path, file.data) or self._has_new_mode(file, edition))
            for file in self.attachments
        )

    def _has_new_mode(self, file: Attachment, exercise: Exercise) -> bool:
        """Return whether a given file's mode was changed. Only a receipt's modes are reliable."""
        if self.receipt is None or self.receipt.executables is None:
            return False
        is_executable = file.path in self.receipt.executables
        is_given = (exercise.folder / file.path).is_file()
        return is_given and is_executable != (file.path in exercise.executables)


class _Rank(NamedTuple):
    """The likelihood that a file is the student's attempt. Fields are compared in this order."""

    worth: int
    """0 if it is no notebook, 1 for a stray copy of the solution, 2 if it is blank, otherwise 3."""
    shares_text: bool
    is_ours: bool
    is_named: bool
    differs_from_solution: bool


@dataclass(frozen=True)
class _ParsedCandidate:
    """A candidate file after parsing. If `notebook` is None, `problem` gives the reason.

    `is_ours` is None if the cells do not identify an exercise.
    """

    source: CandidateFile
    data: bytes
    notebook: Notebook | None
    problem: str
    is_named: bool
    is_ours: bool | None = None
    is_blank: bool = False
    is_solution: bool = False
    shares_text: bool = False

    @property
    def file(self) -> str:
        return self.source.label.rpartition("/")[2]

    @property
    def folder(self) -> str:
        return self.source.label.rpartition("/")[0]

    @property
    def named_problem(self) -> str:
        if not self.problem or self.problem.startswith("cannot ") or self.file in self.problem:
            return self.problem
        return f"{self.file}: {self.problem}"

    @property
    def belongs(self) -> bool:
        return self.is_ours or (self.is_ours is None and self.is_named)

    @property
    def has_solutions_name(self) -> bool:
        return _SOLUTION.fullmatch(self.file) is not None and not self.is_named

    @property
    def rank(self) -> _Rank:
        """Return the sort key that takes precedence over the file's age.

        A copy of the solution ranks low, unless it has the exercise's file name: then it may be a
        student's perfect answer.
        """
        if self.notebook is None:
            worth = 0
        elif self.is_solution and not self.is_named:
            worth = 1
        else:
            worth = 2 if self.is_blank else 3
        return _Rank(
            worth, self.shares_text, bool(self.is_ours), self.is_named, not self.is_solution
        )


def _parse_candidate(candidate: CandidateFile, exercise: Exercise) -> _ParsedCandidate:
    data, named = b"", _has_exercise_name(candidate, exercise)
    try:
        data = candidate.read()
        notebook = parse_notebook(data)
    except InvalidParameter as error:
        return _ParsedCandidate(candidate, data, None, error.message, named)
    except Exception as error:  # noqa: BLE001 - one student's file must not end the search
        problem = f"it cannot be read ({type(error).__name__}: {error})"
        return _ParsedCandidate(candidate, data, None, problem, named)
    return _ParsedCandidate(
        candidate,
        data,
        notebook,
        "",
        named,
        is_transcript_of(notebook, exercise.name) or exercise.recognises(notebook),
        exercise.is_blank(notebook),
        exercise.is_solution(notebook),
        exercise.shares_text(notebook),
    )


def is_attempt(candidate: CandidateFile, exercise: Exercise) -> bool:
    """Return whether the grader could take a file for the submission, and not for a part of it."""
    return _parse_candidate(candidate, exercise).belongs


def is_recognised(candidate: CandidateFile, exercise: Exercise) -> bool:
    """Return whether a file is a readable notebook, which is surely this exercise or surely not."""
    return _parse_candidate(candidate, exercise).is_ours is not None


def distinct_work(found: Sequence[CandidateFile], exercise: Exercise) -> list[CandidateFile]:
    """Return one file for each different piece of work on the exercise."""
    work = {}
    for candidate in found:
        attempt = _parse_candidate(candidate, exercise)
        if attempt.notebook is not None and attempt.belongs and not attempt.is_blank:
            work[exercise.own_code(attempt.notebook)] = candidate
    return list(work.values())


def _has_exercise_name(candidate: CandidateFile, exercise: Exercise) -> bool:
    name = candidate.label.rpartition("/")[2]
    subject = exercise.name.partition("-")[2] or exercise.name
    is_named = re.search(rf"{re.escape(exercise.name)}(?!\d)", name) is not None
    return is_named or (candidate.in_exercise_folder and subject in name)


def choose_submission(
    student: str, found: Sequence[CandidateFile], exercise: Exercise
) -> Submission:
    """Return the attempt to grade. If no file belongs to the exercise, it carries the reason."""
    parsed = [
        _parse_candidate(attempt, exercise)
        for attempt in sorted(found, key=lambda attempt: attempt.when)
    ]
    solutions = [attempt for attempt in parsed if attempt.is_ours and attempt.has_solutions_name]
    attempts = [attempt for attempt in parsed if attempt.belongs and attempt not in solutions]
    if not attempts:
        return _rejected_submission(student, parsed, solutions, exercise)
    selected = max(attempts, key=lambda attempt: (attempt.rank, attempt.source.when))
    notebook, edits = selected.notebook, list[str]()
    if notebook is not None and selected.is_ours:
        notebook, edits = restore_given_cells(notebook, exercise.editions(notebook))
    doubts = [*_doubts(selected, attempts, solutions, exercise), *edits]
    reasons = [ReviewReason(ReasonKind.FILES, text) for text in doubts]
    if (
        selected.is_solution
        and selected.notebook
        and is_distinctive(exercise.own_code(selected.notebook))
    ):
        text = f"{selected.file} has the code of the exercise's own solution"
        reasons.insert(0, ReviewReason(ReasonKind.SOLUTION, text))
    return Submission(
        student,
        selected.source.label,
        f"{attempts.index(selected) + 1} of {len(attempts)} ({selected.file})",
        selected.data,
        notebook,
        selected.named_problem,
        (*_notes(selected, attempts), *edits),
        doubts=tuple(reasons),
        origin=selected.source.origin,
        source=selected.source.source,
        rival_sources=tuple(rival.source.source for rival in _rivals(selected, attempts, exercise)),
    )


def _rejected_submission(
    student: str,
    parsed: Sequence[_ParsedCandidate],
    solutions: Sequence[_ParsedCandidate],
    exercise: Exercise,
) -> Submission:
    likely = [
        attempt
        for attempt in parsed
        if attempt.source.in_exercise_folder or attempt.is_named or attempt.notebook is None
    ]
    selected = (solutions or likely or parsed)[-1]
    reason = selected.named_problem or (
        f"{selected.file} does not belong to {exercise.name}: it shares too few of its cells"
    )
    if solutions:
        reason = (
            f"{selected.file} has the name of the exercise's own solution, and nothing else "
            "was submitted"
        )
    elif not likely and len(parsed) > 1:
        names = ", ".join(attempt.file for attempt in parsed)
        reason = f"none of these notebooks belongs to {exercise.name}: {names}"
    return Submission(
        student,
        selected.source.label,
        f"1 of 1 ({selected.file})",
        selected.data,
        None,
        reason,
        origin=selected.source.origin,
    )


def _notes(selected: _ParsedCandidate, attempts: Sequence[_ParsedCandidate]) -> tuple[str, ...]:
    notes = []
    if not selected.is_named:
        notes.append(f"recognised by its content: the file is called {selected.file}")
    notes += [
        f"{other.file} cannot be read ({other.problem}) and was skipped"
        for other in attempts
        if other is not selected and other.notebook is None
    ]
    return tuple(notes)


def _doubts(
    selected: _ParsedCandidate,
    attempts: Sequence[_ParsedCandidate],
    solutions: Sequence[_ParsedCandidate],
    exercise: Exercise,
) -> list[str]:
    """Return reasons to review the selection: the student may have meant another file."""
    if selected.notebook is None:
        return []
    doubts = []
    if selected.is_ours is None:
        doubts.append(f"{selected.file} has the exercise's name, but none of its cells")
    elif not selected.shares_text and not selected.is_named:
        doubts.append(f"{selected.file} has the exercise's cell IDs, but not its name or texts")
    if selected.is_blank:
        doubts += [
            f"{selected.file} is untouched, and {attempt.file} cannot be read"
            for attempt in attempts
            if attempt.notebook is None
        ]
        doubts += [
            f"{selected.file} is untouched, and {attempt.file} holds code that is not "
            "the solution's"
            for attempt in solutions
            if not attempt.is_blank and not attempt.is_solution
        ]
        doubts += [
            f"{selected.file} is untouched, and {attempt.file} has the solution's code"
            for attempt in attempts
            if attempt.is_solution
        ]
    else:
        doubts += [
            f"{selected.file} was graded, because a newer file is unusable: {attempt.named_problem}"
            for attempt in attempts[attempts.index(selected) + 1 :]
            if attempt.notebook is None
        ]
    for rival in _rivals(selected, attempts, exercise):
        if rival.rank[:-1] != selected.rank[:-1]:
            text = f"{rival.file} is newer than {selected.file}"
            text += ", which has more of the exercise's marks"
        else:
            graded, other = _first_difference(selected.source.label, rival.source.label)
            text = (
                f"two notebooks hold different work, which may be different students': {graded} "
                f"counts, and {other} does not"
            )
        doubts.append(text)
    return doubts


def _rivals(
    selected: _ParsedCandidate, attempts: Sequence[_ParsedCandidate], exercise: Exercise
) -> list[_ParsedCandidate]:
    """Return the files with other work that are newer, or are as likely and lie elsewhere."""
    if selected.notebook is None:
        return []
    code, rivals = exercise.own_code(selected.notebook), []
    newer = attempts[attempts.index(selected) + 1 :]
    for attempt in attempts:
        is_elsewhere = attempt.rank[:-1] == selected.rank[:-1] and attempt.folder != selected.folder
        is_stray = attempt.is_blank or (attempt.is_solution and not attempt.is_named)
        is_likely = is_elsewhere or (not is_stray and attempt in newer)
        if is_likely and attempt.notebook and exercise.own_code(attempt.notebook) != code:
            rivals.append(attempt)
    return rivals


def _first_difference(first: str, second: str) -> tuple[str, str]:
    """Return where two paths part, as "monday/" and "friday/" for x/monday/a and x/friday/a."""
    parts = (re.findall(r"[^/]+/?", path) for path in (first, second))
    return next((pair for pair in zip(*parts, strict=False) if pair[0] != pair[1]), (first, second))
