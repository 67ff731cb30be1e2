"""`drill incident`: building an exercise's incident in the exercise's own lab.

Unlike a drill, it is recorded in that lab, so any number of exercises can be half done.
"""

from __future__ import annotations

from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.version import __version__
from labkit.client.ownership import history
from labkit.client.selection import Selection
from labkit.client.targets.selection import is_lab_selected
from labkit.commands.grammar.tree import Call
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.submissions.variants import encode_variants, replayed_variants, saved_variants
from labkit.lessons.recording.incident_lines import restart_line
from labkit.practice.drills import session
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import (
    OTHER_ENGINE,
    evidence_key,
    evidence_of,
)
from labkit.practice.drills.incident_exercise import exercise_with
from labkit.practice.drills.own_files import files_set_aside
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.upgrade import upgrade_incident_record
from labkit.practice.drills.variants import Offer, find_offer
from labkit.records.course.course_panel import START_AGAIN
from labkit.records.course.judged_by import JudgedBy
from labkit.records.course.notebook_file import read_notebook
from labkit.records.grader_mode import is_grading
from labkit.records.labs.incident_records import (
    IncidentRecord,
    VariantRecord,
    read_incident,
    save_incident,
)


def start(call: Call) -> None:
    """Run `drill incident`. A second run shows the report again, and keeps the student's work."""
    [name] = call.args
    paths = call.selection.paths
    offer = find_offer(name, exercise_with(name, paths))
    record = upgrade_incident_record(read_incident(name, paths), offer)
    if not (record or call.flags.given("seed")):
        raise InvalidParameter(
            f"cannot start the incident {name}: this lab has not built it, so it needs a seed",
            hint="run the incident's cell in the exercise's notebook",
        )
    seed = record.seed if record and not call.flags.given("seed") else call.flags["seed"]
    drill = offer.drill(seed, _earlier_variant(name, paths))
    if call.flags["again"] and drill.names[0] in offer.withdrawn and not is_grading():
        drill = offer.drill(seed)
    if not is_lab_selected(call.selection):
        session.say(call, f"This level is left out: {OTHER_ENGINE}.")
        return
    parent = _parent(record, paths)
    with session.build_lock(paths, in_lab=True), session.open_runner(call, drill, parent) as runner:
        is_current = record is not None and record.is_built and _is_of(record, seed, drill)
        if record and is_current and not call.flags["again"] and not session.is_gone(call, runner):
            session.restore_faults(call, runner, is_solved=record.is_solved)
            outcome = _describe_unchanged(call, record)
        else:
            outcome = _describe_rebuild(call, record, seed, drill)
            record = _build(call, runner, offer, seed, record)
            if drill.scene.redeploy and runner.has_edited_files():
                outcome += (
                    f" {runner.directory.name} still has your changes. To get the original files "
                    f"too, {_how_to_start_again(call, name)}."
                )
    if outcome:
        session.say(call, outcome.strip())
    if drill.names[0] in offer.withdrawn:
        session.say(
            call,
            f"Your instructor has withdrawn this fault: {offer.withdrawn[drill.names[0]]}",
            f"To get another, {_how_to_start_again(call, name)}. If you hand in your work on this "
            "one, your instructor decides its mark.",
        )
    report = session.describe(call, drill, parent, record.observation)
    question = (
        f"Evidence: {evidence_of(drill).question} Find it before you repair, and record it with "
        f'`answer("{evidence_key(drill)}", "…")`.'
    )
    session.show_assignment(call, f"Incident at {drill.values['app']}", f"{report}\n\n{question}")
    variant = VariantRecord(seed, drill.names[0], drill.seed)
    judged_by = JudgedBy(labkit=__version__).to_json()
    variants = encode_variants({name: variant})
    call.surface.save_with_output({"variants": variants, "judged_by": judged_by})


def _is_of(record: IncidentRecord, seed: int, drill: Drill) -> bool:
    """Return whether a lab has this variant."""
    return record.seed == seed and record.variant_name in drill.names


def _earlier_variant(name: str, paths: LabPaths) -> VariantRecord | None:
    """Return the variant that the student has had before, in this lab or in one that is gone."""
    with suppress(LabkitError, OSError, ValueError):
        if is_grading():
            return replayed_variants().get(name)
        if record := read_incident(name, paths):
            return record.variant
        return saved_variants(read_notebook(Path(f"{_exercise_name()}.ipynb"))).get(name)
    return None


def _parent(record: IncidentRecord | None, paths: LabPaths) -> str:
    """Return where the incident's directory belongs. A terminal may be anywhere."""
    if record is None:
        return str(session.working_directory())
    owner, directory = history.opened_exercise(paths)
    # The record's path is outdated once the course has been moved or copied.
    return str(directory if owner and directory.is_dir() else record.parent)


def _how_to_start_again(call: Call, name: str) -> str:
    return f"press “{START_AGAIN}”, or run `{restart_line(name, session.program(call))}`"


def _describe_unchanged(call: Call, record: IncidentRecord) -> str:
    state = "Check found it repaired" if record.is_solved else "your changes are still in it"
    return (
        f"This incident was already built, and {state}. Here is its report again. To discard your "
        f"work on it, {_how_to_start_again(call, record.name)}."
    )


def _describe_rebuild(call: Call, earlier: IncidentRecord | None, seed: int, drill: Drill) -> str:
    """Return what a build does to an earlier one, or "" for the first."""
    if earlier is None or not (earlier.is_built or call.flags["again"]):
        return ""
    if earlier.seed != seed:
        return f"The seed was {earlier.seed} and is now {seed}, so this is a new incident."
    if not _is_of(earlier, seed, drill):
        return "The exercise no longer has your earlier fault, so this is a new incident."
    if call.flags["again"]:
        return (
            "The incident has started again, with the same fault. Your earlier work on it no "
            "longer counts, and costs nothing. Your answers stay."
        )
    return "Nothing of this incident was left in the lab, so it was built again."


def _build(
    call: Call, runner: Runner, offer: Offer, seed: int, earlier: IncidentRecord | None
) -> IncidentRecord:
    drill, name = runner.drill, offer.incident.name
    record = IncidentRecord(
        name,
        seed=seed,
        exercise=earlier.exercise if earlier else _exercise_name(),
        parent=str(runner.directory.parent),
        subjects=[drill.values["app"], *offer.incident.subjects],
        where_to_look=drill.first_hint,
        variant_name=drill.names[0],
        values_seed=drill.seed,
        folder=str(offer.folder or ""),
    )
    if call.flags["again"]:
        if earlier:  # if this process is killed, the incident's cell builds it
            save_incident(replace(earlier, is_built=False), runner.paths)
        runner.remove(with_work=True)
    with files_set_aside(runner.directory):
        if earlier and not (call.flags["again"] and _is_of(earlier, seed, drill)):
            _remove(
                offer.drill(earlier.seed, earlier.variant), Path(earlier.parent), runner.selection
            )
        runner.ensure_unused()
        # Saved first, so that the next run cleans up if this process is killed.
        save_incident(record, runner.paths)
        with session.removed_on_failure(runner):
            runner.build()
    record = replace(record, is_built=True, observation=runner.observation)
    save_incident(record, runner.paths)
    return record


def _remove(drill: Drill, parent: Path, selection: Selection) -> None:
    with closing(Runner(drill, parent, selection)) as runner:
        runner.remove()


def _exercise_name() -> str:
    with suppress(LabkitError, OSError):
        return find_exercise().name
    return ""
