"""An exercise's incident: the drill that a student's seed selects, with its checks and hints.

An exercise's checks.py uses `judge_repair`, `judge_evidence` and `hints`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import CannotJudge, Missing, NotGradableHere
from labkit.lessons.checks.state.world import World
from labkit.lessons.progress.store import load_state, save_state
from labkit.lessons.recording.incident_lines import restart_line
from labkit.practice.drills import session
from labkit.practice.drills.assignment import judge_drill
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident_exercise import exercise_with
from labkit.practice.drills.model import App, Evidence
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.variants import Offer, find_offer
from labkit.records.course.course_panel import START_AGAIN
from labkit.records.labs.incident_records import (
    VariantRecord,
    read_incident,
    recorded_variants,
    save_incident,
)

OTHER_ENGINE = "an incident breaks things on purpose, so it runs only in labkit's own lab"
REPAIRED_VARIANTS = "incidents"
"""The practice state with the variant of each incident that the learner has repaired."""
_EVIDENCE_IS_GONE = (
    "If your repair or a break has removed the value, press “{button}”, or run `{line}`. Then read "
    "the value, and run your repair again."
)
_SURROUNDINGS = (
    r"(.+),",  # a line of JSON
    r"\[(.+)\]",  # a list in a Go template
    r"(?:- )?[a-z_][\w./-]*(?:=|\"?: )(.+)",  # a variable, a label or a field
    r"(?:[a-z]+(?:\.[a-z0-9.]+)?)?/([^/]+)",  # an object after its kind, or a container's name
    r"(\d+)/(?:tcp|udp)",
)
_QUOTES = "\"'`“”‘’"


def drill_of(
    name: str, seed: int, recorded: VariantRecord | None = None, folder: Path | None = None
) -> Drill:
    """Return the `recorded` variant, or else the seed's, of an incident. Raises LabkitError.

    Without the `folder` of an exercise, the seed selects among the `unlisted_variants`.
    """
    return find_offer(name, folder).drill(seed, recorded)


def own_drill(name: str, seed: int, paths: LabPaths) -> Drill:
    """Return the variant that the student has in a lab. Raises LabkitError."""
    return drill_of(name, seed, recorded_variants(paths).get(name), exercise_with(name, paths))


def evidence_key(drill: Drill) -> str:
    """Return the key under which a student records an incident's evidence with `answer`."""
    return f"evidence {drill.suffix}".strip()


def evidence_of(drill: Drill) -> Evidence:
    """Return a variant's question, answer and command, with the drill's values."""
    return Evidence(*map(drill.fill, drill.variant.evidence))


def judge_repair(
    world: World, name: str, *, also: Callable[[App], Verdict] | None = None
) -> Verdict:
    """Return whether every requirement of the student's variant holds, also after a disturbance.

    All editions share an incident's goals, so a stricter edition passes its own test as `also`.
    """
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    paths = selection.paths
    drill = _drill_in(world, name, paths)
    if not _has_begun(world, name, paths) and not drill.is_solved(world):
        return expect(
            False,
            expected="the incident is repaired",
            found="it has not begun",
            hint="Run the incident's cell, which builds it.",
            final=True,
        )
    [verdict] = judge_drill(world, drill)
    if verdict.passed and also:
        verdict = also(drill.app(world)) and verdict
    verdict = replace(verdict, doubt=_doubt(world, name, paths))
    if not verdict.passed and drill.names[0] in _offer_in(world, name, paths).withdrawn:
        hint = "Your instructor has withdrawn this fault. Start the incident again to get another."
        return replace(verdict, hint=hint, remedy=(START_AGAIN, restart_line(name)))
    if not verdict.passed and (loss := describe_loss(world, drill)):
        hint = f"{loss} Starting the incident again brings it back, and costs no points."
        return replace(verdict, hint=hint, remedy=(START_AGAIN, restart_line(name)), final=True)
    return replace(verdict, conclude=partial(_conclude, name, drill, selection))


def _has_begun(world: World, name: str, paths: LabPaths) -> bool:
    """Return False if the student's lab has not built the incident. The grader runs every cell."""
    if world.variants is not None:
        return True
    record = read_incident(name, paths)
    return record is not None and record.is_built


def describe_loss(world: World, drill: Drill) -> str:
    """Return a sentence on what the student has destroyed for good, or ""."""
    if drill.scene.loss is None:
        return ""
    # Its commands would show where to look, and a lab that it cannot read has lost nothing.
    with recording(), suppress(Missing, CannotJudge):
        return drill.fill(drill.scene.loss(drill.app(world)))
    return ""


def judge_evidence(world: World, name: str) -> Verdict:
    """Return whether the student has recorded the value that their variant asks for."""
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    drill = _drill_in(world, name, paths)
    evidence, given = evidence_of(drill), str(world.answer(evidence_key(drill)))
    verdict = expect(
        not _accepted(evidence).isdisjoint(_readings(given)),
        expected=f"the answer to: {evidence.question}",
        found=given,
        hint="Give one whole value and no other text, as your lab showed it while it was broken.",
        final=True,
    )
    return replace(verdict, doubt=_doubt(world, name, paths))


def hints(name: str, *, for_evidence: bool = False) -> Callable[[World], Sequence[str]]:
    """Return the `hint` of a check: a function that gives those of the student's variant."""

    def hints_of_variant(world: World) -> Sequence[str]:
        paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
        drill = _offer_in(world, name, paths).drill(world.seed, _recorded_in(world, name, paths))
        return hint_texts(name, drill, for_evidence=for_evidence)

    return hints_of_variant


def hint_texts(name: str, drill: Drill, *, for_evidence: bool = False) -> Sequence[str]:
    """Return a variant's hints on the repair or on the evidence, from vague to explicit."""
    fault = drill.variant
    if for_evidence:
        command = _indented(drill, evidence_of(drill).command)
        if_gone = _EVIDENCE_IS_GONE.format(button=START_AGAIN, line=restart_line(name))
        return if_gone, f"This shows it:\n{command}"
    look = f"Look at this:\n{_indented(drill, fault.diagnose)}"
    return drill.first_hint, drill.fill(fault.hint), look


def _recorded_in(world: World, name: str, paths: LabPaths) -> VariantRecord | None:
    variants = recorded_variants(paths) if world.variants is None else world.variants
    return variants.get(name)


def _offer_in(world: World, name: str, paths: LabPaths) -> Offer:
    return find_offer(name, world.exercise or exercise_with(name, paths))


def _doubt(world: World, name: str, paths: LabPaths) -> str:
    return _offer_in(world, name, paths).doubt_about(world.seed, _recorded_in(world, name, paths))


def _drill_in(world: World, name: str, paths: LabPaths) -> Drill:
    if world.target:
        raise NotGradableHere(OTHER_ENGINE)
    drill = _offer_in(world, name, paths).drill(world.seed, _recorded_in(world, name, paths))
    if "user-ids" in drill.needs:
        world.require_user_ids()
    return drill


def _accepted(evidence: Evidence) -> set[str]:
    answers = {evidence.answer, *evidence.also.split()}
    file_name = evidence.answer.rpartition("/")[2]
    if re.search(r"\d{3}", file_name):  # the name is as hard to guess as the whole path
        answers.add(file_name)
    return set(map(_normal, answers))


def _readings(answer: str) -> set[str]:
    """Return an answer as it is, and without what a command prints around a single value.

    For example, `Deployment/web`, `HOST=web`, `"Name": "/web",` and `[web]` may all mean `web`.
    """
    readings = {_normal(answer)}
    for pattern in _SURROUNDINGS:
        for reading in readings.copy():
            if match := re.fullmatch(pattern, reading):
                readings.add(_normal(match[1]))
    return readings


def _normal(answer: str) -> str:
    return " ".join(answer.split()).strip(_QUOTES).rstrip("/").casefold()


def _indented(drill: Drill, script: str) -> str:
    script = script.replace("labkit host ", "%host ")  # a cell takes only the others without `%`
    lines = drill.fill(session.from_outside(script)).strip().splitlines()
    return "\n".join(f"    {line}" for line in lines)


def _conclude(name: str, drill: Drill, selection: Selection) -> str:
    """Record in the student's lab that the incident is repaired, and return its debrief."""
    record = read_incident(name, selection.paths)
    if record and not record.is_solved:
        save_incident(replace(record, is_solved=True), selection.paths)
        with closing(Runner(drill, Path(record.parent), selection)) as runner:
            runner.relapses.watch([])
        if _can_be_practised(drill):
            save_state(REPAIRED_VARIANTS, {**load_state(REPAIRED_VARIANTS), name: drill.names[0]})
    return debrief(name, drill)


def debrief(name: str, drill: Drill) -> str:
    """Return what Check tells a student who has repaired this variant."""
    fault = drill.variant
    text = f"The cause of the incident at {drill.values['app']}: {drill.fill(fault.cause)} "
    if _can_be_practised(drill):
        command = f"%lab drill --like {name}"
        text += f"To practise on another variant, run `{command}` in the playground. "
    return f"{text}The shortest way to find yours:\n{_indented(drill, fault.diagnose)}"


def _can_be_practised(drill: Drill) -> bool:
    """Return whether `drill start --like` offers the incident.

    It does not offer an instructor's own, because a drill can show its solution.
    """
    return drill.incident is not None and drill.incident.file is None
