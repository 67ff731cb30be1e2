"""Personal seeds: those of a roster, the files that deliver them, and doubts about a hand-in's."""

from __future__ import annotations

import hashlib
import io
import re
import zipfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.grading.reports.result import slug
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.instructor.gradebook.lms.matching import RosterIndex
from labkit.instructor.gradebook.lms.roster import Person, Roster
from labkit.instructor.gradebook.tables import csv_text
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_config import Course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.notebook_file import read_notebook
from labkit.records.course.seed_cell import DRAWN_SEEDS

_SEEDS = 10**6
_WORKED_SEED = re.compile(r"(?m)^### \S+ \(seed (\d+)\)$")


def _owner(person: Person) -> str:
    return person.group or person.label


def seeds_of(exercise: Exercise, people: Sequence[Person]) -> dict[str, int]:
    """Return a different seed for each student or group, the same in every release."""
    seeds: dict[str, int] = {}
    used = {notebook_seed(exercise.notebook)}
    for owner in sorted(set(map(_owner, people))):
        digest = hashlib.sha256(f"{exercise.name}/{owner}".encode()).digest()
        seed = int.from_bytes(digest) % _SEEDS
        while seed in used:
            seed += 1
        used.add(seed)
        seeds[owner] = seed
    return seeds


def has_released_seeds(
    submissions: Sequence[Submission], exercise: Exercise, roster: Roster
) -> bool:
    """Return whether any submission has a seed of the roster. If not, none was handed out."""
    released = seeds_of(exercise, roster.people).values()
    return not set(released).isdisjoint(_used_seeds(submissions).values())


def _used_seeds(submissions: Sequence[Submission]) -> dict[str, int]:
    """Return the seed of each student whose notebook sets one."""
    seeds = {}
    for submission in submissions:
        if submission.notebook and (seed := notebook_seed(submission.notebook)) is not None:
            seeds[submission.student] = seed
    return seeds


def with_seed_doubts(
    submissions: Sequence[Submission], exercise: Exercise, roster: Roster
) -> list[Submission]:
    """Add a doubt to each submission whose seed is not the one that was released to its student."""
    seeds, index = seeds_of(exercise, roster.people), RosterIndex(roster)
    holders = {seed: owner for owner, seed in seeds.items()}
    used = _used_seeds(submissions)
    checked = []
    for submission in submissions:
        seed = used.get(submission.student)
        own = {seeds[_owner(p)] for p in index.match(submission.student, submission.origin).owners}
        doubts = submission.doubts
        if own and seed not in (None, notebook_seed(exercise.notebook), *own):
            holder = holders.get(seed or 0, "nobody on the roster")
            text = f"the seed {seed} was released to {holder}; this student's is {min(own)}"
            doubts += (ReviewReason(ReasonKind.SEED, text, seed=seed),)
        checked.append(replace(submission, doubts=doubts))
    return checked


def with_undrawn_seed_doubts(
    submissions: Sequence[Submission], exercise: Exercise, course: Course | None
) -> list[Submission]:
    """Where copies of the course draw the seeds, add a doubt to each that was not drawn."""
    default = notebook_seed(exercise.notebook)
    if default is None:
        return list(submissions)
    used, public = _used_seeds(submissions), _public_seeds(exercise)
    is_personal = course is not None and course.personal_seeds
    # labkit's own exercises are also used in older copies and in releases, which draw no seed.
    is_builtin = course is not None and course.root == builtin_course()
    were_drawn = any(seed in DRAWN_SEEDS for seed in used.values())
    accepted = default if is_builtin and not were_drawn else None
    checked = []
    for submission in submissions:
        seed, doubts, cause = used.get(submission.student, default), submission.doubts, ""
        drawn = submission.receipt.drawn_seed if submission.receipt else None
        if drawn not in (None, seed):
            cause = f"their copy of the course drew {drawn}"
        elif is_personal and seed not in DRAWN_SEEDS and seed != accepted:
            cause = "a copy of the course draws one of ten digits"
        if cause and submission.notebook is not None and not submission.is_blank(exercise):
            details = f"{public[seed]}; {cause}" if seed in public else cause
            text = f"the seed {seed} is not the student's own; {details}"
            doubts += (ReviewReason(ReasonKind.SEED, text, seed=seed),)
        checked.append(replace(submission, doubts=doubts))
    return checked


def with_public_seed_doubts(
    submissions: Sequence[Submission], exercise: Exercise, *, but_default: bool
) -> list[Submission]:
    """Where seeds were handed out, add a doubt to each that everybody knows."""
    used, public = _used_seeds(submissions), _public_seeds(exercise)
    if but_default:  # the grader lists it
        public.pop(notebook_seed(exercise.notebook) or 0, None)
    checked = []
    for submission in submissions:
        seed, doubts = used.get(submission.student), submission.doubts
        if seed is not None and seed in public:
            text = f"the seed {seed} is not the student's own; {public[seed]}"
            doubts += (ReviewReason(ReasonKind.SEED, text, seed=seed),)
        checked.append(replace(submission, doubts=doubts))
    return checked


def _public_seeds(exercise: Exercise) -> dict[int, str]:
    """Return the seeds that everybody knows, each with the reason."""
    seeds = {}
    with suppress(InvalidParameter):  # the self-check reports a missing solution
        for cell in read_notebook(exercise.solution_path).cells:
            for seed in _WORKED_SEED.findall(cell.source):
                seeds[int(seed)] = "the public solution works through it"
    if (default := notebook_seed(exercise.notebook)) is not None:
        seeds[default] = "it is the exercise's default"
    return seeds


def write_deliveries(
    copies: Path, name: str, people: Sequence[Person], seeds: Mapping[str, int]
) -> None:
    """Write seeds.csv beside the students' copies, and the file for the roster's platform."""
    rows = [(owner, slug(owner), str(seed)) for owner, seed in seeds.items()]
    text = csv_text(("student", "directory", "seed"), rows)
    (copies / "seeds.csv").write_text(text, encoding="utf-8")
    if people[0].origin.platform == "canvas":
        header = ("Student", "ID", "SIS User ID", "SIS Login ID", "Section", f"{name} seed")
        students = [(p.origin.name, p.origin.id, "", "", "", str(seeds[_owner(p)])) for p in people]
        (copies / "canvas-seeds.csv").write_text(csv_text(header, students), encoding="utf-8")
    elif all(person.origin.feedback_prefix for person in people):
        with zipfile.ZipFile(copies / "moodle-handouts.zip", "w") as archive:
            for person in people:
                handout = _zipped(copies / slug(_owner(person)))
                archive.writestr(f"{person.origin.feedback_prefix}{name}.zip", handout)


def _zipped(folder: Path) -> bytes:
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as archive:
        for path in sorted(folder.rglob("*")):
            archive.write(path, path.relative_to(folder))
    return data.getvalue()
