"""The `labkit gradebook` command: everything after `labkit grade`."""

from __future__ import annotations

import importlib.util
import json
import os
import unicodedata
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path

from labkit.base.errors import CommandError, Conflict, InvalidParameter, NotFound
from labkit.base.files.text_files import decode
from labkit.base.files.written_files import WrittenFiles, content_hash
from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.output_file import write_output
from labkit.commands.subcommand_dispatch import run_subcommand
from labkit.instructor.gradebook.exports.feedback import feedback_zip
from labkit.instructor.gradebook.exports.grade_sheet import fill_sheet
from labkit.instructor.gradebook.exports.gradescope import gradescope_results
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.intake import worksheet_facts
from labkit.instructor.gradebook.lms.roster import read_roster
from labkit.instructor.gradebook.marks.decisions import clear, decide, parse_mark
from labkit.instructor.gradebook.marks.grade import Grade, describe_adjustments
from labkit.instructor.gradebook.marks.marking import Marks
from labkit.instructor.gradebook.pages.class_report import render_class_report
from labkit.instructor.gradebook.policy import parse_policy, policy_names
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.record.facts import Action, Fact, Rules
from labkit.instructor.gradebook.tables import csv_text
from labkit.instructor.gradebook.term import GradedExercise, term_table
from labkit.lessons.checks.report import format_points

TABLE = Tree(
    program="labkit gradebook",
    description="Review grades and return them. GRADES is the --out directory of labkit grade",
    commands=(
        Command(
            "review",
            "[OPTIONS] GRADES",
            "Mark written answers and decide open cases, in a browser\n\nThe page is served on "
            "127.0.0.1, at a secret address, until you press Ctrl-C.",
            "cli:review",
            operands=(1, 1),
            flags="--port int | The port to listen on; by default, a free one",
        ),
        Command(
            "policy",
            "GRADES FILE",
            "Apply the late penalties, extensions and bonus points of a TOML file\n\nIt replaces "
            "the earlier policy, and holds for every later run of labkit grade.",
            "cli:policy",
            operands=(2, 2),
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
_MAX_NAMES = 12


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit gradebook`. Raises LabkitError."""
    return run_subcommand(TABLE, argv, selection=selection)


def review(call: Call) -> None:
    """Run `labkit gradebook review`."""
    from labkit.instructor.gradebook.review_server import ReviewServer

    directory, port = GradeDirectory.existing(Path(call.args[0])), call.flags["port"]
    if not 0 <= port <= 65535:
        raise InvalidParameter(f"--port cannot be {port}", hint="give a number up to 65535")
    grades = directory.grades()
    counts = f"{sum(bool(row.review) for row in grades)} to review"
    if unmarked := sum(row.unmarked for row in grades):
        counts += f", {unmarked} written answers to mark"
    with ReviewServer(directory, port) as server, suppress(KeyboardInterrupt):
        print(f"{counts}. Open this address, and press Ctrl-C when you are done:")
        print(server.url, flush=True)
        server.serve_forever()


def policy(call: Call) -> None:
    """Run `labkit gradebook policy`."""
    directory, path = GradeDirectory.existing(Path(call.args[0])), Path(call.args[1])
    data, owners = path.read_bytes(), defaultdict(set)
    for row in directory.grades():
        for name in policy_names(row.student, row.listed_as, row.origin, row.submitted_as):
            owners[name].add(name if name == row.submitted_as else row.student)
    parse_policy(data, path.name).require_students(owners, path.name)
    directory.add(Rules(decode(data, path.name)))
    grades = Publisher(directory).publish().grades
    for row in grades:
        if row.score is not None and row.adjustments:
            _print(call, f"{row.student}: {format_points(row.score)} ({describe_adjustments(row)})")
    _print(call, f"{sum(bool(row.adjustments) for row in grades)} marks adjusted")
    _print_undecided(call, grades)
    listed = [row.student for row in grades if row.review and not row.is_undecided]
    _print_names(call, "still to review", listed)


def mark(call: Call) -> None:
    """Run `labkit gradebook mark`."""
    path, name, *points = call.args
    if call.flags["clear"] and (points or call.flags.given("comment")):
        raise InvalidParameter("--clear takes neither points nor a comment")
    directory = GradeDirectory.existing(Path(path))

    def decision() -> Sequence[Fact]:
        student, rows = _find(directory.grades(), name)
        if call.flags["clear"]:
            label = rows[0].listed_as if rows[0].student == student else student
            return clear(directory.record, sorted({student, label}))
        value = parse_mark(points[0], rows[0]) if points else None
        comment = call.flags["comment"] if call.flags.given("comment") else None
        return [decide(student, rows, Action.POINTS if points else Action.KEEP, value, comment)]

    directory.amend(decision)
    publication = Publisher(directory).publish()
    for row in _find(publication.grades, name)[1]:
        score = "no mark" if row.score is None else format_points(row.score)
        status = "undecided" if row.is_undecided else row.status
        _print(call, f"{row.student}: {score} of {format_points(row.max)} ({status})")
        if row.written:
            written = format_points(row.written_score)
            _print(call, f"  of these, {written} for written answers ({row.unmarked} not marked)")
    _print(call, f"{sum(bool(row.review) for row in publication.grades)} left to review")
    edited = sorted(publication.edited)
    _print_names(call, "edited by hand, so the new version is beside it", edited)


def fill(call: Call) -> None:
    """Run `labkit gradebook fill`."""
    directory, sheet = GradeDirectory.existing(Path(call.args[0])), Path(call.args[1])
    exercise = _finished(directory)
    roster = read_roster(sheet)
    with directory.reading() as state:
        statuses = worksheet_facts(roster, state.newest, directory.record)
    # A sheet that is refused must not change who is late.
    grades = Marks(directory.record.with_facts(statuses)).grades() if statuses else exercise.grades
    filled = fill_sheet(
        roster,
        grades,
        column=call.flags["column"],
        titles=(exercise.title, exercise.grades[0].exercise),
        zero_missing=call.flags["zero-missing"],
        replace=call.flags["replace"],
    )
    directory.add(*statuses)
    Publisher(directory).catch_up()
    if grades != exercise.grades:
        _print(call, f"took who is late or has a draft from {sheet.name}")
    output = _write(call, directory.path / f"{sheet.stem}.filled.csv", filled.data)
    for student, old, new in filled.changes:
        _print(call, f"{student}: {f'{old} replaced by ' if old else ''}{new}")
    _print(call, f"{output}: {filled.filled} marks entered in the column {filled.column}")
    for reason, students in filled.unchanged.items():
        _print_names(call, f"unchanged, {reason}", students)
    _print_names(call, "without a row of their own in the sheet", filled.unplaced)
    late = [f"{row.student} ({row.origin.late})" for row in grades if row.origin.late]
    _print_names(call, "late", late)
    above = [row.student for row in grades if (row.final_score or 0) > row.max]
    _print_names(call, "above the maximum, which is entered instead", above)
    _print_undecided(call, grades)
    listed = [row.student for row in grades if row.review and not row.is_undecided]
    _print_names(call, "still to review", listed)


def feedback(call: Call) -> None:
    """Run `labkit gradebook feedback`."""
    directory = GradeDirectory.existing(Path(call.args[0]))
    exercise = _finished(directory)
    data, count, unreachable = feedback_zip(exercise.grades, exercise.title)
    _print(call, f"{_write(call, directory.path / 'feedback.zip', data)}: {count} reports")
    _print_names(
        call, "left out, because the platform cannot send them a file of their own", unreachable
    )
    unmarked = [row.student for row in exercise.grades if row.unmarked]
    _print_names(call, "left out, with a written answer that is not marked yet", unmarked)
    undecided = [row.student for row in exercise.grades if row.is_undecided]
    _print_names(call, "left out, with a mark that you have not decided yet", undecided)


def gradescope(call: Call) -> None:
    """Run `labkit gradebook gradescope`."""
    directory = GradeDirectory.existing(Path(call.args[0]))
    rows = list(_finished(directory).grades)
    if call.args[1:]:
        rows = _find(rows, call.args[1])[1]
    elif len(rows) > 1:
        raise InvalidParameter(
            f"results.json is for one student, and {directory.path} has {len(rows)}",
            hint="name the student after the directory",
        )
    document = json.dumps(gradescope_results(rows[0]), indent=1)
    _print(call, str(_write(call, directory.path / "results.json", document)))


def report(call: Call) -> None:
    """Run `labkit gradebook report`."""
    if importlib.util.find_spec("matplotlib") is None:
        raise InvalidParameter(
            "the report draws its charts with matplotlib, which is not installed",
            hint="in labkit's source directory: pip install '.[grading]'",
        )
    exercises: dict[str, GradedExercise] = {}
    for path in call.args:
        directory = GradeDirectory.existing(Path(path))
        exercise = replace(_finished(directory), progress=directory.progress())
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


def _finished(directory: GradeDirectory) -> GradedExercise:
    """Return a directory's grades. Raises Conflict if a run has not reached every submission."""
    with directory.reading() as state:
        grades, pending = directory.grades(), state.pending
    if pending or not grades:
        raise Conflict(
            f"the grading of {directory.path} has not finished",
            hint="repeat the labkit grade command: it continues where it stopped",
        )
    Publisher(directory).catch_up()
    return GradedExercise(directory.title, grades)


def _find(grades: Sequence[Grade], name: str) -> tuple[str, list[Grade]]:
    """Return the student or group that `name` identifies, and its rows. Raises LabkitError."""
    typed = name.encode(errors="surrogateescape").decode(errors="replace")  # in an ASCII locale
    name = unicodedata.normalize("NFC", typed)
    if rows := [row for row in grades if name and name in (row.student, row.submitted_as)]:
        return name, rows
    rows = [
        row
        for row in grades
        if name and name in (row.origin.name, row.origin.email, row.origin.login, row.origin.id)
    ]
    if len(rows) == 1:
        return rows[0].student, rows
    if rows:
        students = ", ".join(row.student for row in rows[:_MAX_NAMES])
        raise InvalidParameter(f"{name!r} fits {len(rows)} students", hint=f"choose: {students}")
    close = ", ".join(get_close_matches(name, [row.student for row in grades], cutoff=0.5))
    raise NotFound(
        f"no student {name!r}", hint=f"did you mean: {close}" if close else "see grades.csv"
    )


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
        files = WrittenFiles(path.parent, ledger=path.with_name(".labkit-written.log"))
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


def _print_undecided(call: Call, grades: Sequence[Grade]) -> None:
    """Name the students whose marks are undecided, by their first reason."""
    students = defaultdict(list)
    for row in grades:
        if row.is_undecided:
            students[row.doubts[0]].append(row.student)
    for reason, names in students.items():
        _print(call, f"undecided, {', '.join(names)}: {reason}")
