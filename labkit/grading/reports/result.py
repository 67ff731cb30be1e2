"""The stored result of a graded submission.

Only the instructor can read these files, because classmates may have accounts on the same machine.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.grading.reports.result_json import (
    AnsweredLevel,
    FailedCell,
    GradedCheck,
    GradedIncident,
    GradedReport,
    ReviewEvidence,
)
from labkit.grading.reports.status import NEVER_ZERO
from labkit.grading.reports.upgrade import upgraded_result
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.records.course.judged_by import JudgedBy

MARKED = "marked"
"""The status of a grade whose points were set by hand."""


@dataclass(frozen=True)
class MarkChange:
    """A new mark for the same files. `cause` is a clause, such as "the exercise was corrected"."""

    old: float
    new: float
    cause: str


@dataclass
class Result:
    """A submission's result. `score` is None if no mark could be given.

    `report` holds all checks, with hidden ones marked. The student reads `notes`, and only the
    instructor reads the reasons for `review`. `quotes` holds the student's cells by grade_id, and
    `troubles` the cells that failed. A *final grade* is a copy that `gradebook.merging` has
    completed with the marks set by hand, the written answers and the late policy.
    """

    student: str
    exercise: str
    status: str
    reason: str
    score: float | None
    max: float
    attempt: str
    seconds: float
    fingerprint: str
    notes: list[str] = field(default_factory=list)
    review: list[ReviewReason] = field(default_factory=list)
    report: GradedReport | None = None
    quotes: dict[str, str] = field(default_factory=dict)
    troubles: list[FailedCell] = field(default_factory=list)
    conditions: str = ""
    """The `conditions_digest` of the run that graded it; earlier releases stored none."""
    origin: Origin = field(default_factory=Origin)
    code: str = ""
    """The code that the student wrote, up to a limit."""
    work: str = ""
    """A digest of the submitted files alone."""
    comment: str = ""
    """The instructor's comment, in a final grade."""
    submitted_as: str = ""
    """The group whose result this is, in a member's final grade."""
    listed_as: str = ""
    """The student's label on the roster, in a final grade."""
    earned: float | None = None
    """The mark before the policy's `adjustments`, in a final grade that has any."""
    adjustments: dict[str, float] = field(default_factory=dict)
    saved_score: float | None = None
    """A higher mark that the review offers: what the student saw, or got before a change."""
    evidence: ReviewEvidence = field(default_factory=lambda: ReviewEvidence())
    written: list[WrittenAnswer] = field(default_factory=list)
    """The written answers. Only in a final grade do `score` and `max` include them."""
    edition: str = ""
    """The earlier edition of the exercise whose checks graded it, or "" for the current one."""
    hint_texts: list[str] = field(default_factory=list)
    """The exercise's `hint_texts`, as `report` quotes them."""
    hints_read: dict[str, int] | None = None
    """The number of hints that the student has read, by check, if the hand-in reports it."""
    incident_answer: str = ""
    """The model answer to the written question on the student's incidents."""
    incidents: list[GradedIncident] | None = None
    """The student's incidents, or None in a result that 0.8.0 stored."""
    quoted_share: float = 0.0
    """How much of the written answer on the incidents is text that labkit shows to students."""
    is_zeroed: bool = False
    """Whether the instructor gave 0 for the checks and the written answers, in a final grade."""
    judged_by: JudgedBy = field(default_factory=JudgedBy)
    version: str = ""
    """The `digest` of the exercise that graded it. Unlike `judged_by`, it covers hidden checks."""
    changes: list[MarkChange] = field(default_factory=list)
    """How earlier runs have marked the same files, oldest first."""
    last_score: float | None = None
    """The mark of an earlier run for the same files, if this one has none."""
    last_cause: str = ""
    """What has changed since the run that gave `last_score`."""
    was_reproduced: bool = False
    """Whether a run before a correction gave the mark that the student saw.

    A difference from that mark is then due to the correction, and casts no doubt on the student.
    """
    levels: list[AnsweredLevel] = field(default_factory=list)

    def __post_init__(self) -> None:
        if self.status in NEVER_ZERO:
            self.score = None

    def list_for_review(self, kind: ReasonKind, *texts: str) -> None:
        self.review += [ReviewReason(kind, text) for text in texts]

    @property
    def checks(self) -> list[GradedCheck]:
        """The results of all checks, or none if the notebook was not run."""
        return self.report.get("checks", []) if self.report else []

    @property
    def visible_checks(self) -> list[GradedCheck]:
        """The results of the checks that the student may see."""
        return [check for check in self.checks if not check.get("hidden")]

    @property
    def is_undecided(self) -> bool:
        """Whether the instructor has yet to decide if the checks' points stand."""
        is_doubtful = self.saved_score is not None or self.status == "timeout"
        is_doubtful |= has_reason(self.review, ReasonKind.WITHDRAWN)
        return is_doubtful and bool(self.review) and self.status != MARKED

    @property
    def variants(self) -> list[str]:
        """The variant of each incident."""
        return [incident["variant"] for incident in self.incidents or ()]

    @property
    def images(self) -> dict[str, str]:
        """The IDs of the exercise's images in the grader's lab, by name."""
        return self.report.get("images", {}) if self.report else {}

    def with_hints(self, texts: list[str]) -> Result:
        """Return this result with the exercise's current wording of each hint."""
        pairs = zip(self.hint_texts, texts, strict=False)
        corrections = {old: new for old, new in pairs if old != new}
        result = replace(self, report=deepcopy(self.report), hint_texts=texts)
        if corrections:
            for check in result.checks:
                check["hints"] = [corrections.get(hint, hint) for hint in check["hints"]]
        return result

    def with_edition(self, check: str) -> str:
        """Return a check's name or title for a table, where editions must not be added up."""
        return f"{check} (edition {self.edition})" if self.edition else check

    @property
    def written_score(self) -> float:
        return sum(answer.score or 0 for answer in self.written)

    @property
    def unmarked(self) -> int:
        """The number of written answers that `score` still lacks."""
        return 0 if self.score is None else sum(answer.score is None for answer in self.written)

    @property
    def checks_max(self) -> float:
        """A final grade's maximum without the written answers."""
        return round(self.max - sum(answer.points for answer in self.written), 6)

    @property
    def checks_score(self) -> float | None:
        """A final grade's score without the written answers and the policy."""
        earned = self.score if self.earned is None else self.earned
        return None if earned is None else round(earned - self.written_score, 6)


def conditions_digest(
    exercise: Exercise,
    limits: Limits,
    seed: int | str | None,
    images: Mapping[str, str] | None = None,
) -> str:
    """Return a digest of what a class shares: exercise, limits, `--seed` and the images' IDs."""
    shared = (limits, seed, *sorted((images or {}).items()))
    return hashlib.sha256(exercise.digest + repr(shared).encode()).hexdigest()


def submission_digest(submission: Submission, conditions: str) -> str:
    """Return a digest of everything that a submission's result depends on."""
    files = submission.attachments
    findings = (submission.student, submission.unreadable, submission.doubts, submission.twins)
    conditions += "".join(submission.discarded)
    digest = hashlib.sha256(repr((conditions, findings, files)).encode())
    for data in (submission.data, *(file.data for file in files)):
        digest.update(hashlib.sha256(data).digest())
    return digest.hexdigest()


def slug(student: str) -> str:
    """Return a readable, unique file name for a student."""
    plain = re.sub(r"[^A-Za-z0-9._-]+", "_", student).strip("._")[:60]
    if plain == student and plain:
        return plain
    mark = hashlib.sha256(student.encode("utf-8", "surrogatepass")).hexdigest()[:8]
    return f"{plain or 'student'}-{mark}"


class ResultStore:
    """The finished results under OUT/grader, one file each, from which a run can resume."""

    def __init__(self, out: Path) -> None:
        self._folder = private_folder(out / "grader")

    def other_exercise(self, exercise: str) -> str:
        """Return the name of another exercise whose results are stored here, or ""."""
        for path in sorted(self._folder.glob("*.json")):
            try:
                stored_exercise = json.loads(path.read_text("utf-8")).get("exercise")
            except (OSError, ValueError, AttributeError):
                continue
            if isinstance(stored_exercise, str) and stored_exercise != exercise:
                return stored_exercise
        return ""

    def load(self, student: str, fingerprint: str) -> Result | None:
        """Return the result of an earlier run if it has this fingerprint, otherwise None."""
        result = _read_result(self._folder / f"{slug(student)}.json")
        if result and (result.student, result.fingerprint) == (student, fingerprint):
            return result
        return None

    def load_all(self) -> list[Result]:
        """Return every stored result that can be read."""
        return [result for path in self._folder.glob("*.json") if (result := _read_result(path))]

    def save(self, result: Result) -> None:
        fields = {**asdict(result), "review_kinds": [reason.kind for reason in result.review]}
        write_atomically(
            self._folder / f"{slug(result.student)}.json", json.dumps(fields, indent=1)
        )


def _read_result(path: Path) -> Result | None:
    try:
        fields = upgraded_result(json.loads(path.read_text("utf-8")))
        fields["written"] = [WrittenAnswer(**entry) for entry in fields.get("written", ())]
        kinds = map(ReasonKind, fields.pop("review_kinds"))
        fields["review"] = list(map(ReviewReason, kinds, fields.get("review", ())))
        fields["judged_by"] = JudgedBy.parse(fields.get("judged_by"))
        fields["changes"] = [MarkChange(**entry) for entry in fields.get("changes", ())]
        result = Result(**{**fields, "origin": Origin(**fields.get("origin", {}))})
        for number in (result.score or 0, result.max, result.seconds):
            float(number)
    except (OSError, ValueError, TypeError):
        return None
    return result if isinstance(result.status, str) and isinstance(result.student, str) else None


def private_folder(path: Path) -> Path:
    """Create a directory if necessary and restrict it to its owner."""
    path.mkdir(parents=True, exist_ok=True, mode=0o700)
    path.chmod(0o700)
    return path


def private_file(path: Path) -> None:
    """Create an empty owner-only file, for a library that would create a world-readable one."""
    path.unlink(missing_ok=True)
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))


def private_opener(path: str, flags: int) -> int:
    """Open a file for `open(opener=…)`, owner-only if it is new."""
    return os.open(path, flags, 0o600)


def write_atomically(path: Path, content: str | bytes) -> None:
    """Write a whole file or nothing: an interrupted run must not leave half a report."""
    replace_file(path, content)
