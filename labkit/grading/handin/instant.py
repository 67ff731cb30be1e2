"""`%check` and `%hint`: an exercise's checks as instant feedback in the student's notebook.

Hidden checks are skipped. The exercise is the one named, else LABKIT_EXERCISE, else the one in the
working directory.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client import kustomize
from labkit.client.selection import Selection
from labkit.client.targets.selection import selected_engine
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.handin.hint_counts import count_hint
from labkit.grading.handin.kept_points import with_kept_points
from labkit.grading.handin.last_check import last_check
from labkit.grading.handin.stop_losses import with_stop_losses
from labkit.grading.handin.stuck_rollouts import with_stuck_rollouts
from labkit.lessons.cells.execution import extension_of, has_extension
from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.checks.checks import Check, evaluate, hidden_points, load_checks
from labkit.lessons.checks.fingerprint import judged_by
from labkit.lessons.checks.report import Report, run_all
from labkit.lessons.checks.state.bounded_http import (
    BoundedHttpClient,
    connect_unix,
)
from labkit.lessons.checks.state.controller_proxy import Reconcile, missing
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.images import image_ids
from labkit.lessons.checks.state.selected_api import SelectedApi
from labkit.lessons.checks.state.waiting import SharedWaits
from labkit.lessons.checks.state.world import World
from labkit.lessons.progress.store import record_checks, record_mark
from labkit.lessons.recording.exercise_recorder import notebook_file
from labkit.records.course.answers import answers_for
from labkit.records.course.editions import Editions, edition_folder
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.grader_mode import is_grading
from labkit.views.common.style import as_code, with_style

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_CONNECT_TIMEOUT_S = 10.0
_given: dict[tuple[str, str], int] = {}


@dataclass(frozen=True, slots=True)
class Hint:
    """One hint: the `number`-th of `of` for the check with this title."""

    check: str
    text: str
    number: int
    of: int

    def __repr__(self) -> str:
        return f"hint {self.number} of {self.of} for “{self.check}”: {self.text}"

    def _repr_html_(self) -> str:
        return with_style(as_code(repr(self)).replace("\n", "<br>"))


def check(
    exercise: str | None = None,
    *,
    seed: int | None = None,
    failed_pulls: Sequence[str] = (),
    stage: int | None = None,
    level: int | None = None,
    selection: Selection,
) -> Report:
    """Evaluate the visible checks of `exercise` against the lab that is running here.

    `seed` is the notebook's own parameter of that name unless given. `stage` selects one stage.
    With a `level`, the report begins with that level's checks, and the others get no time to pass.
    While the lab lacks an image of `failed_pulls`, what is not met is not judged.
    While a submission is graded the checks are elsewhere, and the report is empty and says so.
    """
    if is_grading():
        if stage is None and (request_check := getattr(_shell(), "request_check", None)):
            request_check()
        return Report(exercise or os.getenv("LABKIT_EXERCISE", ""), (), stage=stage)
    folder = find_edition(exercise)
    world = local_world(folder.name, selection=selection, seed=seed, folder=folder)
    if level is None:
        report = run_checks(folder, world, stage=stage)
    else:
        report = _run_for_level(selection.paths, folder, world, level)
    report = with_kept_points(report, selection.paths)
    missing_images = sorted(set(failed_pulls) - image_ids(world, failed_pulls).keys())
    if missing_images and not report.passed:
        names = ", ".join(f"`{name}`" for name in missing_images)
        reason = f"the lab could not get {names}. Connect to a network, and `docker pull` it."
        report = _without_verdicts(report, reason)
    elif not report.passed and kustomize.is_missed_in(selection.paths):
        report = _without_verdicts(report, f"a command needed {kustomize.REQUIREMENT}.")
    else:
        scores = {r.check.name: None if r.is_unavailable_stage else r.score for r in report.results}
        points = {definition.name: definition.points for definition in _visible_checks(folder)}
        record_checks(Path(), folder.name, scores, points)
        results = tuple(result for result in report.results if not result.check.is_optional)
        if all(result.check.stage is None for result in report.results):
            required = replace(report, results=results or report.results)
            record_mark(Path(), folder.name, "required", required.score, required.max_score)
    report = with_stop_losses(replace(report, level=level, target=world.target), selection.paths)
    return replace(
        with_stuck_rollouts(report, world, selection.help),
        images=image_ids(world, _image_names(folder)),
        hidden_points=hidden_points(folder),
        edition=Editions(folder).own,
        judged_by=judged_by(folder, load_checks(folder)),
        debriefs=_debriefs(report),
    )


def _run_for_level(paths: LabPaths, folder: Path, world: World, level: int) -> Report:
    """Evaluate every visible check, but wait for the lab only in those of `level`.

    A check that passed last time may wait too. It may be waiting for the effect of its own request,
    and would otherwise lose its points.
    """
    last_scores, results, hurried = last_check(paths, folder.name), [], set()
    for definition in _visible_checks(folder):
        if (
            definition.level in (None, level)
            or last_scores.get(definition.name) == definition.points
        ):
            results.append(evaluate(definition, world))
            continue
        waits = SharedWaits(limit_s=0)
        with waits.applied():
            results.append(evaluate(definition, world))
        if waits.was_cut_short and results[-1].outcome == "unmet":
            hurried.add(definition.level or 0)
    return Report(folder.name, tuple(results), hurried_levels=tuple(sorted(hurried)))


def _debriefs(report: Report) -> tuple[str, ...]:
    """Call `conclude` of each passed check, and return the debriefs for the report's level."""
    debriefs = []
    for result in report.results:
        for verdict in result.verdicts if result.state == "passed" else ():
            debrief = verdict.conclude() if verdict.conclude else None
            if debrief is not None and result in report.leading:
                debriefs.append(debrief)
    return tuple(debriefs)


def levels_of(exercise: str | None = None) -> list[int]:
    """Return the numbers of the levels that an exercise's visible checks name."""
    checks = _visible_checks(find_edition(exercise))
    return sorted({definition.level for definition in checks if definition.level is not None})


def _visible_checks(folder: Path, stage: int | None = None) -> list[Check]:
    """Return the checks that a student can run, or those of one stage."""
    checks = [definition for definition in load_checks(folder) if not definition.hidden]
    if stage is None:
        return checks
    stages = sorted({definition.stage for definition in checks if definition.stage is not None})
    if stage not in stages:
        hint = f"its stages: {', '.join(map(str, stages))}" if stages else "leave out --stage"
        raise InvalidParameter(f"{folder.name} has no stage {stage}", hint=hint)
    return [definition for definition in checks if definition.stage == stage]


def _without_verdicts(report: Report, reason: str) -> Report:
    """Return the report with each unmet check marked as not judged, for `reason`."""
    results = list(report.results)
    for index, result in enumerate(results):
        if result.outcome == "unmet":
            loss = result.losses[0]
            problem = f"{reason}\nexpected: {loss.expected}\nobserved: {loss.found}"
            results[index] = replace(result, state="broken", problem=problem)
    return replace(report, results=tuple(results))


def find_edition(exercise: str | None = None, directory: Path | None = None) -> Path:
    """Return the directory of the calling notebook's edition, unless `exercise` is a directory.

    The notebook is in `directory`, by default the working directory. Raises LabkitError.
    """
    folder = find_exercise(exercise, directory)
    if exercise and "/" in exercise:
        return folder
    return edition_folder(folder, (directory or Path()) / notebook_file(folder.name, _shell()))


def _image_names(folder: Path) -> list[str]:
    """Return the images that exercise.toml lists. The grader reports a file that is invalid."""
    try:
        return [str(name) for name in read_exercise_settings(folder).get("images", ())]
    except (LabkitError, TypeError):
        return []


def _shell() -> InteractiveShell | None:
    """Return the running shell, without importing IPython into a terminal's command."""
    ipython = sys.modules.get("IPython")
    return ipython.get_ipython() if ipython else None


def _notebook_directory() -> Path:
    """Return the directory of the calling lesson's files, which `%cd` does not change."""
    shell = _shell()
    if shell is None or not has_extension(shell):
        return Path()
    return extension_of(shell).exercise_directory()


def _notebook_seed() -> int:
    """Return the calling notebook's `seed` variable, or 0."""
    seed = _notebook_names().get("seed", 0)
    return seed if isinstance(seed, int) else 0


def _notebook_function(name: str) -> Reconcile:
    """Return a function of the calling notebook. Raises Missing."""
    function = _notebook_names().get(name)
    if not callable(function):
        raise missing(name)
    return cast("Reconcile", function)


def _notebook_names() -> dict[str, Any]:
    shell = _shell()
    return shell.user_ns if shell is not None else {}


def run_checks(
    folder: Path, world: World, *, hidden: bool = False, stage: int | None = None
) -> Report:
    """Evaluate the checks in `folder` against `world`: the visible ones, a stage's, or all."""
    chosen = load_checks(folder) if hidden else _visible_checks(folder, stage)
    return replace(run_all(folder.name, chosen, world), stage=stage)


def local_world(
    exercise: str,
    *,
    seed: int | None = None,
    folder: Path | None = None,
    selection: Selection,
) -> World:
    """Return the World of the selected engine and cluster, by default the lab's.

    A DOCKER_HOST that points to one of the lab's nodes still counts as this lab.
    """
    engine = selected_engine(selection)
    lab_socket = partial(connect_unix, selection.paths.docker_socket)
    docker = BoundedHttpClient(
        lab_socket if engine.node else partial(engine.client.dial, _CONNECT_TIMEOUT_S)
    )
    lab = SelectedApi(engine)
    answers = answers_for(exercise)
    return World(
        docker,
        lab,
        answers=answers,
        seed=_notebook_seed() if seed is None else seed,
        controller=_notebook_function,
        directory=_notebook_directory(),
        exercise=folder,
    )


def hints_for(selection: Selection, exercise: str | None = None) -> dict[str, tuple[str, ...]]:
    """Return the hints of each visible check that has any, by title."""
    folder = find_edition(exercise)
    checks = (definition for definition in _visible_checks(folder) if definition.has_hints)
    return {definition.title: _hints_of(selection, definition, folder) for definition in checks}


def _hints_of(selection: Selection, definition: Check, folder: Path) -> tuple[str, ...]:
    if definition.hints_for:
        return tuple(
            definition.hints_for(local_world(folder.name, selection=selection, folder=folder))
        )
    return definition.hints


def next_hint(
    exercise: str | None = None,
    check: str | None = None,
    *,
    stage: int | None = None,
    level: int | None = None,
    selection: Selection,
) -> Hint | None:
    """Return the next hint, from vague to explicit, or None if there is none.

    Without `check` (a title or part of one), it is for the first failing check of the exercise or
    of its `stage` or `level`. The last hint repeats.
    """
    if is_grading():
        return None
    folder = find_edition(exercise)
    hints = hints_for(selection, str(folder))
    checks = [each for each in _visible_checks(folder, stage) if level in (None, each.level)]
    if check is None:
        title = _first_unmet_title(
            checks, local_world(folder.name, selection=selection, folder=folder)
        )
    else:
        titles = (definition.title for definition in checks if definition.has_hints)
        title = next((name for name in titles if check.lower() in name.lower()), None)
    if title is None:
        return None
    key = (str(folder), title)
    number = min(_given.get(key, 0) + 1, len(hints[title]))
    _given[key] = number
    names = {definition.title: definition.name for definition in _visible_checks(folder)}
    count_hint(folder.name, names[title], number, _notebook_directory(), paths=selection.paths)
    return Hint(title, hints[title][number - 1], number, len(hints[title]))


def _first_unmet_title(checks: Sequence[Check], world: World) -> str | None:
    """Return the title of the first unmet check with hints. The later checks do not run."""
    results = []
    for definition in checks:
        results.append(evaluate(definition, world))
        if results[-1].outcome == "unmet" and definition.has_hints:
            return definition.title
    checklist = Checklist(tuple(results))
    if not checklist.first_unmet and (result := checklist.first_not_judged):
        raise CannotJudge(
            f"no hint, because “{result.check.title}” could not be judged: {result.problem}"
        )
    return None
