"""The record of the steps that a learner has run and solved in one chapter's lab.

It is stored in that lab, and is removed with it. `labkit.lessons.progress` records what the learner
has ever finished, in any lab.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.lessons.outline.lesson import Lesson, Step


def journal_path(owner: str, paths: LabPaths) -> Path:
    """Return the file of a chapter's journal in a lab."""
    return paths.home / "owners" / f"{owner}.journal"


@dataclass
class ChapterJournal:
    """The position in a chapter, and what a new kernel needs to continue. Steps are named by ID."""

    part: int = 0
    is_building: bool = False
    """Whether the building of a part's starting state has begun and not ended."""
    attempted: set[str] = field(default_factory=set)
    """The steps that have run, successfully or not."""
    done: set[str] = field(default_factory=set)
    """The steps that have succeeded."""
    wrong: set[str] = field(default_factory=set)
    """The gaps whose last answer was refused."""
    last_step: str = ""
    last_gap: str = ""
    answers: dict[str, str] = field(default_factory=dict)
    """The cells that were answered correctly, as the learner wrote them."""
    appended: dict[str, list[str]] = field(default_factory=dict)
    """The file and the text that a step's last run added with `%%writefile -a`."""
    needed: set[str] = field(default_factory=set)
    """The IDs of the objects that `keep` cells created, and that existed at the end of a part."""
    variables: dict[str, Any] = field(default_factory=dict)
    outputs: dict[str, str] = field(default_factory=dict)
    """The variables that hold a magic's output."""
    environment: dict[str, str] = field(default_factory=dict)
    missing_images: list[str] = field(default_factory=list)
    """The chapter's images that could not be fetched."""
    lent_ports: dict[str, int] = field(default_factory=dict)
    """The containers that were stopped because an earlier part needed their port, by ID."""

    experiments: list[dict[str, Any]] = field(default_factory=list)
    """The view actions that no step asked for and that are not undone, each as an `Effect`."""
    unfinished: list[dict[str, Any]] = field(default_factory=list)
    """The effects of the actions that were taken for a step whose cell has not run yet."""
    passed_over: set[str] = field(default_factory=set)
    """The skipped steps that the learner was warned about, and has chosen to go on without."""
    outdated: set[str] = field(default_factory=set)
    """The steps whose result may be gone: they failed, or a cell above them has run again."""
    repeated: str = ""
    """The last step that changes the lab and was run a second time."""
    prepared: set[str] = field(default_factory=set)
    """The gaps in `done` that labkit has filled with the model answer, to reach a later step."""
    can_stop: bool = False
    """`is_between_parts` at the last save, for `records/labs/labs.py`, which knows no chapters."""

    @classmethod
    def read(cls, path: Path) -> ChapterJournal | None:
        """Return a stored journal, or None if it is missing or damaged."""
        try:
            stored = json.loads(path.read_bytes())
            defaults = vars(cls()).items()
            return cls(**{name: type(empty)(stored.get(name, empty)) for name, empty in defaults})
        except (OSError, ValueError, TypeError, AttributeError):
            return None

    def write(self, path: Path) -> None:
        """Store the journal. Raises OSError."""
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, json.dumps(vars(self), default=sorted))

    def is_solved(self, step: Step) -> bool:
        """Return whether the learner, and not labkit, has done a step."""
        return step.id in self.done and step.id not in self.prepared

    def next_step(self, lesson: Lesson) -> Step | None:
        """Return the step below the furthest one that has succeeded or was answered."""
        steps = [step for step in lesson.steps if step.part == self.part]
        passed = self.done | self.wrong
        reached = max((n for n, step in enumerate(steps, 1) if step.id in passed), default=0)
        return steps[reached] if reached < len(steps) else None

    def skipped_before(self, lesson: Lesson, step: Step) -> list[Step]:
        """Return the steps above `step` in its part that have not run."""
        above = lesson.steps[: lesson.steps.index(step)]
        reached = self.attempted | self.done
        return [other for other in above if other.part == step.part and other.id not in reached]

    def unsolved_before(self, lesson: Lesson, step: Step) -> Step | None:
        """Return the nearest open gap above `step` in its part, preferring one that was tried."""
        above = lesson.steps[: lesson.steps.index(step)]
        gaps = [other for other in reversed(above) if other.gap and other.part == step.part]
        unsolved = [gap for gap in gaps if gap.id not in self.done]
        return min(unsolved, key=lambda gap: gap.id not in self.attempted, default=None)

    def gap_in_sight(self, lesson: Lesson, selected: str, visible: Sequence[str]) -> Step | None:
        """Return the selected gap, or else the first of `visible`, preferring an unsolved one."""

        def rank(step: Step) -> tuple[int, ...]:
            position = visible.index(step.id)
            return step.id != selected, step.id in self.done, step.id != self.last_gap, position

        gaps = [step for step in lesson.steps if step.gap and step.id in visible]
        return min(gaps, key=rank, default=None)

    def current_gap(self, lesson: Lesson, *, prefers_task: bool = False) -> Step | None:
        """Return the gap or task that the learner is working on.

        That is the one tried last, while it is unsolved. Once it is solved, it stays current until
        another open gap is the next step, or the learner has run a further cell.
        """
        tried = next((step for step in lesson.steps if step.id == self.last_gap), None)
        if tried and tried.id not in self.done:
            return tried
        steps = [step for step in lesson.steps if step.part == max(self.part, 1)]
        ids = [step.id for step in steps]
        below = steps[ids.index(self.last_step) + 1 :] if self.last_step in ids else steps
        gaps = [step for step in below if step.gap and step.id not in self.done]
        if gaps and gaps[0] is below[0]:
            return gaps[0]
        if tried and tried.id == self.last_step:
            return tried
        tasks = [step for step in steps if step.task and step.id not in self.done]
        return next(iter(tasks + gaps if prefers_task else gaps + tasks), tried)


def is_between_parts(lesson: Lesson, journal: ChapterJournal) -> bool:
    """Return whether the current part is untouched or finished.

    Within a part, the kernel and the lab hold what no journal can restore, such as a container
    that was built by hand.
    """
    steps = [step for step in lesson.steps if step.part == journal.part]
    if not any(step.id in journal.attempted | journal.done for step in steps):
        return True
    tasks = {step.id for step in steps if step.task}
    return tasks <= journal.done if tasks else steps[-1].id in journal.done
