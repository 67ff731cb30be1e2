"""The `labkit gradebook` command: everything after `labkit grade`."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.written_files import content_hash
from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.output_file import write_output
from labkit.commands.subcommand_dispatch import run_subcommand
from labkit.instructor.gradebook.exports.grade_sheet import HAS_OTHER_GRADE
from labkit.instructor.gradebook.exports.stale import exported_files
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.lms.roster import read_roster
from labkit.instructor.gradebook.marks.grade import Grade, describe_adjustments
from labkit.instructor.gradebook.marks.history import history as events_of
from labkit.instructor.gradebook.operations import cases, late_work, outcome, returning
from labkit.instructor.gradebook.operations.names import find_student
from labkit.instructor.gradebook.operations.outcome import Outcome
from labkit.instructor.gradebook.operations.returning import Export
from labkit.instructor.gradebook.pages.class_report import render_class_report
from labkit.instructor.gradebook.policy import LateRule
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.run_summary import describe_changes
from labkit.instructor.gradebook.tables import csv_text
from labkit.instructor.gradebook.term import GradedExercise, term_table
from labkit.lessons.checks.report import format_points

_DRY_RUN = "--dry-run | Only show whose marks would change"
TABLE = Tree(
    program="labkit gradebook",
    description="Review grades and return them. GRADES is the --out directory of labkit grade",
    commands=(
        Command(
            "review",
            "[OPTIONS] [GRADES]",
            "Grade downloads, decide cases and return the marks, in a browser\n\nWithout GRADES, "
            "the page has the whole term of your course. It is served on 127.0.0.1,\nat a secret "
            "address, until you press Ctrl-C.",
            "cli:review",
            operands=(0, 1),
            flags="--port int | The port to listen on; by default, a free one",
        ),
        Command(
            "policy",
            "[OPTIONS] GRADES [FILE]",
            "Set what late work costs, or apply a TOML file of rules\n\nThe options change the "
            "late rule, and FILE replaces the last file. Both hold for every later run of\n"
            "labkit grade.",
            "cli:policy",
            operands=(1, 2),
            flags=f"""
--deducted-by string     | Who deducts where Moodle or Canvas can: labkit or platform
{_DRY_RUN}
--grace-minutes string   | The delay that costs nothing
--max-percent string     | The most that lateness costs
--percent-of string      | What the percentage is of: maximum or earned
--percent-per-day string | What each day costs that has begun
--zero-after-days string | The days after which late work gets 0
""",
        ),
        Command(
            "adjust",
            "[OPTIONS] GRADES STUDENT",
            "Give a student or group an extension, a waiver or a bonus, or choose their upload",
            "cli:adjust",
            operands=(2, 2),
            flags=f"""
--bonus string     | The points to add
--days-late string | How late the work is, in place of what the platform says
{_DRY_RUN}
--extension string | The days by which their deadline is later
--upload int       | The number of the upload that counts, as labkit gradebook show lists it
--waive            | Deduct nothing for their lateness
""",
        ),
        Command(
            "show",
            "GRADES [STUDENT]",
            "List the open cases, or show a student's mark, uploads and history",
            "cli:show",
            operands=(1, 2),
        ),
        Command(
            "undo",
            "GRADES NUMBER [NUMBER...]",
            "Take decisions back, by their numbers in labkit gradebook show",
            "cli:undo",
            operands=(2, None),
        ),
        Command(
            "mark",
            "[OPTIONS] GRADES STUDENT [POINTS]",
            "Set a student's or group's points or comment by hand\n\nWithout POINTS, the current "
            "mark is accepted. Either way the case leaves the review page,\nand the decision "
            "holds until the files or the checks' points change.",
            "cli:mark",
            operands=(2, 3),
            flags="""
--clear          | Take back what was set by hand
--comment string | A comment for the student's report
""",
        ),
        Command(
            "fill",
            "[OPTIONS] GRADES SHEET",
            "Enter the marks in a copy of your Moodle worksheet or Canvas gradebook",
            "cli:fill",
            operands=(2, 2),
            flags="""
--column string     | The title or number of the assignment in a Canvas gradebook
-o, --output string | The file to write; by default, GRADES/SHEET.filled.csv
--replace           | Replace the grades that the sheet already has
--zero-missing      | Enter 0 for students who handed in nothing and have no grade yet
""",
        ),
        Command(
            "feedback",
            "[OPTIONS] GRADES",
            "Write the students' reports as a zip file that Moodle or Canvas takes back",
            "cli:feedback",
            operands=(1, 1),
            flags="-o, --output string | The file to write; by default, GRADES/feedback.zip",
        ),
        Command(
            "gradescope",
            "[OPTIONS] GRADES [STUDENT]",
            "Write a student's grade as Gradescope's results.json",
            "cli:gradescope",
            operands=(1, 2),
            flags="-o, --output string | The file to write; by default, GRADES/results.json",
        ),
        Command(
            "report",
            "[OPTIONS] GRADES [GRADES...]",
            "Write the class report, with charts and the table of the term\n\nThe table is also "
            "written beside the report, as CSV.",
            "cli:report",
            operands=(1, None),
            flags="""
--anonymous         | Leave out all names and the table of the term, to show it in a lecture
-o, --output string | The HTML file to write; by default, class-report.html
""",
        ),
    ),
    groups=(),
)


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit gradebook`. Raises LabkitError."""
    return run_subcommand(TABLE, argv, selection=selection)


def review(call: Call) -> None:
    """Run `labkit gradebook review`."""
    from labkit.instructor.gradebook.review.server import ReviewServer

    path = Path(call.args[0]) if call.args else None
    with ReviewServer(path, call.selection, call.flags["port"]) as server:
        server.serve_until_interrupted()


def policy(call: Call) -> None:
    """Run `labkit gradebook policy`."""
    directory, preview = GradeDirectory.existing(Path(call.args[0])), call.flags["dry-run"]
    settings: dict[str, Any] = {}
    for flag in filter(call.flags.given, ("deducted-by", "percent-of")):
        settings[flag.replace("-", "_")] = call.flags[flag]
    numbers = ("percent-per-day", "max-percent", "grace-minutes", "zero-after-days")
    for flag in filter(call.flags.given, numbers):
        settings[flag.replace("-", "_")] = _number(call, flag)
    if bool(settings) == bool(call.args[1:]):
        raise InvalidParameter(
            "give either a policy file or options", hint="for example --percent-per-day 10"
        )
    if settings:
        rule = replace(directory.record.policy.late or LateRule(), **settings)
        result = late_work.set_late_rule(directory, rule, preview=preview)
    else:
        path = Path(call.args[1])
        data = path.read_bytes()
        result = late_work.apply_policy_file(directory, data, path.name, preview=preview)
    _conclude(call, directory, result, preview=preview)
    if preview:
        return
    grades = directory.grades()
    for row in grades:
        if row.score is not None and row.adjustments:
            _print(call, f"{row.student}: {format_points(row.score)} ({describe_adjustments(row)})")
    _print(call, f"{sum(bool(row.adjustments) for row in grades)} marks adjusted")
    _print_open(call, grades)


def adjust(call: Call) -> None:
    """Run `labkit gradebook adjust`."""
    directory, name = GradeDirectory.existing(Path(call.args[0])), call.args[1]
    flags, preview = ("extension", "days-late", "bonus", "waive", "upload"), call.flags["dry-run"]
    given = [flag for flag in flags if call.flags.given(flag)]
    if len(given) != 1:
        raise InvalidParameter(f"give exactly one of --{', --'.join(flags)}")
    if given == ["upload"]:
        case = cases.case_of(_one_student(directory, name))
        works = dict(enumerate((upload.work for upload in cases.uploads(directory, case)), 1))
        work = works.get(call.flags["upload"], "")
        result = cases.choose_upload(directory, case.key, work, preview=preview)
    elif given == ["waive"]:
        value = float(call.flags["waive"])
        result = late_work.set_term(directory, name, "waiver", value, preview=preview)
    else:
        term, value = given[0].replace("-", "_"), _number(call, given[0])
        result = late_work.set_term(directory, name, term, value, preview=preview)
    _conclude(call, directory, result, preview=preview)
    if not preview:
        _print_marks(call, directory, name)


def show(call: Call) -> None:
    """Run `labkit gradebook show`."""
    directory = GradeDirectory.existing(Path(call.args[0]))
    if not call.args[1:]:
        listed = cases.open_cases(directory)
        _print_lines(call, (f"{case.title}, {case.student}: {case.reason}" for case in listed))
        _print(call, f"{len(listed)} to review")
        return
    case = cases.case_of(_one_student(directory, call.args[1]))
    _print_marks(call, directory, case.student)
    _print_lines(call, filter(None, (case.reason, *case.other_reasons)))
    for number, upload in enumerate(cases.uploads(directory, case), 1):
        details = filter(None, (upload.label, upload.time, "counts" if upload.is_counted else ""))
        _print(call, f"--upload {number}: {upload.mark or 'not graded'} ({', '.join(details)})")
    for event in events_of(case.row, directory.record):
        handle = f" [undo {event.reversible}]" if event.reversible else ""
        _print(call, f"{event.at}  {event.text}{' [undone]' if event.is_reversed else handle}")


def undo(call: Call) -> None:
    """Run `labkit gradebook undo`."""
    path, *numbers = call.args
    if not all(number.isdecimal() for number in numbers):
        raise InvalidParameter(
            f"cannot undo {' '.join(numbers)!r}",
            hint="give the numbers that labkit gradebook show GRADES STUDENT lists",
        )
    directory = GradeDirectory.existing(Path(path))
    _conclude(call, directory, outcome.undo(directory, map(int, numbers)))


def mark(call: Call) -> None:
    """Run `labkit gradebook mark`."""
    path, name, *points = call.args
    comment = call.flags["comment"] if call.flags.given("comment") else None
    if call.flags["clear"] and (points or comment is not None):
        raise InvalidParameter("--clear takes neither points nor a comment")
    directory = GradeDirectory.existing(Path(path))
    if call.flags["clear"]:
        result = cases.clear_mark(directory, name)
    else:
        result = cases.set_mark(directory, name, points[0] if points else None, comment)
    _print_marks(call, directory, name)
    _print(call, f"{len(cases.open_cases(directory))} left to review")
    _conclude(call, directory, result)


def fill(call: Call) -> None:
    """Run `labkit gradebook fill`."""
    directory = GradeDirectory.existing(Path(call.args[0]))
    result, export = returning.take_and_fill(
        directory,
        read_roster(Path(call.args[1])),
        column=call.flags["column"],
        zero_missing=call.flags["zero-missing"],
        replace=call.flags["replace"],
    )
    _print_lines(call, (*describe_changes(result.changes), *result.notes))
    output = _write_export(call, directory, export)
    for student, old, new in export.cells:
        _print(call, f"{student}: {f'{old} replaced by ' if old else ''}{new}")
    _print(call, f"{output}: {export.count} marks entered in the column {export.column}")
    for reason, students in export.left_out.items():
        flag = " (--replace)" if reason == HAS_OTHER_GRADE else ""
        _print_names(call, f"unchanged, {reason}{flag}", students)
    grades = directory.grades()
    late = [f"{row.student} ({row.origin.late})" for row in grades if row.origin.late]
    _print_names(call, "late", late)
    above = [row.student for row in grades if (row.final_score or 0) > row.max]
    _print_names(call, "above the maximum, which is entered instead", above)
    _print_open(call, grades)


def feedback(call: Call) -> None:
    """Run `labkit gradebook feedback`."""
    directory = GradeDirectory.existing(Path(call.args[0]))
    export = returning.feedback(directory)
    _print(call, f"{_write_export(call, directory, export)}: {export.count} reports")
    for reason, students in export.left_out.items():
        _print_names(call, f"left out, {reason}", students)


def gradescope(call: Call) -> None:
    """Run `labkit gradebook gradescope`."""
    directory = GradeDirectory.existing(Path(call.args[0]))
    export = returning.gradescope(directory, *call.args[1:])
    _print(call, str(_write_export(call, directory, export)))


def report(call: Call) -> None:
    """Run `labkit gradebook report`."""
    exercises: dict[str, GradedExercise] = {}
    for path in call.args:
        directory = GradeDirectory.existing(Path(path))
        grades = returning.finished_grades(directory)
        Publisher(directory).catch_up()
        exercise = GradedExercise(directory.title, grades, directory.progress())
        if exercises.setdefault(name := exercise.grades[0].exercise, exercise) is not exercise:
            raise InvalidParameter(
                f"{path} would count {name} a second time", hint="give each exercise once"
            )
    term = list(exercises.values())
    page = render_class_report(term, is_anonymous=call.flags["anonymous"])
    output = _write(call, Path("class-report.html"), page)
    if call.flags["anonymous"]:
        _print(call, str(output))
        return
    table = output.with_name(f"{output.stem}.term.csv")
    if output.is_symlink() or (output.exists() and not output.is_file()):
        table = Path(table.name)  # the directory of a pipe or a device is no place for files
    _write_default(call, table, csv_text(*term_table(term)))
    _print(call, f"{output}\n{table}")


def _number(call: Call, flag: str) -> float:
    try:
        return float(call.flags[flag].replace(",", "."))
    except ValueError:
        raise InvalidParameter(
            f"--{flag} cannot be {call.flags[flag]!r}", hint="give a number from 0"
        ) from None


def _one_student(directory: GradeDirectory, name: str) -> Grade:
    rows = find_student(directory.grades(), name)[1]
    if len(rows) > 1:
        members = ", ".join(row.student for row in rows)
        raise InvalidParameter(f"{name!r} is a group", hint=f"choose: {members}")
    return rows[0]


def _conclude(
    call: Call, directory: GradeDirectory, result: Outcome, *, preview: bool = False
) -> None:
    """Announce what an operation has changed, and bring the directory's files up to date."""
    if preview:
        _print_lines(call, map(str, result.changes))
        _print(call, f"{len(result.changes)} marks would change; nothing was recorded")
        return
    _print_lines(call, (*describe_changes(result.changes), *result.notes))
    try:
        edited = Publisher(directory).publish().edited
    except OSError as error:
        raise CommandError(
            f"the change is recorded, but the tables in {directory.path} could not be written: "
            f"{(error.strerror or '').lower()}; the next change or export writes them"
        ) from None
    _print_names(call, "edited by hand, so the new version is beside it", sorted(edited))


def _write_export(call: Call, directory: GradeDirectory, export: Export) -> Path:
    Publisher(directory).catch_up()
    path = _write(call, directory.path / export.name, export.data)
    is_among_grades = path.absolute().parent.resolve() == directory.path.resolve()
    returning.record_export(directory, export, file=path.name if is_among_grades else "")
    return path


def _write(call: Call, default: Path, content: str | bytes) -> Path:
    if not call.flags["output"]:
        _write_default(call, default, content)
        return default
    path = Path(call.flags["output"])
    write_output(path, content)
    return path


def _write_default(call: Call, path: Path, content: str | bytes) -> None:
    """Write a file that the user did not name.

    An earlier file that was edited is renamed, so that the usual name has the current marks.
    """
    data = content.encode(errors="replace") if isinstance(content, str) else content
    try:
        files = exported_files(path.parent)
        files.record(path.name, content_hash(data))
        if earlier := files.set_aside(path.name):
            _print(
                call, f"the previous {path.name} may hold changes of yours, and is now {earlier}"
            )
        files.write(path.name, data, mode=0o600)
    except OSError as error:
        raise CommandError(f"cannot write {path}: {(error.strerror or '').lower()}") from None


def _print(call: Call, text: str) -> None:
    """Print a message, on stderr if it would otherwise end up in the output file."""
    try:
        is_output = os.path.samestat(os.stat(call.flags["output"]), os.fstat(1))
    except (KeyError, OSError):
        is_output = False
    (call.surface.err if is_output else call.surface.out)(f"{for_terminal(text)}\n")


def _print_names(call: Call, label: str, names: Sequence[str]) -> None:
    if names:
        _print(call, f"{len(names)} {label}: {', '.join(names)}")


def _print_lines(call: Call, lines: Iterable[str]) -> None:
    for line in lines:
        _print(call, line)


def _print_marks(call: Call, directory: GradeDirectory, name: str) -> None:
    for row in find_student(directory.grades(), name)[1]:
        score = "no mark" if row.score is None else format_points(row.score)
        status = "undecided" if row.is_undecided else row.status
        _print(call, f"{row.student}: {score} of {format_points(row.max)} ({status})")
        if row.written:
            written = format_points(row.written_score)
            _print(call, f"  of these, {written} for written answers ({row.unmarked} not marked)")


def _print_open(call: Call, grades: Sequence[Grade]) -> None:
    """Name the students whose marks are undecided, by their first reason, and the other cases."""
    students = defaultdict(list)
    for row in grades:
        if row.is_undecided:
            students[row.doubts[0]].append(row.student)
    for reason, names in students.items():
        _print(call, f"undecided, {', '.join(names)}: {reason}")
    listed = [row.student for row in grades if row.review and not row.is_undecided]
    _print_names(call, "still to review", listed)
