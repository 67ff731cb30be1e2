"""`labkit exercise validate`: run an exercise's own notebooks as the grader runs a student's."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.grading.needs import unmet_needs
from labkit.grading.runner import Grader, default_seed
from labkit.grading.self_check import describe_losses, prepare_images
from labkit.grading.submissions.given_cells import notebook_seed, restore_given_cells
from labkit.grading.submissions.variants import variant_files
from labkit.grading.submissions.written import written_questions, written_solutions
from labkit.instructor.authoring.exercise.incident_mistakes import incident_mistakes, offers_of
from labkit.instructor.authoring.exercise.planted import read_planted
from labkit.instructor.authoring.exercise.solution_files import (
    ADVICE,
    WriteWatcher,
    solution_leftovers,
)
from labkit.instructor.authoring.exercise.source_mistakes import source_mistakes
from labkit.instructor.authoring.exercise.undefined_names import undefined_names
from labkit.instructor.authoring.exercise.validation_record import record_validation
from labkit.lessons.checks.checks import replaced_checks, total_weight
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.fingerprint import PLANTED
from labkit.lessons.checks.report import format_points
from labkit.practice.drills.incident_trial import PROBLEM, prove
from labkit.practice.drills.variants import Offer
from labkit.records.course.merge_conflicts import refuse_conflicts
from labkit.records.course.notebook_file import Notebook
from labkit.records.course.seed_cell import DRAWN_SEEDS

_TOLERANCE = 0.005  # points are printed, and copied by authors, with two decimals
_TRIAL_S = 120  # a variant that fails is waited for
_SEED_OFFSET = DRAWN_SEEDS.start + 4711  # an exercise must cope with a seed of that size


@dataclass(frozen=True)
class Finding:
    """One line of a validation, with the details of a failure."""

    is_ok: bool
    text: str
    details: tuple[str, ...] = ()
    is_essential: bool = False
    """Whether no student can solve the exercise if this fails."""


def validate_exercise(grader: Grader, say: Callable[[str], None]) -> Iterator[Finding]:
    """Yield a finding for each notebook and each structural mistake. Raises LabkitError.

    A validation that reaches its end is recorded, for `publish` and `release`.
    """
    failures = []
    _ = grader.exercise.digest  # of the files as they are now: the author may edit them meanwhile
    for finding in _findings(grader, say):
        if not finding.is_ok:
            failures.append(finding)
        yield finding
    essential = [finding for finding in failures if finding.is_essential]
    first = next((finding.text for finding in essential or failures), "")
    record_validation(grader.factory.user.paths, grader.exercise, first, can_run=not essential)


def _findings(grader: Grader, say: Callable[[str], None]) -> Iterator[Finding]:
    exercise = grader.exercise
    refuse_conflicts(exercise.folder)
    try:
        solution = exercise.solution()
    except InvalidParameter as error:
        raise InvalidParameter(f"cannot validate {exercise.name}: {error.message}") from error
    planted = read_planted(exercise.folder, solution)
    mistakes = list(structural_mistakes(exercise))
    yield from (Finding(False, text) for text in mistakes)
    misspelt = list(undefined_names(exercise.folder / "checks.py"))
    yield from (Finding(False, text) for text in misspelt)
    if misspelt or any(incident_mistakes(exercise)):
        return  # every run would only repeat them
    yield from _review_points(exercise, say)
    _prepare_machine(grader, say)
    has_failed = False
    for trial in _try_variants(grader, say):
        has_failed |= not trial.is_ok
        yield trial
    if has_failed:
        return  # the solution would fail for the same reason, and say less
    yield from _run_solution(grader, solution, mistakes)
    yield _run(grader, "untouched exercise", exercise.notebook, 0)
    for wrong in planted:
        finding = _run(grader, wrong.name, wrong.notebook, wrong.points)
        if not finding.is_ok:
            advice = f"if you changed the checks, update {PLANTED}/points.toml"
            finding = replace(finding, details=(*finding.details, advice))
        yield finding


def _review_points(exercise: Exercise, say: Callable[[str], None]) -> Iterator[Finding]:
    """List the written questions, and point out checks that cannot give partial credit."""
    for number, question in enumerate(written_questions(exercise.notebook), 1):
        label = f"written question {number}"
        yield Finding(True, f"{label}: {format_points(question.points)} more, marked by you")
        if question.id not in written_solutions(exercise):
            say(f"note: {label} has no model answer, or students get it")
    if undeclared := [
        check.name
        for check in exercise.checks
        if inspect.isgeneratorfunction(check.function) and total_weight(check) is None
    ]:
        say(
            f"note: a missing object costs all the points of {', '.join(undeclared)}; for partial "
            "credit, give @check the number of verdicts as out_of"
        )


def _prepare_machine(grader: Grader, say: Callable[[str], None]) -> None:
    """Get the exercise's images. Raises Unavailable if this machine cannot grade it."""
    exercise = grader.exercise
    if unmet := unmet_needs(exercise, grader.factory):
        raise Unavailable(
            f"cannot validate {exercise.name}: this machine cannot enforce {', '.join(unmet)}",
            hint="labkit doctor",
        )
    if problems := prepare_images(exercise, grader.factory, say):
        raise Unavailable(f"cannot validate {exercise.name}: {problems[0]}", hint="labkit doctor")


def _try_variants(grader: Grader, say: Callable[[str], None]) -> Iterator[Finding]:
    for offer in offers_of(grader.exercise):
        unlisted = [name for name in offer.incident.variants if name not in offer.names]
        if unlisted and offer.incident.file:
            say(f"note: exercise.toml does not list {', '.join(unlisted)}, so nobody gets that")
        for name in offer.available:
            yield replace(_try_variant(grader, offer, name), is_essential=True)


def _run_solution(grader: Grader, solution: Notebook, reported: list[str]) -> Iterator[Finding]:
    """Run the solution, also with another seed. `reported` has the mistakes found before that."""
    exercise = grader.exercise
    watcher = WriteWatcher(exercise)
    watched = replace(grader, after_cell=watcher)
    finding = _run(watched, "reference solution", solution, exercise.max_score)
    yield replace(finding, is_essential=True)
    watcher.save()
    for text in structural_mistakes(exercise):
        if text not in reported:  # the run has shown which files the solution writes
            yield Finding(False, text)
    if notebook_seed(exercise.notebook) is not None:
        seed = default_seed(exercise.notebook) + _SEED_OFFSET
        label = f"reference solution with seed {seed}"
        finding = _run(replace(grader, seed=seed), label, solution, exercise.max_score)
        yield replace(finding, is_essential=True)


def _try_variant(grader: Grader, offer: Offer, name: str) -> Finding:
    """Prove a variant in a sandbox of its own, without the exercise's other cells."""
    exercise, limits, label = grader.exercise, grader.limits, f"variant {name}"
    files = variant_files(exercise.folder, {})
    lab = grader.factory.open(exercise, limits=limits, attachments=files)
    try:
        lab.wait_ready()
        arguments = (offer.incident.name, offer.seed_of(name), limits.cell_s * lab.time_factor)
        source = f"from {prove.__module__} import prove\nprove{arguments!r}"
        outcome = lab.session.run(source, (limits.total_s + _TRIAL_S) * lab.time_factor)
        problem = lab.answers().get(PROBLEM)
    finally:
        lab.close()
    if problem == "":
        return Finding(True, f"{label}: shows its symptom, fails unrepaired, passes repaired")
    if problem is None:
        errors = [f"{out['ename']}: {out['evalue']}" for out in outcome.outputs if "ename" in out]
        has_raised = errors and not outcome.is_interrupted
        problem = errors[0] if has_raised else "it exceeded a limit in exercise.toml"
    summary, *details = problem.splitlines()
    return Finding(False, f"{label}: {summary}", tuple(details))


def _run(grader: Grader, label: str, notebook: Notebook, expected: float) -> Finding:
    notebook, _ = restore_given_cells(notebook, [grader.exercise.notebook])
    result = grader.run_notebook(notebook)
    if result.score is None:
        return Finding(False, f"{label}: no mark: {result.reason}", tuple(describe_losses(result)))
    text = f"{label}: {format_points(result.score)} of {format_points(result.max)}"
    if abs(result.score - expected) <= _TOLERANCE:
        return Finding(True, text)
    details = describe_losses(result)
    if result.score > expected:
        details = [
            f"{entry['title']}: gives {format_points(entry['score'])}"
            for entry in result.checks
            if entry["score"]
        ]
    return Finding(False, f"{text}, expected {format_points(expected)}", tuple(details))


def structural_mistakes(exercise: Exercise) -> Iterator[str]:
    """Yield the ways in which the notebook, the settings and the checks contradict each other."""
    notebook, name = exercise.notebook, exercise.notebook_path.name
    for grade_id, count in Counter(cell.grade_id for cell in notebook.cells).items():
        if grade_id and count > 1:
            yield f"{count} cells of {name} have the grade_id {grade_id!r}; a copy needs its own"
    yield from incident_mistakes(exercise)
    for check in replaced_checks(exercise.folder):
        yield f"checks.py defines {check.name} twice, so {check.title!r} never runs; rename one"
    for check in exercise.checks:
        if check.cell != check.name and notebook.by_grade_id(check.cell) is None:
            yield f"the check {check.name} names the cell {check.cell!r}, which {name} lacks"
    given = [path.relative_to(exercise.folder).as_posix() for path in exercise.graded_files]
    for pattern in exercise.editable:
        if not any(map(replace(exercise, editable=(pattern,)).is_editable, given)):
            yield f"editable in exercise.toml names {pattern!r}, which is no given file"
    for path in solution_leftovers(exercise):
        yield f"students would get {path}, which solution.ipynb writes: {ADVICE}"
    yield from source_mistakes(exercise)
