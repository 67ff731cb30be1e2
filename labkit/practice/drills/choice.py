"""Choosing a drill for a learner who names none: a small one first, on a topic they have met."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from random import Random

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.grading.submissions.variants import saved_variants
from labkit.lessons.copy.copy_seed import stored_seed
from labkit.lessons.copy.start_page import entries
from labkit.lessons.progress.review import DRILL_KEY, cards
from labkit.lessons.progress.store import load_state
from labkit.practice.drills.catalog import FAULTS
from labkit.practice.drills.catalog.starters import STARTER
from labkit.practice.drills.drill import Drill, choose_drill, topic_of_fault
from labkit.practice.drills.incident import REPAIRED_VARIANTS, drill_of
from labkit.practice.drills.variants import find_offer
from labkit.records.course.course_copy import copy_around, last_copy
from labkit.records.course.course_directory import course_files
from labkit.records.course.editions import edition_folder
from labkit.records.course.notebook_file import read_notebook
from labkit.records.labs.incident_records import read_incident
from labkit.records.labs.labs import all_labs

_SOLVED_FOR_SEVERAL_FAULTS = 3
_BASICS = {
    "docker": {"02", "07", "08"},
    "compose": {"09"},
    "swarm": {"12"},
    "kubernetes": {"16", "17"},
}
"""The chapters that any repair of a scene needs, such as for the options of `docker run`."""


def finished_chapters() -> set[str]:
    """Return the numbers of the learner's finished chapters. The first is taken for granted."""
    parts = entries(course_files())
    unfinished = {part.chapter.number for part in parts if not part.done and not part.is_optional}
    return {part.chapter.number for part in parts} - unfinished | {"00"}


def solved_kinds() -> set[str]:
    """Return the kinds that the learner solved at their last attempt, with or without hints."""
    solved = (card for card in cards(course_files()) if card.was_right or card.needed_hints)
    return {card.key.removeprefix(DRILL_KEY) for card in solved} & FAULTS.keys()


def chapters_needed(name: str) -> set[str]:
    """Return the chapters that teach how to repair a kind."""
    scene, fault = FAULTS[name]
    return {fault.chapter, *_BASICS.get(scene.name, ())}


def suitable_drill(
    seed: int, topic: str, possible: Collection[str], finished: set[str], solved: set[str]
) -> Drill | None:
    """Return a drill of the `possible` kinds, or None if the topic has none of them."""
    names = [name for name in possible if not FAULTS[name][1].is_task]
    names = [name for name in names if topic in ("", topic_of_fault(name))]
    taught = [name for name in names if chapters_needed(name) <= finished]
    starters = {name for name in names if FAULTS[name][0].name == STARTER}
    new_starters = starters - solved
    preferences = (
        starters.intersection(taught) if solved.isdisjoint(names) else set(),
        set(taught) - starters,
        new_starters.intersection(taught),
        new_starters,
        set(names) - starters,
        starters,
    )
    candidates = next(filter(None, preferences), None)
    if candidates is None:
        return None
    random = Random(seed)  # noqa: S311 - no secret
    if candidates <= starters:
        return Drill(seed, (random.choice(sorted(candidates)),))
    allows_several = len(solved.intersection(names) - starters) >= _SOLVED_FOR_SEVERAL_FAULTS
    # Seeds are tried, rather than kinds chosen, so that `--seed` repeats the drill.
    while True:
        drill = choose_drill(random.randrange(10**6), topic)
        if candidates.issuperset(drill.names) and (allows_several or len(drill.names) == 1):
            return drill


def other_variant(name: str, seed: int, paths: LabPaths, *, is_repeatable: bool) -> Drill:
    """Return a variant of an incident, if possible a new one. Raises NotFound, Conflict.

    It is never the learner's own while that is unrepaired, because a drill shows its solution.
    """
    offer, own = find_offer(name), unrepaired_variants(name, paths)
    kinds = [kind for kind in offer.incident.variants if kind not in own]
    if not kinds:
        raise Conflict(
            f"every variant of the incident {name} is in an exercise of yours",
            hint="repair one of them, and press Check",
        )
    usual = Random(seed).choice(offer.names)  # noqa: S311 - no secret
    if is_repeatable and usual in kinds:  # a seed keeps its drill wherever it can
        return Drill(seed, (usual,))
    seen = {card.key.removeprefix(DRILL_KEY) for card in cards(course_files())}
    seen |= set(load_state(REPAIRED_VARIANTS).values())
    unseen = [] if is_repeatable else [kind for kind in kinds if kind not in seen]
    return Drill(seed, (Random(seed).choice(unseen or kinds),))  # noqa: S311 - no secret


def unrepaired_variants(name: str, paths: LabPaths) -> set[str]:
    """Return the variants of an incident that the learner's exercises have or will build.

    Those that Check has found repaired are left out.
    """
    kinds = {drill.names[0] for drill in _drills_in_notebooks(name)}
    for lab_paths in (paths.own, *(lab.paths for lab in all_labs(paths))):
        if (record := read_incident(name, lab_paths)) and not record.is_solved:
            kinds.add(drill_of(name, record.seed, record.variant).names[0])
    return kinds - {load_state(REPAIRED_VARIANTS).get(name)}


def _drills_in_notebooks(name: str) -> list[Drill]:
    """Return an incident's variant in each notebook that has it, here and in the course copy."""
    copy = copy_around(Path()) or last_copy()
    paths = [*Path().glob("*.ipynb"), *(copy.glob("exercises/*/*.ipynb") if copy else ())]
    drills = []
    for path in paths:
        with suppress(OSError, LabkitError):
            if f"drill incident {name} ".encode() in path.read_bytes():
                notebook = read_notebook(path)
                recorded = saved_variants(notebook).get(name)
                seed, folder = notebook_seed(notebook) or 0, _edition_of(path)
                drills.append(drill_of(name, seed, recorded, folder))
    if copy and not drills:  # the exercise may be published later
        drills.append(drill_of(name, stored_seed(copy) or 0))
    return drills


def _edition_of(notebook: Path) -> Path | None:
    with suppress(InvalidParameter):  # it is no exercise's
        return edition_folder(find_exercise(None, notebook.absolute().parent), notebook)
    return None
