"""The mistakes in an exercise's incidents that show without building them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import get_args

from labkit.base.errors import LabkitError, NotFound
from labkit.instructor.authoring.exercise.drawn_values import moved_values
from labkit.instructor.authoring.exercise.undefined_names import undefined_names
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.incident_file import describe_error, load_incidents
from labkit.practice.drills.instances import Platform
from labkit.practice.drills.model import Goal, Incident, Need
from labkit.practice.drills.scripts import command_lines
from labkit.practice.drills.variants import Offer, find_offer
from labkit.records.course.incident_files import INCIDENTS_FILE, read_variant_lists, read_withdrawn
from labkit.records.course.incident_question import incident_names

NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,59}")
"""The name of an incident or of a variant."""
_PLACEHOLDER = re.compile(r"<(?!node>)[a-z_]+>")
_SAMPLE_SEEDS = range(1, 6)


def offers_of(exercise: Exercise) -> list[Offer]:
    """Return the incidents that an exercise's notebook builds. Raises LabkitError."""
    return [find_offer(name, exercise.folder) for name in incident_names(exercise.notebook)]


def incident_mistakes(exercise: Exercise) -> Iterator[str]:
    """Yield each mistake as a sentence."""
    try:
        yield from _list_mistakes(exercise)
        offers, withdrawn = offers_of(exercise), read_withdrawn(exercise.folder)
    except LabkitError as error:
        yield _sentence(error)
        return
    if len({offer.incident.suffix for offer in offers}) < len(offers):
        yield 'two incidents would share their evidence: give one of them a suffix, such as "b"'
    for offer in offers:
        yield from _changed_list(exercise, offer)
        if offer.incident.file:
            mistakes = [*undefined_names(offer.incident.file)] or [*_declaration_mistakes(offer)]
            yield from dict.fromkeys(mistakes) or moved_values(exercise, offer)
    listed = [name for offer in offers if offer.folder for name in offer.incident.variants]
    for name in withdrawn:
        if name not in listed:
            yield (
                f"exercise.toml withdraws {name}, which is no variant of an incident under "
                f"[variants]; those are: {', '.join(listed) or 'none'}"
            )


def _list_mistakes(exercise: Exercise) -> Iterator[str]:
    built, lists = incident_names(exercise.notebook), read_variant_lists(exercise.folder)
    for name in lists.keys() - set(built):
        yield (
            f"exercise.toml lists variants of {name}, but no given cell of the notebook has "
            f"the line: %lab drill incident {name} --seed {{seed}}"
        )
    if built and INCIDENTS_FILE not in (exercise.listed_files or ()):
        for name, incident in load_incidents(exercise.folder / INCIDENTS_FILE).items():
            if name in built and name not in lists:
                names = ", ".join(f'"{variant}"' for variant in incident.variants)
                yield f"exercise.toml lists no variants: below [variants], add {name} = [{names}]"


def _changed_list(exercise: Exercise, offer: Offer) -> Iterator[str]:
    name = offer.incident.name
    for handout in exercise.handouts:
        released = handout.variants.get(name)
        if released is None and name in incident_names(handout.notebook):
            with suppress(NotFound):  # a handout without a list had labkit's `unlisted_variants`
                released = find_offer(name).names
        if released and released != offer.names:
            yield (
                f"students have got {name} with the variants {', '.join(released)}, and another "
                "list would change their faults. Restore it in exercise.toml, and use `labkit "
                "exercise edition` with --add or --retire. To stop a faulty one at once, name it "
                "under [withdrawn]"
            )
            return


def _declaration_mistakes(offer: Offer) -> Iterator[str]:
    incident = offer.incident
    yield from (f"{INCIDENTS_FILE}: {text}" for text in _name_mistakes(incident))
    for name in offer.available:
        try:
            mistakes = [*_type_mistakes(incident, name)] or [*_text_mistakes(incident, name)]
        except LabkitError as error:
            mistakes = [_sentence(error).removeprefix(f"{name}: ")]
        except Exception as error:  # noqa: BLE001 - the author's code has raised it
            yield f"{INCIDENTS_FILE}{describe_error(error, incident.file)}"
            return
        yield from (f"the variant {name}: {text}" for text in mistakes)


def _name_mistakes(incident: Incident) -> Iterator[str]:
    names = Counter(variant.name for scene in incident.scenes for variant in scene.variants)
    for name in (incident.name, *names):
        if not NAME.fullmatch(name):
            yield f"{name!r} cannot be a name: use lowercase letters, digits and hyphens"
        if names[name] > 1:
            yield f"two variants are named {name}"
    if not re.fullmatch("[a-z]?", incident.suffix):
        yield f"the suffix {incident.suffix!r} is not one lowercase letter"


def _type_mistakes(incident: Incident, name: str) -> Iterator[str]:
    scene, variant = incident.variants[name]
    if scene.platform not in get_args(Platform):
        yield f"its platform cannot be {scene.platform!r}: use {', '.join(get_args(Platform))}"
    for needs in (scene.needs, variant.needs):
        if not set(needs) <= set(get_args(Need)):
            yield f"needs cannot be {needs!r}: give a tuple of {', '.join(get_args(Need))}"
    goals: list[object] = [variant.breaks, *scene.goals, *variant.keeps]
    for goal in goals:
        if not isinstance(goal, Goal):
            yield f'{getattr(goal, "__name__", goal)} is no goal: mark it with @goal("TITLE")'
    if len(variant.edit) % 2 or not all(isinstance(text, str) for text in variant.edit):
        yield 'edit must be pairs of texts in one tuple: ("OLD", "NEW", "OLD", "NEW")'
    if not (variant.repair or (variant.edit and scene.deploy)):
        yield "it needs a repair, unless its fault is only an edit and the scene has a deploy"
    if variant.edit and not (variant.repair or scene.redeploy):
        yield "students get no files to repair: give the scene a redeploy, or the variant a repair"


def _text_mistakes(incident: Incident, name: str) -> Iterator[str]:
    scene, variant = incident.variants[name]
    drills = [Drill(seed, (name,), incident.suffix, declared_in=incident) for seed in _SAMPLE_SEEDS]
    drill, evidence = drills[0], evidence_of(drills[0])
    drill.files(broken=True)  # raises Conflict
    yield from _file_mistakes(drill)
    try:
        re.compile(drill.fill(variant.shows))
    except re.error as error:
        yield f"shows is no regular expression: {error}"
    scripts = [scene.prepare, scene.deploy, scene.history, scene.redeploy, variant.after]
    for script in (*scripts, variant.diagnose, variant.evidence.command, variant.repair):
        command_lines(drill.fill(script))  # raises InvalidParameter
    shown = [scene.description, scene.first_hint, scene.visit, variant.report, variant.hint]
    shown += [variant.diagnose, *(goal.title for goal in drill.requirements), evidence.question]
    for placeholder in _PLACEHOLDER.findall(drill.fill(f"{shown} {variant.cause} {evidence}")):
        yield f"{placeholder} has no value: correct it, or return it from the scene's draw"
    if len({evidence_of(drill).answer for drill in drills}) == 1:
        yield "every student has the same evidence: use a drawn value, such as <wrong_port>"
    elif any(variant.evidence.answer in text for text in shown):
        yield "the report, a goal or a hint gives the evidence away"


def _file_mistakes(drill: Drill) -> Iterator[str]:
    """Yield the errors in the scene's manifests and Compose files, as they are without a fault."""
    from labkit.jupyter.editing.assistant import find_problems  # loads Kubernetes' schemas

    for name, text in drill.files(broken=False).items():
        for problem in find_problems(name, text)[:1] if name.endswith((".yaml", ".yml")) else ():
            hint = f"; {problem.hint}" if problem.hint else ""
            yield f"{name}, line {problem.line}: {problem.message}{hint}"


def _sentence(error: LabkitError) -> str:
    return "; ".join(filter(None, (error.message, error.hint)))
