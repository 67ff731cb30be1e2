"""The `labkit course` command."""

from __future__ import annotations

import datetime
import os
from collections.abc import Sequence
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from shlex import quote

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.subcommand_dispatch import run_subcommand
from labkit.commands.surface import Surface
from labkit.instructor.authoring.course import scaffold
from labkit.instructor.authoring.course.check import CourseProblem, check_course
from labkit.instructor.authoring.course.corrections.merge_command import (
    declare_base,
    merge_copies,
    select_copies,
)
from labkit.instructor.authoring.course.last_publication import LastPublication
from labkit.instructor.authoring.course.publish import (
    PublishedChange,
    publish_changes,
    release_times,
    released_until,
    write_preview,
)
from labkit.instructor.authoring.course.upgrade import upgrade_lessons
from labkit.instructor.authoring.course.workshop import TIMETABLE, create_workshop
from labkit.instructor.authoring.exercise.template import TEMPLATE_FLAGS
from labkit.instructor.authoring.exercise.validation_record import validation_warning
from labkit.instructor.authoring.lecture.edition import write_lecture
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.git_commands import ignored_files
from labkit.lessons.copy.learner_copy import CopyResult, choose_route
from labkit.lessons.copy.open_course import course_folder
from labkit.lessons.copy.origin import take_course, update_copy
from labkit.lessons.copy.start_page import entries
from labkit.lessons.outline.index import exercise_title
from labkit.records.course.course_config import BUILTIN, Course, load_course
from labkit.records.course.course_directory import COURSE_FILE, protect_originals
from labkit.records.course.links import notebooks_of, supporting_files
from labkit.records.course.published_list import PUBLISHED_RECORD, written_hashes
from labkit.records.course.recorded_base import BASE
from labkit.records.course.schedule import course_time, week_dates

_WEEK_FLAG = "--week int | Insert its draft as the week with this number, instead of as the last\n"
TABLE = Tree(
    program="labkit course",
    description="Take a course, or write and publish your own",
    commands=(
        Command("ls", "", "List the chapters and your progress", "cli:ls", operands=(0, 0)),
        Command(
            "route",
            "NAME",
            "Choose the route that your copy's links follow",
            "cli:route",
            operands=(1, 1),
        ),
        Command(
            "copy",
            "[OPTIONS] DIR",
            "Copy a course, or update a copy and keep what you wrote in it",
            "cli:copy",
            operands=(1, 1),
            flags="""
--from string | The path or git URL of a published course, instead of labkit's own
--trust       | Do not ask before taking a course, whose code will run
""",
        ),
        Command(
            "new",
            "[OPTIONS] DIR",
            "Start a course from labkit's chapters, or from last term's course",
            "cli:new",
            operands=(1, 1),
            flags="""
--from string  | The directory of your earlier course, whose dates are all moved
--route string | The route to plan: full, short (without Swarm) or workshop
--start string | The date of the first week (YYYY-MM-DD), instead of today
--weeks int    | Divide the route into this many weeks of similar length
--workshop     | Take only the afternoon workshop, and write its slides and its timetable
""",
        ),
        Command(
            "add",
            "[OPTIONS] chapter|exercise NAME",
            "Add a chapter or an exercise from a working template",
            "cli:add",
            operands=(2, 2),
            flags=TEMPLATE_FLAGS + _WEEK_FLAG,
        ),
        Command(
            "edit",
            "chapter|checks|exercise NAME",
            "Copy one of labkit's chapters, its checks, or an exercise into your course",
            "cli:edit",
            operands=(2, 2),
        ),
        Command(
            "merge",
            "[OPTIONS] [NAME...]",
            "Merge labkit's corrections into these lessons that you have edited, or into all",
            "cli:merge",
            operands=(0, None),
            flags="""
--dry-run     | Show the corrections, and merge nothing
--from string | The release that you copied, for a lesson whose starting point is unknown
--keep        | Keep such a lesson as it is, and merge only later corrections
""",
        ),
        Command(
            "preview",
            "",
            "Write all weeks to preview/, as students will get them",
            "cli:preview",
            operands=(0, 0),
        ),
        Command(
            "lecture",
            "[CHAPTER...]",
            "Write slides and lecturer's notes for these chapters, or all, to lectures/",
            "cli:lecture",
            operands=(0, None),
        ),
        Command(
            "check",
            "[OPTIONS] [NAME...]",
            "Check links, prerequisites, images, checks and released IDs",
            "cli:check",
            operands=(0, None),
            flags="""
--run | Also run the named chapters and exercises, or all, with right and wrong answers
""",
        ),
        Command(
            "publish",
            "[OPTIONS] DIR",
            "Write the weeks released so far, as students get them",
            "cli:publish",
            operands=(1, 1),
            flags="""
--dry-run      | List what would be published and why, and write nothing
--until string | Release the weeks up to this date (YYYY-MM-DD) instead of today, or "all"
""",
        ),
        Command(
            "site",
            "[OPTIONS] DIR [CHAPTER...]",
            "Run these chapters, or all, and write the released weeks as a static website",
            "cli:site",
            operands=(1, None),
            flags="""
--no-run       | Run no chapter; each shows its last run
--until string | Include the weeks up to this date (YYYY-MM-DD) instead of today, or "all"
--url string   | The address of the published course, which each page gives to its readers
""",
        ),
    ),
    groups=(),
)


def main(argv: Sequence[str], surface: Surface | None = None, *, selection: Selection) -> int:
    """Run `labkit course`. Raises LabkitError."""
    return run_subcommand(
        TABLE, argv or ["ls"], "labkit.instructor.authoring.course", surface, selection=selection
    )


def _say(call: Call, *lines: str) -> None:
    call.surface.out("".join(f"{for_terminal(line)}\n" for line in lines))


def ls(call: Call) -> None:
    """Run `labkit course ls`."""
    last = ""
    for entry in entries(course_folder()):
        mark = "✓" if entry.done else ">" if entry.next else " "
        if entry.chapter.number != last:
            last = entry.chapter.number
            head = " " if entry.part else mark
            _say(call, f"{head} {entry.chapter.title}", f"      {entry.chapter.question}")
        if entry.part:
            _say(call, f"    {mark} part {entry.part}: {entry.title} ({entry.minutes} minutes)")
    course = load_course(course_folder())
    chapter_names = {path.stem for path in course.chapters.values()}
    for name, folder in course.exercises.items():
        if name not in chapter_names:
            _say(call, f"  {exercise_title(folder)}", f"      exercise {name}")
    legend = "✓ done   > next   (`labkit lab` opens the course, `labkit course copy DIR` copies it)"
    _say(call, "", legend)


def route(call: Call) -> None:
    """Run `labkit course route`."""
    call.surface.out(choose_route(call.args[0]))


def copy(call: Call) -> int:
    """Run `labkit course copy`."""
    folder, trust = Path(call.args[0]), call.flags["trust"]
    if call.flags["from"]:
        return _report(call, take_course(call.flags["from"], folder, call.surface, trust=trust))
    return _report(call, update_copy(folder, call.surface, trust=trust))


def _report(call: Call, result: CopyResult) -> int:
    """Say what changed in a copy. Return 1 if a notebook there is unreadable, otherwise 0."""
    counts = f"{len(result.new)} notebooks new, {len(result.updated)} brought up to date"
    if result.corrected:
        counts += f", {len(result.corrected)} corrected"
    _say(call, f"{result.folder}: {counts}; your own work was kept.")
    _say(call, *(f"{notice}." for notice in result.update_notices()))
    for name in result.unreadable:
        call.surface.err(
            f"{result.folder / name} is not a valid notebook; it was left unchanged.\n"
        )
    return 1 if result.unreadable else 0


def _own_course(call: Call, *, upgrade: bool = True) -> Course:
    for directory in (Path.cwd(), *Path.cwd().parents):
        if (directory / COURSE_FILE).is_file():
            protect_originals(directory)
            if upgrade:
                upgrade_lessons(directory, partial(_say, call))
            return load_course(directory)
    raise CommandError(
        f"there is no {COURSE_FILE} in this directory or above it",
        hint="change to your course's directory, or start one: labkit course new DIR",
    )


def _date(call: Call, flag: str, hint: str = "YYYY-MM-DD") -> datetime.date:
    try:
        return datetime.date.fromisoformat(call.flags[flag])
    except ValueError:
        raise InvalidParameter(f"--{flag} cannot be {call.flags[flag]!r}", hint=hint) from None


def _number(call: Call, flag: str) -> int | None:
    return int(call.flags[flag]) if call.flags.given(flag) else None


def new(call: Call) -> None:
    """Run `labkit course new`."""
    folder, today = Path(call.args[0]), datetime.datetime.now().astimezone().date()
    start = _date(call, "start") if call.flags["start"] else today
    route, weeks = call.flags["route"], _number(call, "weeks")
    if call.flags["from"] and (route or weeks is not None):
        hint = "the copy has the weeks of your earlier course, so give only --from and --start"
        raise InvalidParameter("--from cannot be combined with --route or --weeks", hint=hint)
    if call.flags["workshop"] or route == "workshop":
        if route not in ("", "workshop") or weeks is not None:
            hint = "leave out --weeks, and any other route"
            raise InvalidParameter("the workshop is a route of one afternoon", hint=hint)
        _new_workshop(call, folder, start)
        return
    if not call.flags["from"]:
        scaffold.create_course(folder, start, route or "full", weeks)
        _say(call, f"next: cd {quote(str(folder))}, and choose chapters and dates in {COURSE_FILE}")
        return
    earlier = Path(call.flags["from"]).absolute()
    if not (earlier / COURSE_FILE).is_file():
        hint = "give your own course's directory, not the published one"
        raise InvalidParameter(f"cannot copy {earlier}: it has no {COURSE_FILE}", hint=hint)
    days = scaffold.repeat_course(load_course(earlier), folder, start).days
    _say(call, f"Every date moved by {days} days{', to another weekday' if days % 7 else ''}.")
    left = [path.name for path in earlier.glob("[!.]*") if not (folder / path.name).exists()]
    if left:
        _say(call, f"Not copied, because the course does not use them: {', '.join(sorted(left))}")
    _say(call, f"next: cd {quote(str(folder))}, and check the title and holidays in {COURSE_FILE}")


def _new_workshop(call: Call, folder: Path, day: datetime.date) -> None:
    if call.flags["from"]:
        hint = "to repeat a workshop of yours, give only --from"
        raise InvalidParameter("--workshop and --from cannot be combined", hint=hint)
    create_workshop(folder, day)
    _say(call, f"In {folder}:", COURSE_FILE, TIMETABLE)
    course = load_course(folder.absolute())
    _write_lectures(call, course, list(course.chapters))


def _kind(call: Call, kinds: Sequence[str] = ("chapter", "exercise")) -> str:
    if call.args[0] not in kinds:
        expected = " or ".join(f"`{kind}`" for kind in kinds)
        raise InvalidParameter(f"expected {expected}, not {call.args[0]!r}")
    return call.args[0]


def add(call: Call) -> None:
    """Run `labkit course add`."""
    kind, course, name = _kind(call), _own_course(call), call.args[1]
    incident, borrowed, platform = (call.flags[name] for name in ("incident", "borrow", "platform"))
    week = _number(call, "week")
    if kind == "exercise":
        if incident and not platform:
            platform = scaffold.main_platform(course)
        files = scaffold.add_exercise(
            course, name, week, incident=incident, borrowed=borrowed, platform=platform
        )
    elif incident or borrowed or platform:
        raise InvalidParameter("a chapter has no incident", hint="labkit course add exercise …")
    else:
        files = scaffold.add_chapter(course, name, week)
    _say(call, *map(os.path.relpath, files))
    if platform and not call.flags["platform"]:
        _say(
            call, f"The example is for {platform}, after your chapters; --platform chooses another."
        )
    weeks = len(load_course(course.root).sections)
    if weeks > len(course.sections):
        _say(call, f"It is a draft: see week {week or weeks} of {COURSE_FILE}.")
        if week is None:
            _say(call, "For an earlier date, move that week up; --week N would have put it there.")
    else:
        _say(call, "It comes with the chapter of the same name, which is a draft.")


def edit(call: Call) -> None:
    """Run `labkit course edit`."""
    kind, name = _kind(call, ("chapter", "checks", "exercise")), call.args[1]
    _say(call, *map(os.path.relpath, scaffold.take_over(_own_course(call), kind, name)))
    if kind == "chapter":
        _say(call, f"It uses labkit's checks. To change them too: labkit course edit checks {name}")
    _say(
        call,
        f"The course now uses this copy. Keep {BASE}/, which records what it began from:",
        "after an upgrade, `labkit course merge` brings you labkit's corrections.",
    )


def merge(call: Call) -> int:
    """Run `labkit course merge`."""
    release, keep, dry_run = (call.flags[name] for name in ("from", "keep", "dry-run"))
    if sum(map(bool, (release, keep, dry_run))) > 1:
        raise InvalidParameter("--dry-run, --from and --keep cannot be combined", hint="give one")
    if (release or keep) and not call.args:
        hint = "`labkit course merge` names the lessons that need one of them"
        raise InvalidParameter("--from and --keep need the name of a lesson", hint=hint)
    root, say = _own_course(call).root, partial(_say, call)
    if release or keep:
        declare_base(select_copies(root, call.args), release)
        upgrade_lessons(root, say)
    return 0 if merge_copies(select_copies(root, call.args), say, dry_run=dry_run) else 1


def preview(call: Call) -> int:
    """Run `labkit course preview`."""
    course = _own_course(call)
    status = _report(call, write_preview(course, course.root / "preview"))
    _say(call, "Open preview/start.md in JupyterLab. To start afresh, delete preview/.")
    return status


def lecture(call: Call) -> None:
    """Run `labkit course lecture`."""
    course = _own_course(call)
    _write_lectures(call, course, _chapter_numbers(course, call.args))


def _chapter_numbers(course: Course, names: Sequence[str]) -> list[str]:
    """Return the numbers of the named chapters, or of all."""
    numbers = [name.removeprefix(BUILTIN).partition("-")[0].zfill(2) for name in names]
    for number in numbers:
        if number not in course.chapters:
            raise InvalidParameter(f"the course has no chapter {number!r}", hint="labkit course ls")
    return numbers or list(course.chapters)


def _write_lectures(call: Call, course: Course, numbers: list[str]) -> None:
    for number in numbers:
        _say(call, *write_lecture(course, number))
    if not find_spec("jupyterlab_deck"):
        _say(call, "To present slides, install labkit's extra [lecture], which is jupyterlab-deck.")
    root = quote(os.path.relpath(course.root))
    _say(call, f"next: labkit lab {root}, open the slides, and click Toggle Deck in their toolbar")


def _count_errors(call: Call, problems: list[CourseProblem]) -> int:
    """Print problems, and return the number of errors among them."""
    for problem in problems:
        _say(call, f"{'warning:' if problem.is_warning else '✘'} {problem.file}: {problem.text}")
    return sum(not problem.is_warning for problem in problems)


def check(call: Call) -> int:
    """Run `labkit course check`."""
    if call.args and not call.flags["run"]:
        hint = "add --run, or run `labkit course check` alone in the course's directory"
        raise InvalidParameter(f"{call.args[0]!r} would select what to run", hint=hint)
    course = _own_course(call)
    errors = _count_errors(call, check_course(course))
    if call.flags["run"] and not errors:
        from labkit.instructor.authoring.course.trial_run import run_course

        for finding in run_course(
            call.client.selection, course, call.args, lambda text: _say(call, text)
        ):
            errors += not finding.is_ok
            _say(call, f"{'✔' if finding.is_ok else '✘'} {finding.text}")
            _say(call, *(f"    {line}" for line in "\n".join(finding.details).splitlines()))
    counts = f"chapters: {len(course.chapters)}, exercises: {len(course.exercises)}"
    _say(call, f"{counts}, errors: {errors}")
    return 1 if errors else 0


def publish(call: Call) -> None:
    """Run `labkit course publish`."""
    out, dry_run = Path(call.args[0]), call.flags["dry-run"]
    whole = _own_course(call, upgrade=not dry_run)
    # A correction must not take back a week that was released early.
    course = _released(call, whole, max([course_time(whole), *release_times(out)]))
    last = LastPublication(whole, course, out)
    problems = last.warnings_if_current()
    is_current = problems is not None
    if problems is None:
        problems = _problems(whole, course)
    _refuse_errors(call, problems)
    exercises = map(Exercise.load, course.exercises.values())
    warnings = [validation_warning(call.selection.paths, exercise) for exercise in exercises]
    changes = [] if is_current else publish_changes(course, out, dry_run=dry_run)
    if not (is_current or dry_run):
        last.save(problems)
    count = _report_changes(call, changes)
    _report_weeks(call, whole, course)
    _say(call, *(f"warning: {warning}" for warning in warnings if warning))
    if dry_run:
        _say(call, f"{out}: {count} files would change; nothing was written")
        return
    _say(call, f"{out}: {count} files changed")
    if ignored := ignored_files(out, [*written_hashes(out), PUBLISHED_RECORD]):
        _say(call, f"warning: git ignores files that students need. Before you commit in {out}:")
        _say(call, f"  git add --force -- {' '.join(map(quote, ignored))}")


def site(call: Call) -> int:
    """Run `labkit course site`."""
    if not find_spec("zensical") or not find_spec("ipykernel"):
        hint = "install labkit with its extra [site]; in its clone, run `make .venv/.site`"
        raise CommandError("cannot build a site without Zensical and ipykernel", hint=hint)
    from labkit.instructor.authoring.course.site.build import build_course_site

    whole, out, names = _own_course(call), Path(call.args[0]), call.args[1:]
    if names and call.flags["no-run"]:
        raise InvalidParameter("--no-run cannot be combined with chapters to run")
    numbers = [] if call.flags["no-run"] else _chapter_numbers(whole, names)
    course = _released(call, whole, course_time(whole))
    _refuse_errors(call, _problems(whole, course))
    hint = "to include later weeks, add --until all; a draft needs a date first"
    if not course.chapters:
        raise CommandError("cannot build a site: no chapter is released yet", hint=hint)
    if names and (withheld := set(numbers) - course.chapters.keys()):
        raise CommandError(f"chapter {min(withheld)} is not released yet", hint=hint)
    problems = build_course_site(
        call.client.selection, course, out, numbers, call.flags["url"], partial(_say, call)
    )
    for problem in problems:
        _say(call, *f"✘ {problem}".splitlines())
    _report_weeks(call, whole, course)
    _say(call, f"Open {out / 'index.html'}, or copy {out} to a web server.")
    return 1 if problems else 0


def _released(call: Call, whole: Course, now: datetime.datetime) -> Course:
    """Return the weeks up to `--until`, or else `now`."""
    until: datetime.date = now
    if call.flags["until"] == "all":
        until = datetime.date.max
    elif call.flags["until"]:
        until = _date(call, "until", "YYYY-MM-DD or all")
    return released_until(whole, until)


def _problems(whole: Course, released: Course) -> list[CourseProblem]:
    """Return the problems of the released weeks. A later one must not hold up a correction."""
    withheld = _contents(whole) - _contents(released)
    return [problem for problem in check_course(whole) if problem.file not in withheld]


def _refuse_errors(call: Call, problems: list[CourseProblem]) -> None:
    if _count_errors(call, problems):
        raise CommandError("nothing was published", hint="correct the errors above")


def _contents(course: Course) -> set[str]:
    exercises = [f"exercises/{name}" for name in course.exercises]
    return {*notebooks_of(course), *supporting_files(course), *exercises}


def _report_changes(call: Call, changes: list[PublishedChange]) -> int:
    """Print the changed files, and return their number. A hidden original counts as its file."""
    listed = {change.listed_as: change for change in changes}
    width = max(map(len, listed), default=0)
    for name, change in sorted(listed.items()):
        _say(call, f"{change.action:7}  {name:{width}}  {change.reason}".rstrip())
    return len(listed)


def _report_weeks(call: Call, whole: Course, released: Course) -> None:
    for week in whole.sections:
        dates = week_dates(whole, week)
        names = [path.stem for path in week.chapters]
        names += [f"exercise {path.name}" for path in week.exercises]
        text = ", ".join([*names, *(path.name for path in week.files)])
        if week.is_draft:
            text = f"a draft, not published ({text})"
        elif week not in released.sections:
            text = f"withheld until {dates.release_text}"
        elif dates.due:
            text += f"; due {dates.due_text}"
        _say(call, f"{week.title}: {text}")
