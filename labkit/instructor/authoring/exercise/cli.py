"""The `labkit exercise` command."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from shlex import quote

from labkit.base.errors import InvalidParameter
from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.subcommand_dispatch import run_subcommand
from labkit.grading.runner import open_grader
from labkit.instructor.authoring.exercise.editions import record_edition
from labkit.instructor.authoring.exercise.exam_release import release_exam
from labkit.instructor.authoring.exercise.new_edition import begin_edition
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.authoring.exercise.solution_files import describe_unwatched
from labkit.instructor.authoring.exercise.template import TEMPLATE_FLAGS, create_exercise
from labkit.instructor.authoring.exercise.validation import validate_exercise
from labkit.instructor.authoring.exercise.validation_record import validation_warning
from labkit.instructor.gradebook.lms.roster import read_roster
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.exam.definition import Exam, is_exam
from labkit.records.course.course_directory import builtin_course, protect_originals
from labkit.records.course.incident_files import read_variant_lists
from labkit.records.course.schedule import course_of

TABLE = Tree(
    program="labkit exercise",
    description="Write, validate and release an exercise",
    commands=(
        Command(
            "new",
            "[OPTIONS] DIR",
            "Create an exercise from a template that already validates",
            "cli:new",
            operands=(1, 1),
            flags=TEMPLATE_FLAGS,
        ),
        Command(
            "validate",
            "DIR",
            "Grade the solution, the untouched notebook and the planted solutions\n\nEach variant "
            "of an incident is also built and repaired. The exit code is 1 if anything fails, or "
            "gets other points than it should.",
            "cli:validate",
            operands=(1, 1),
        ),
        Command(
            "variants",
            "[OPTIONS] EXERCISE",
            "Show the variants of an exercise's incidents, with their solutions\n\nEXERCISE is a "
            "directory, or the name or number of one in the course. It is not changed.",
            "variants_command:variants",
            operands=(1, 1),
            flags="--start string | Build this variant as a drill, in place of the current one",
        ),
        Command(
            "edition",
            "[OPTIONS] DIR NAME",
            "Keep an exercise as the earlier edition NAME, and begin a new one\n\nStudents who "
            "have the earlier one keep its checks and its variants.",
            "cli:edition",
            operands=(2, 2),
            flags="""
--add strings    | Variants that the new edition also offers
--retire strings | Variants that it no longer offers
""",
        ),
        Command(
            "release",
            "[OPTIONS] DIR",
            "Write the students' version, without solutions and hidden checks",
            "cli:release",
            operands=(1, 1),
            flags="""
--out string    | The directory in which the release is created (default "release")
--roster string | A roster or grade sheet: write a copy with its own seed for each student or group
""",
        ),
    ),
    groups=(),
)
_DELIVERIES = {
    "moodle-handouts.zip": 'in Moodle, "Upload multiple feedback files in a zip"',
    "canvas-seeds.csv": "import it into an assignment that does not count towards the final grade",
}


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit exercise`. Raises LabkitError."""
    return run_subcommand(TABLE, argv, "labkit.instructor.authoring.exercise", selection=selection)


def new(call: Call) -> None:
    """Run `labkit exercise new`."""
    incident, borrowed = call.flags["incident"], call.flags["borrow"]
    folder, platform = Path(call.args[0]), call.flags["platform"]
    for path in create_exercise(folder, incident=incident, borrowed=borrowed, platform=platform):
        call.surface.out(f"{path}\n")
    call.surface.out(f"next: labkit exercise validate {quote(call.args[0])}\n")


def validate(call: Call) -> int:
    """Run `labkit exercise validate`."""
    folder = Path(call.args[0])
    if not is_exam(folder):
        exercise = Exercise.load(folder)
        protect_originals(exercise.folder)
        return _validate(call, exercise)
    protect_originals(folder)
    status = 0
    for exercise in Exam.load(folder).exercises:
        call.surface.out(f"{exercise.name}\n")
        status |= _validate(call, exercise)
    return status


def _validate(call: Call, exercise: Exercise) -> int:
    is_valid = True
    with open_grader(exercise, call.client.selection) as grader:
        grader.private = (exercise.folder, Path.home())
        for finding in validate_exercise(grader, lambda text: call.surface.err(f"{text}\n")):
            is_valid &= finding.is_ok
            call.surface.out(f"{'✔' if finding.is_ok else '✘'} {for_terminal(finding.text)}\n")
            for line in "\n".join(finding.details).splitlines():
                call.surface.out(f"    {for_terminal(line)}\n")
    return 0 if is_valid else 1


def edition(call: Call) -> None:
    """Run `labkit exercise edition`."""
    exercise, name = Exercise.load(Path(call.args[0])), call.args[1]
    place = begin_edition(exercise, name, call.flags["add"] or (), call.flags["retire"] or ())
    call.surface.out(
        f"{place}: the edition {name}, which judges the notebooks that students have\n"
    )
    for incident, names in read_variant_lists(exercise.folder).items():
        call.surface.out(f"{incident} now has: {', '.join(names)}\n")
    call.surface.out(f"next: labkit exercise validate {quote(call.args[0])}\n")


def release(call: Call) -> None:
    """Run `labkit exercise release`."""
    if is_exam(Path(call.args[0])):
        if call.flags["roster"]:
            raise InvalidParameter(
                "an exam takes no --roster: each student's name selects a variant",
                hint="leave it out",
            )
        protect_originals(Path(call.args[0]))
        folder = release_exam(Exam.load(Path(call.args[0])), Path(call.flags["out"]))
        call.surface.out(f"{folder}: give each student a copy when the exam begins\n")
        return
    exercise = Exercise.load(Path(call.args[0]))
    protect_originals(exercise.folder)
    exercise = exercise.in_course(course_of(exercise.folder))
    people = read_roster(Path(call.flags["roster"])).people if call.flags["roster"] else ()
    unvalidated = validation_warning(call.selection.paths, exercise)
    if warning := describe_unwatched(exercise) or unvalidated:
        call.surface.err(f"warning: {for_terminal(warning)}\n")
    folder = release_exercise(exercise, Path(call.flags["out"]), people)
    if not exercise.folder.is_relative_to(builtin_course() / "exercises"):
        record_edition(exercise, exercise.folder.parent)
    hidden = sum(check.hidden for check in exercise.checks)
    call.surface.out(f"{folder}: {len(exercise.checks) - hidden} checks, {hidden} hidden removed\n")
    if people:
        call.surface.out(f"seeds: {folder / 'seeds.csv'}; grade with --seed each\n")
        for name, action in _DELIVERIES.items():
            if (folder / name).exists():
                call.surface.out(f"{folder / name}: {action}\n")
    if names := ", ".join(path.name for path in exercise.files):
        call.surface.out(f"students also get: {names}\n")
    if (exercise.folder / "README.md").exists() and "README.md" not in names:
        call.surface.out("README.md is left out, unless files in exercise.toml names it\n")
