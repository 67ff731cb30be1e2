"""The `labkit exercise` command."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from shlex import quote

from labkit.base.errors import InvalidParameter
from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.subcommand_dispatch import run_subcommand
from labkit.grading.runner import open_grader
from labkit.instructor.authoring.exercise.conversion import TEXTS
from labkit.instructor.authoring.exercise.editions import record_edition
from labkit.instructor.authoring.exercise.exam_release import release_exam
from labkit.instructor.authoring.exercise.new_edition import begin_edition
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.authoring.exercise.solution_files import describe_unwatched
from labkit.instructor.authoring.exercise.template import TEMPLATE_FLAGS, create_exercise
from labkit.instructor.authoring.exercise.upgrade import upgrade_exercise_directory
from labkit.instructor.authoring.exercise.validation import validate_exercise
from labkit.instructor.authoring.exercise.validation_record import validation_warning
from labkit.instructor.gradebook.lms.roster import read_roster
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.exam.definition import Exam, is_exam
from labkit.records.course.course_directory import builtin_course, protect_originals
from labkit.records.course.given_files import unlisted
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
            "convert",
            "[OPTIONS] DIR",
            "Join an exercise's two notebooks into one source, solution.ipynb\n\nThe other "
            "commands do this themselves, unless the texts of the two disagree.",
            "cli:convert",
            operands=(1, 1),
            flags="--text string | Where they disagree, take this one: students or solution",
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


def _load(call: Call, text: str = "") -> Exercise:
    """Load the exercise that a command names, and convert it if it has the earlier layout."""
    exercise = Exercise.load(Path(call.args[0]))
    notes = upgrade_exercise_directory(exercise.folder, text)
    for note in notes:
        call.surface.err(f"{for_terminal(note)}\n")
    return Exercise.load(exercise.folder) if notes else exercise


def convert(call: Call) -> None:
    """Run `labkit exercise convert`."""
    text = call.flags["text"]
    if text not in ("", *TEXTS):
        raise InvalidParameter(f"--text cannot be {text!r}", hint=" or ".join(TEXTS))
    exercise = _load(call, text)
    if exercise.notebook_path != exercise.solution_path:
        raise InvalidParameter(
            f"cannot convert {exercise.folder}: it is a release, an exam's task or an earlier "
            "edition",
            hint="it works as it is; name the directory in which you write the exercise",
        )
    call.surface.out(f"{exercise.solution_path} is the exercise's one source\n")


def validate(call: Call) -> int:
    """Run `labkit exercise validate`."""
    folder = Path(call.args[0])
    if not is_exam(folder):
        exercise = _load(call)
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
    exercise, name = _load(call), call.args[1]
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
    exercise = _load(call)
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
    if given := [path.relative_to(exercise.folder).as_posix() for path in exercise.files]:
        call.surface.out(f"students also get: {for_terminal(', '.join(given))}\n")
    others = [path.name for path in unlisted(exercise.folder, exercise.listed_files)]
    if (exercise.folder / "README.md").exists() and "README.md" not in given:
        others.append("README.md")
    if others:
        names = for_terminal(abbreviate(others))
        call.surface.out(f"left out, because files in exercise.toml does not list it: {names}\n")
