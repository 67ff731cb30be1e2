"""The declarations that incidents are made of, for labkit's own and for an instructor's.

docs/incidents.md explains them. Texts and scripts have placeholders, as those in `model` do.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from pathlib import Path
from typing import NamedTuple

from labkit.practice.drills.instances import Platform, Shell, find_shells
from labkit.practice.drills.model import App, Disturbance, Draw, Goal, Need, Relapse


class Evidence(NamedTuple):
    """A question that shows whether a student has investigated an incident.

    The `answer` is drawn from the seed, and only the broken lab shows it: it is in the output of
    the script `command`, by default the diagnosis. The question must not give the cause away.
    """

    question: str
    answer: str
    command: str = ""
    also: str = ""
    """Other spellings or parts of the answer that prove as much, separated by spaces."""


@dataclass(frozen=True)
class Variant:
    """One way in which a scene is broken. Hand-ins and editions refer to it by its name."""

    name: str
    _: KW_ONLY
    report: str
    """What a user says. The student is told nothing else about the fault."""
    breaks: Goal
    edit: tuple[str, ...] = ()
    """Pairs of texts: one that occurs once in the scene's files, and its faulty replacement."""
    after: str = ""
    """The script that causes the fault, or its rest, once the scene is deployed."""
    diagnose: str
    """The shortest script that finds the fault. It is also the last hint."""
    shows: str = ""
    """A regular expression for its output while the fault lasts; by default, the evidence."""
    evidence: Evidence
    hint: str
    cause: str
    repair: str = ""
    """The script that repairs it. Without one, the scene is deployed again without the `edit`."""
    keeps: tuple[Goal, ...] = ()
    """Further goals, which removing the faulty object would violate."""
    needs: tuple[Need, ...] = ()
    extra: str = ""
    """Text that is appended to the scene's first file, before the `edit`."""
    undo: str = ""
    """The script that reverts its changes to what the scene has not created, such as a node."""
    relapse: Relapse | None = None

    def __post_init__(self) -> None:
        if not self.evidence.command:
            object.__setattr__(self, "evidence", self.evidence._replace(command=self.diagnose))
        if not self.shows:
            object.__setattr__(self, "shows", re.escape(self.evidence.answer))

    @property
    def statement(self) -> str:
        """What the student is told."""
        return self.report

    def edits(self, *, broken: bool) -> tuple[str, ...]:
        """Return the pairs of texts to replace in the files, before or after the repair."""
        return self.edit if broken else ()


@dataclass(frozen=True, kw_only=True)
class Scene:
    """A working application, the goals that it meets, and the variants that break it.

    It is built in this order: `files` with the variant's edit, `prepare`, `deploy`, `history`, and
    the variant's `after`.
    """

    platform: Platform
    description: str
    first_hint: str
    """Where to look, whichever variant it is."""
    goals: Sequence[Goal]
    variants: Sequence[Variant] = ()
    files: Mapping[str, str] = field(default_factory=dict)
    prepare: str = ""
    deploy: str = ""
    """The script that runs again after a change to the files. A fault may make it fail."""
    history: str = ""
    redeploy: str = ""
    """The command with which the student applies the files. Without one, they get no files."""
    visit: str = ""
    """The command with which the student sees the symptom."""
    draw: Draw | None = None
    needs: tuple[Need, ...] = ()
    workers: int = 1
    """The size of the swarm that is started, if the lab has none, besides its manager."""
    disturbance: Disturbance | None = None
    loss: Callable[[App], str] | None = None
    """Returns a sentence on what a goal needs and the student has destroyed for good, or ""."""
    restoration: Callable[[App], str] | None = None
    """Returns the script that reverts the student's changes outside the scene's namespaces."""
    after_stop: str = ""
    """The script that brings back what a stop of the lab removes, before any fault is put back."""
    roles: Callable[[App, str], list[Shell]] | None = None
    """Returns the running instances of a role, if they are not those of its placeholder's value."""

    def shells(self, app: App, role: str) -> list[Shell]:
        """Return the running instances of a role: `<role>`, or in Compose `<role_service>`."""
        if self.roles:
            return self.roles(app, role)
        name = app[f"{role}_service" if self.platform == "compose" else role]
        return find_shells(app.world, self.platform, app["app"], name)


class Incident:
    """An exercise's level, in which each student gets one variant of its scenes.

    The incidents of one exercise differ in their `suffix`, a letter that ends their objects' names.
    `subjects` are the names of what its faults break apart from those objects, such as a node.
    labkit's own have a `chapter` and a `topic`, under which their variants can be practised.
    """

    def __init__(
        self,
        name: str,
        *scenes: Scene,
        suffix: str = "",
        subjects: tuple[str, ...] = (),
        chapter: str = "",
        topic: str = "",
    ) -> None:
        self.name, self.scenes, self.suffix, self.subjects = name, scenes, suffix, subjects
        self.chapter, self.topic = chapter, topic
        self.variants = {
            variant.name: (scene, variant) for scene in scenes for variant in scene.variants
        }
        """Each variant with its scene, by name."""
        self.file: Path | None = None
        """The instructor's file that declares it, or None for one of labkit's."""
