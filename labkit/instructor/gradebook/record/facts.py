"""The facts that a gradebook records, and their JSON."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from enum import StrEnum, auto
from typing import Any

from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.lms.moodle_status import parse_time
from labkit.instructor.gradebook.policy import LateRule
from labkit.records.course.judged_by import JudgedBy


@dataclass(frozen=True, kw_only=True)
class Fact:
    """Something that has happened. It gets its `number` and its time `at` when it is recorded."""

    number: int = field(default=0, compare=False)
    at: str = field(default="", compare=False)


@dataclass(frozen=True, kw_only=True)
class Checks(Fact):
    """The exercise and the options with which the class is graded from now on."""

    exercise: str = ""
    title: str = ""
    conditions: str = ""
    """The `conditions_digest`. A replay with another one is outdated."""
    editions: dict[str, str] = field(default_factory=dict)
    """The digest of each earlier edition of the exercise."""
    solutions: dict[str, str] = field(default_factory=dict)
    """The solution's written answers, by the ID of the question."""
    given_code: str = ""
    solution_code: list[str] = field(default_factory=list)
    executables: list[str] | None = None
    """The given files that are executable, as EDITION/PATH, or None if that was not recorded.

    They are no part of `conditions`, so a mark that was given without this record stays current.
    """


@dataclass(frozen=True, kw_only=True)
class Deadline(Fact):
    """The last second that is on time, as the course's clocks show it, or "" for no deadline."""

    due: str = ""
    utc_offset: str = ""
    """The offset of those clocks then, such as "-0600". Without it, times count as written."""
    timezone: str = ""
    is_from_course: bool = False
    """Whether it came from course.toml, so that it follows a change there."""


@dataclass(frozen=True, kw_only=True)
class Upload(Fact):
    """What a student or group handed in, as one download had it."""

    student: str
    work: str
    """The digest of the files. The same work may be uploaded, and downloaded, many times."""
    origin: Origin = field(default_factory=Origin)
    modified: float = 0.0
    attempt: str = ""
    problem: str = ""
    """Why there is nothing to replay, such as a wrong file or a blank notebook."""
    is_missing: bool = False
    """Whether it has no notebook at all."""
    is_empty: bool = False
    """Whether it has no file at all."""
    content: str = ""
    """Its name among the stored `contents`, or "" if its files were not kept."""
    progress: str = ""
    """The name of the progress file that came with it."""
    rival_of: str = ""
    """The work that was preferred to this one in the same upload. This counts only if chosen."""


@dataclass(frozen=True, kw_only=True)
class Replay(Fact):
    """The result of a student's `work`. It names the checks that judged it."""

    work: str
    result: Result
    cause: str = ""
    """What had changed since the same work last got a mark, such as the exercise."""
    notebook: str = ""
    """The name of the executed notebook, which a later replay may replace."""
    is_rewording: bool = False
    """Whether nothing was run, and only hints or other texts differ from the replay before."""

    @property
    def student(self) -> str:
        return self.result.student


class Action(StrEnum):
    """What a decision does to a mark."""

    POINTS = auto()
    """Set the points by hand."""
    OFFER = auto()
    """Give the mark that a reason offered, as one of many students."""
    REPLAYED = auto()
    """Let the checks' points count."""
    KEEP = auto()
    """Confirm the mark as it is."""
    COMMENT = auto()
    """Decide nothing."""


@dataclass(frozen=True, kw_only=True)
class Basis:
    """The facts that a decision was about."""

    work: str = ""
    """The work that counted."""
    newest: str = ""
    """The work that was handed in last."""
    replayed: float | None = None
    maximum: float = 0.0
    reasons: list[str] = field(default_factory=list)
    """The `key` of each reason for review."""


@dataclass(frozen=True, kw_only=True)
class Decision(Fact):
    """The instructor's decision on a student or group. A `comment` of None keeps the last one."""

    student: str
    action: Action
    points: float | None = None
    comment: str | None = None
    basis: Basis = field(default_factory=Basis)


@dataclass(frozen=True, kw_only=True)
class WrittenMark(Fact):
    """The mark of a student's written answer. It counts for the answer with this `digest`."""

    student: str
    question: str
    digest: str
    points: float
    comment: str = ""


@dataclass(frozen=True)
class Reversal(Fact):
    """The `REVERSIBLE` fact with the number `of` is taken back. `student` is "" for the class."""

    student: str
    of: int


@dataclass(frozen=True, kw_only=True)
class Status(Fact):
    """What Moodle's worksheet says about a student, who is named by their label in it."""

    student: str
    late: str = ""
    is_draft: bool = False
    time: str = ""
    """The time of the submission, in the worksheet's words."""
    work: str = ""
    """The work that came with the worksheet, or else was the student's newest."""
    uploader: str = ""
    """The name of the student's uploads, if that is another one, such as their group's."""
    when: str = ""
    """That time as "2026-11-03 14:00", or "" if its words cannot be read."""
    has_work: bool | None = None
    """Whether Moodle has a submission, or None if the worksheet does not tell."""
    is_outdated: bool = False
    """Whether a newer worksheet was known. Then this only tells the time of earlier work."""


@dataclass(frozen=True)
class ClassList(Fact):
    """The roster from now on, as the text of its CSV file."""

    text: str
    modified: float = 0.0
    """The time of the file, or 0 if that is unknown."""


@dataclass(frozen=True)
class GradeSheet(Fact):
    """The platform's newest sheet, which the marks are entered in."""

    name: str
    text: str
    encoding: str
    modified: float = 0.0


@dataclass(frozen=True)
class Rules(Fact):
    """The policy from now on, as the text of its TOML file."""

    text: str


@dataclass(frozen=True)
class LatePolicy(Fact):
    """What lateness costs from now on, whatever an earlier policy file says."""

    rule: LateRule | None


@dataclass(frozen=True)
class Allowance(Fact):
    """One of the policy's `TERMS` for a student or group, whatever an earlier file says."""

    student: str
    term: str
    value: float


@dataclass(frozen=True)
class UploadChoice(Fact):
    """The instructor lets this `work` count, until the student hands in other files."""

    student: str
    work: str


@dataclass(frozen=True)
class Exported(Fact):
    """The `marks` that an export had. None stands for a 0 for handing in nothing."""

    kind: str
    marks: dict[str, float | None]
    unreachable: list[str]
    """The students who had a final mark, and whom this export could not give it."""
    file: str = ""
    """Its name in the directory of the grades, if it was written there."""
    comments: dict[str, str] = field(default_factory=dict)
    """The `comments_digest` of each student, if the export has comments."""


@dataclass(frozen=True)
class UngradedFile(Fact):
    """A file of a download that is part of no upload. `student` is "" if it is nobody's."""

    student: str
    path: str
    reason: str


REVERSIBLE = (Decision, WrittenMark, UploadChoice, Allowance, LatePolicy, Rules, Deadline)
"""The facts that are the instructor's to take back."""
_KINDS: dict[str, type[Fact]] = {
    "checks": Checks,
    "deadline": Deadline,
    "upload": Upload,
    "replay": Replay,
    "decision": Decision,
    "written-mark": WrittenMark,
    "reversal": Reversal,
    "status": Status,
    "roster": ClassList,
    "grade-sheet": GradeSheet,
    "policy": Rules,
    "late-policy": LatePolicy,
    "allowance": Allowance,
    "upload-choice": UploadChoice,
    "export": Exported,
    "ungraded-file": UngradedFile,
}
_NAMES = {kind: name for name, kind in _KINDS.items()}


def fact_to_json(fact: Fact) -> dict[str, Any]:
    fields = {"fact": _NAMES[type(fact)], **asdict(fact)}
    if isinstance(fact, Replay):
        fields["result"]["review"] = [reason.to_json() for reason in fact.result.review]
    return fields


def fact_from_json(stored: dict[str, Any]) -> Fact:
    """Return the fact that `fact_to_json` wrote. Raises LookupError, TypeError or ValueError."""
    fields = dict(stored)
    kind = _KINDS[fields.pop("fact")]
    if kind is Upload:
        fields["origin"] = Origin(**fields["origin"])
    elif kind is Replay:
        fields["result"] = result_from_json(fields["result"])
    elif kind is Decision:
        fields |= {"action": Action(fields["action"]), "basis": Basis(**fields["basis"])}
    elif kind is Status and "when" not in fields:  # from version 1
        fields["when"] = parse_time(fields["time"])
    elif kind is LatePolicy and fields["rule"] is not None:
        fields["rule"] = LateRule(**fields["rule"])
    return kind(**fields)


def result_from_json(fields: dict[str, Any]) -> Result:
    nested: dict[str, Any] = {
        "review": [ReviewReason.from_json(reason) for reason in fields["review"]],
        "written": [WrittenAnswer(**answer) for answer in fields["written"]],
        "judged_by": JudgedBy(**fields["judged_by"]),
    }
    return Result(**fields | nested)
