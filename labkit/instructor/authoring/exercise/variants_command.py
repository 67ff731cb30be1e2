"""`labkit exercise variants`: an instructor's look at an exercise's incidents, before assigning."""

from __future__ import annotations

import secrets
import textwrap
from pathlib import Path

from labkit.base.errors import Forbidden, InvalidParameter, NotFound
from labkit.base.files.stored_file import replace_file
from labkit.client import ensure_daemon
from labkit.commands.grammar.tree import Call
from labkit.commands.terminal import resume_lesson
from labkit.grading.exercise_lookup import find_exercise
from labkit.instructor.authoring.exercise.incident_mistakes import incident_mistakes, offers_of
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills import cli as drills
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.incident_file import load_incidents
from labkit.practice.drills.incident_solution import script_cells
from labkit.practice.drills.session import say
from labkit.practice.drills.solution import difference
from labkit.practice.drills.variants import Offer
from labkit.records.course.course_copy import copy_around
from labkit.records.course.incident_files import INCIDENTS_FILE


def variants(call: Call) -> None:
    """Run `labkit exercise variants`."""
    exercise = Exercise.load(find_exercise(call.args[0]))
    if copy_around(Path()) or not exercise.solution_path.is_file():
        raise Forbidden(
            f"cannot show the variants of {exercise.name} in a student's copy: they have solutions",
            hint="run this in the directory in which you write your course",
        )
    for mistake in incident_mistakes(exercise):
        raise InvalidParameter(f"cannot show the variants of {exercise.name}: {mistake}")
    offers = offers_of(exercise)
    if not offers:
        raise NotFound(
            f"{exercise.name} has no incident", hint="labkit exercise new DIR --incident NAME"
        )
    if call.flags.given("start"):
        _start(call, exercise, offers, call.flags["start"])
        return
    for offer in offers:
        _show(call, offer)
    say(call, "To try one:", f"    labkit exercise variants {call.args[0]} --start VARIANT")


def _show(call: Call, offer: Offer) -> None:
    say(call, f"The incident {offer.incident.name} gives each seed one of these variants.", "")
    for name in offer.available:
        seed = offer.seed_of(name)
        drill = offer.drill(seed)
        variant, evidence = drill.variant, evidence_of(drill)
        repair = script_cells(drill, variant.repair or drill.scene.redeploy)
        if drill.scene.redeploy and variant.edit:
            repair.insert(0, difference(drill))
        say(
            call,
            f"== {name} (with seed {seed})",
            drill.fill(f"Scene: {drill.description}"),
            drill.fill(f"Report: {variant.report}"),
            f"Evidence: {evidence.question} {evidence.answer}",
            drill.fill(f"Hint: {variant.hint}"),
            drill.fill(f"Cause: {variant.cause}"),
            "Diagnosis:",
            textwrap.indent("\n".join(script_cells(drill, variant.diagnose)), "    "),
            "Repair:",
            textwrap.indent("\n".join(repair), "    "),
            "",
        )
    for name in offer.names:
        if name in offer.withdrawn:
            say(call, f"Withdrawn: {name} ({offer.withdrawn[name]})", "")
    if unlisted := [name for name in offer.incident.variants if name not in offer.names]:
        say(call, f"Declared, but not in this edition: {', '.join(unlisted)}", "")


def _start(call: Call, exercise: Exercise, offers: list[Offer], name: str) -> None:
    """Build a variant as the current drill. Nothing is written into the exercise's directory."""
    incident = next((offer.incident for offer in offers if name in offer.incident.variants), None)
    if incident is None:
        known = ", ".join(name for offer in offers for name in offer.incident.variants)
        raise NotFound(f"{exercise.name} has no variant {name!r}", hint=f"one of: {known}")
    seed = secrets.randbelow(10**6)
    parent = call.client.selection.paths.own.home / "drills"
    parent.mkdir(parents=True, exist_ok=True)
    # It is no practice, so it leaves no result for review.
    state: dict[str, object] = {"recorded": True}
    if incident.file:
        # A copy lets `drill stop` remove it, whatever its author changes in the meantime.
        file = parent / f"{seed}-{INCIDENTS_FILE}"
        replace_file(file, incident.file.read_bytes())
        incident = load_incidents(file)[incident.name]
        state |= {"file": str(file), "incident": incident.name}
    resume_lesson(call.selection.paths)
    call.client.wake = lambda: ensure_daemon(call.selection.paths)
    drill = Drill(seed, (name,), incident.suffix, declared_in=incident)
    drills.begin(call, drill, str(parent), **state)
    say(call, "", f"Students are also asked: {evidence_of(drill).question}")
