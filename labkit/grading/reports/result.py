"""The result of replaying a submission, and the digests that say what it depends on."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace
from pathlib import Path

from labkit.grading.reports.result_json import (
    AnsweredLevel,
    FailedCell,
    GradedCheck,
    GradedIncident,
    GradedReport,
    ReviewEvidence,
)
from labkit.grading.reports.status import NEVER_ZERO
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.written import WrittenAnswer
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.records.course.judged_by import JudgedBy


@dataclass(kw_only=True)
class Result:
    """A submission's result. `score` is None if no mark could be given.

    `report` holds all checks, with hidden ones marked. The student reads `notes`, and only the
    instructor reads the reasons for `review`. `quotes` holds the student's cells by grade_id, and
    `troubles` the cells that failed. The gradebook records a result unchanged, and derives
    a student's `Grade` from it.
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
    """The `conditions_digest` of the run that graded it."""
    code: str = ""
    """The code that the student wrote, up to a limit."""
    evidence: ReviewEvidence = field(default_factory=lambda: ReviewEvidence())
    written: list[WrittenAnswer] = field(default_factory=list)
    """The written answers. Only in a `Grade` do `score` and `max` include them."""
    edition: str = ""
    """The earlier edition of the exercise whose checks graded it, or "" for the current one."""
    hint_texts: list[str] = field(default_factory=list)
    """The exercise's `hint_texts`, as `report` quotes them."""
    hints_read: dict[str, int] | None = None
    """The number of hints that the student has read, by check, if the hand-in reports it."""
    incident_answer: str = ""
    """The model answer to the written question on the student's incidents."""
    incidents: list[GradedIncident] = field(default_factory=list)
    quoted_share: float = 0.0
    """How much of the written answer on the incidents is text that labkit shows to students."""
    judged_by: JudgedBy = field(default_factory=JudgedBy)
    version: str = ""
    """The `digest` of the exercise that graded it. Unlike `judged_by`, it covers hidden checks."""
    correction: str = ""
    """The one of the `notes` that says how a correction of the checks has changed their points."""
    levels: list[AnsweredLevel] = field(default_factory=list)

    def __post_init__(self) -> None:
        if self.status in NEVER_ZERO:
            self.score = None

    def list_for_review(self, kind: ReasonKind, *texts: str, **facts: object) -> None:
        self.review += [ReviewReason(kind, text, **facts) for text in texts]

    @property
    def checks(self) -> list[GradedCheck]:
        """The results of all checks, or none if the notebook was not run."""
        return self.report.get("checks", []) if self.report else []

    @property
    def visible_checks(self) -> list[GradedCheck]:
        """The results of the checks that the student may see."""
        return [check for check in self.checks if not check.get("hidden")]

    @property
    def saved_score(self) -> float | None:
        """The highest mark that a reason for review offers instead, or None."""
        offers: list[float] = [r.facts["offer"] for r in self.review if "offer" in r.facts]
        return max(offers, default=None)

    @property
    def variants(self) -> list[str]:
        """The variant of each incident."""
        return [incident["variant"] for incident in self.incidents]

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


def private_folder(path: Path) -> Path:
    """Create a directory if necessary and restrict it to its owner."""
    path.mkdir(parents=True, exist_ok=True, mode=0o700)
    path.chmod(0o700)
    return path


def private_opener(path: str, flags: int) -> int:
    """Open a file for `open(opener=…)`, owner-only if it is new."""
    return os.open(path, flags, 0o600)
