"""`drill incident`: building an exercise's incident in the exercise's own lab.

Unlike a drill, it is recorded in that lab, so any number of exercises can be half done.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from shlex import quote

from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure
from labkit.commands.grammar.tree import Call
from labkit.coursefiles.notebook_file import read_notebook
from labkit.grader_mode import is_grading
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.submissions.variants import encode_variants, replayed_variants, saved_variants
from labkit.lesson_labs.incident_records import (
    IncidentRecord,
    Variant,
    read_incident,
    save_incident,
)
from labkit.practice.drills import session
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import (
    OTHER_ENGINE,
    drill_of,
    evidence_key,
    evidence_of,
    find_incident,
)
from labkit.practice.drills.runner import Runner
from labkit.targets.selection import is_lab_selected

__all__ = ["start"]


def start(call: Call) -> None:
    """Run `drill incident`. A second run shows the report again, and keeps the student's work."""
    [name] = call.args
    if not call.flags.given("seed"):
        raise InvalidParameter(
            "an incident needs the exercise's seed",
            hint=f"%lab drill incident {quote(name)} --seed {{seed}}",
        )
    seed = call.flags["seed"]
    drill = drill_of(name, seed, _earlier_variant(name))
    if not is_lab_selected():
        session.say(call, f"This level is left out: {OTHER_ENGINE}.")
        return
    record = read_incident(name)
    parent = str(session.working_directory())
    with session.build_lock(in_lab=True), session.open_runner(call, drill, parent) as runner:
        is_current = record is not None and record.is_built and record.seed == seed
        if record and is_current and not call.flags["again"] and not session.is_gone(call, runner):
            session.restore_faults(call, runner, is_solved=record.is_solved)
        else:
            record = _build(call, runner, name, record)
    report = session.describe(call, drill, parent, record.observation)
    question = (
        f"Evidence: {evidence_of(drill).question} Find it before you repair, and record it with "
        f'`answer("{evidence_key(name)}", "…")`.'
    )
    session.show_assignment(call, f"Incident at {drill.values['app']}", f"{report}\n\n{question}")
    variant = Variant(seed, drill.names[0], drill.seed)
    call.surface.save_with_output({"variants": encode_variants({name: variant})})


def _earlier_variant(name: str) -> Variant | None:
    """Return the variant that the student has had before, in this lab or in one that is gone."""
    with suppress(LabkitError, OSError, ValueError):
        if is_grading():
            return replayed_variants().get(name)
        if record := read_incident(name):
            return record.variant
        return saved_variants(read_notebook(Path(f"{_exercise_name()}.ipynb"))).get(name)
    return None


def _build(call: Call, runner: Runner, name: str, earlier: IncidentRecord | None) -> IncidentRecord:
    drill = runner.drill
    record = IncidentRecord(
        name,
        seed=call.flags["seed"],
        exercise=_exercise_name(),
        parent=str(runner.directory.parent),
        subjects=[drill.values["app"], *find_incident(name).subjects],
        where_to_look=drill.first_hint,
        variant_name=drill.names[0],
        values_seed=drill.seed,
    )
    if call.flags["again"]:
        runner.remove()  # edited files go to the trash
    with _files_set_aside(runner.directory):
        if earlier:
            _remove(drill_of(name, earlier.seed, earlier.variant), Path(earlier.parent))
        runner.ensure_unused()
        # Saved first, so that the next run cleans up if this process is killed.
        save_incident(record)
        with session.removed_on_failure(runner):
            runner.build()
    if drill.scenario.redeploy and runner.has_edited_files():
        session.say(
            call,
            f"The incident is back, but {runner.directory.name} still has your changes. To get "
            "the original files too, run a copy of this line with `--again`.",
        )
    record = replace(record, is_built=True, observation=runner.observation)
    save_incident(record)
    return record


def _remove(drill: Drill, parent: Path) -> None:
    with closing(Runner(drill, parent)) as runner:
        runner.remove()


def _exercise_name() -> str:
    with suppress(LabkitError, OSError):
        return find_exercise().name
    return ""


@contextmanager
def _files_set_aside(directory: Path) -> Iterator[None]:
    """Hide the student's version of a directory while the fault is deployed from the original.

    It exists after Start again, on another computer, and in the grader. Raises SystemFailure.
    """
    aside = directory.with_name(f".{directory.name}.yours")
    try:
        if directory.exists() and aside.exists():
            # A build was killed. The student may have edited what it wrote, so that is kept too.
            kept = tempfile.mkdtemp(prefix=f"{directory.name}.interrupted-", dir=directory.parent)
            directory.rename(kept)
        elif directory.exists():
            directory.rename(aside)
        try:
            yield
        finally:
            if aside.exists():
                _put_back(aside, directory)
    except OSError as error:
        raise SystemFailure(
            f"cannot keep your files in {directory} apart from the incident's: {error}",
            hint=f"check the disk's free space and run this again; yours may be in {aside.name}",
        ) from error


def _put_back(aside: Path, directory: Path) -> None:
    """Make `directory` equal to `aside`. It is changed in place, as containers may mount it."""
    for path in list(directory.rglob("*")):
        # The student may have deleted a path, or replaced it with a link or another type of file.
        own = aside / path.relative_to(directory)
        if path.is_file() and (own.is_symlink() or not own.is_file()):
            path.unlink()
        elif path.is_dir() and (own.is_symlink() or own.is_file()):
            shutil.rmtree(path)
    shutil.copytree(aside, directory, symlinks=True, dirs_exist_ok=True)
    # A half-removed directory must never be taken for the student's version.
    copied = aside.with_suffix(".copied")
    shutil.rmtree(copied, ignore_errors=True)  # left by a build that was killed here
    shutil.rmtree(aside.rename(copied))
