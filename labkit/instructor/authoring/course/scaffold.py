"""Starting a course, adding to it from templates, and taking over labkit's chapters."""

from __future__ import annotations

import datetime
import re
import secrets
import shutil
import tempfile
from collections.abc import Iterable
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.private_directory import make_private
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.files.text_files import read_text
from labkit.base.output.listing import join_names
from labkit.instructor.authoring.course.corrections.lesson_copy import LessonCopy
from labkit.instructor.authoring.course.draft_week import with_draft_week
from labkit.instructor.authoring.course.released_ids import record_own_exercise
from labkit.instructor.authoring.course.term_plan import Week, plan_term, week_minutes
from labkit.instructor.authoring.exercise.editions import handed_out_editions
from labkit.instructor.authoring.exercise.template import create_exercise
from labkit.instructor.authoring.toml_text import toml_lines
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.learner_copy import copy_file
from labkit.lessons.copy.start_page import rounded_hours
from labkit.lessons.outline.index import lesson_of
from labkit.lessons.outline.navigation import Navigation
from labkit.records.course.course_config import BUILTIN, CHAPTER_NAME, Course, load_course
from labkit.records.course.course_directory import COURSE_FILE, builtin_course
from labkit.records.course.editions import EDITIONS_DIRECTORY, EDITIONS_FILE
from labkit.records.course.image_lock import LOCK_NAME
from labkit.records.course.links import supporting_files
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from labkit.records.course.recorded_base import BASE, checks_file
from labkit.records.course.upgrade_course import THIS_VERSION

_AGENTS_FILE = "for-assistants.md"
_DATE = re.compile(
    r"""((?:^|[{,])\s*["']?(?:date|due)["']?\s*=\s*)(\d{4}-\d\d-\d\d)""", re.MULTILINE
)
_ID = re.compile(r"""^(\s*["']?id["']?\s*=\s*["']+)[\w.-]+""", re.MULTILINE)
_HEAD = """\
id = "{name}"  # students get the directory ~/labkit-ID, so keep the ID once you have published
title = "{name}"
page = "welcome.md"
image_lock = "images.lock"
share_progress = false  # whether hand-ins include progress, for the class report
personal_seeds = true  # whether each student's copy draws its own variant of the exercises
agents_file = "{agents_file}"  # students get it as AGENTS.md; edit it, or delete this line
part_numbers = "{version}"  # a route's "08.2" means the part with that number in this labkit
# incident_question = 2  # points for explaining each exercise's incident, which you mark by hand
# timezone = "America/Chicago"  # of the dates below; without it, this machine's
"""
_ABOUT_WEEKS = """
# Delete, move and regroup the chapters as you like. A week is published from its date on.
# It can have a time and a deadline: `date = 2027-01-11 09:00:00`, `due = 2027-01-17`.
# Each chapter brings the exercise of its name, unless the week has a list `exercises = [...]`
# or another week lists that exercise.
"""
_EXPLANATION = "A later `-e` replaces an earlier one."
_CELLS = (
    ("markdown", "# NN · TITLE\n\n*How does a container get its settings?*\n\n## 1. Variables"),
    ("code", '#| minutes: 5\n#| pulls: busybox\nimport labkit; labkit.part("NN.1")'),
    (
        "code",
        "%%ask\nWe set `A` twice. Which value wins?\n- the first {#first}\n- [x] the last {#last}",
    ),
    ("code", "#| name: twice\n%docker run --rm -e A=first -e A=last busybox printenv A"),
    ("markdown", _EXPLANATION),
    ("markdown", "**Task.** Start a busybox container `shop` with `COLOR` set to `blue`."),
    (
        "code",
        "#| task: NN.1\n# Task NN.1\n%docker run -d --name shop -e COLOR=blue busybox sleep 1d",
    ),
)
_CHECKS = """\
from labkit.checks import Chapter, expect_equal

chapter = Chapter()
task = chapter.step("Task NN.1", hint="Use `-d`, `--name` and `-e`.")


@chapter.step("twice").outcome
def winner(world):
    return world.output.strip()


@task.check(title="`COLOR` is `blue`", wrong=["%docker run -d --name shop busybox sleep 1d"])
def is_blue(world):
    return expect_equal(world.container("shop").env.get("COLOR"), "blue")
"""


def create_course(
    folder: Path, start: datetime.date, route: str = "full", count: int | None = None
) -> None:
    """Write a course with labkit's `route`, in `count` weeks from `start`. Raises LabkitError."""
    builtin = load_course(builtin_course())
    if route not in builtin.routes:
        hint = f"one of: {', '.join(builtin.routes)}"
        raise InvalidParameter(f"cannot plan the route {route!r}: there is none", hint=hint)
    navigation, text = Navigation(builtin, route), _ABOUT_WEEKS
    for index, week in enumerate(plan_term(navigation, count)):
        hours = rounded_hours(week_minutes(navigation, week))
        summary = ": ".join(filter(None, (f"about {hours:g} hours", week.outcome)))
        text += f"\n[[weeks]]  # {summary}\n"
        text += f"date = {start + datetime.timedelta(weeks=index)}\n"
        text += toml_lines(about=_skipped_parts(navigation, week) or None)
        text += f"chapters = {_entry_list(week.notebooks(builtin))}\n"
        if not set(week.exercises) <= set(week.chapters) or not navigation.route.has_exercises:
            text += f"exercises = {_entry_list(week.exercise_folders(builtin))}\n"
    for section in builtin.sections:
        if not section.chapters:
            text += f"\n# Optional, for any week:\n# exercises = {_entry_list(section.exercises)}\n"
    write_course(folder, text, {"welcome.md": "Welcome to the course.\n"})


def _skipped_parts(navigation: Navigation, week: Week) -> str:
    """Return a sentence that names the parts of a week which its route leaves out, or ""."""
    skipped = []
    for number in week.chapters:
        parts = [part.number for part in lesson_of(navigation.chapters[number]).parts]
        skipped += [f"part {number}.{n}" for n in parts if navigation.route.skips(number, n)]
    return f"Skip {join_names(skipped)}." if skipped else ""


def _entry_list(lessons: Iterable[Path]) -> str:
    """Return a TOML list that names these chapters or exercises of labkit's."""
    names = ", ".join(f'"{BUILTIN}{path.stem}"' for path in lessons)
    return f"[{names}]"


def write_course(folder: Path, schedule: str, pages: dict[str, str]) -> None:
    """Write a new course whose course.toml ends with `schedule`. Raises Conflict."""
    files = {folder / name: text for name, text in pages.items()}
    files[folder / LOCK_NAME] = read_text(builtin_course() / "notebooks" / LOCK_NAME)
    files[folder / _AGENTS_FILE] = read_text(builtin_course() / "notebooks" / _AGENTS_FILE)
    head = _HEAD.format(name=_course_id(folder), agents_file=_AGENTS_FILE, version=THIS_VERSION)
    files[folder / COURSE_FILE] = head + schedule
    if not (folder / ".gitignore").exists():
        files[folder / ".gitignore"] = (
            "/preview/\n/lectures/\n/grades/\nclass-report.*\n"
            ".labkit/\n.ipynb_checkpoints/\n__pycache__/\n"
        )
    _create(files)
    make_private(folder)


def _course_id(folder: Path) -> str:
    name = re.sub(r"[^a-z0-9]+", "-", folder.resolve().name.lower()).strip("-")[:60]
    return "mine" if name in ("", "course") else name


def repeat_course(course: Course, folder: Path, start: datetime.date) -> datetime.timedelta:
    """Copy a course's material, with a new ID and its dates moved to begin at `start`.

    Return how far they moved. Other files stay behind: they may be the last class's grades.
    """
    _require_absent(folder)
    if folder.resolve().is_relative_to(course.root.resolve()):
        hint = f"put it beside that: {course.root.resolve().parent / folder.name}"
        raise InvalidParameter(f"cannot create {folder} within the course it copies", hint=hint)
    dates = [week.date for week in course.sections if week.date and not week.is_draft]
    if not dates:
        hint = "give its first week a date, and the others move with it"
        raise InvalidParameter(f"cannot move the dates of {course.root}: it has none", hint=hint)
    shift, identifier = start - min(dates), _course_id(folder)
    if identifier == course.id:  # a student who repeats the course gets a new copy
        identifier = f"{identifier[:50]}-{start}"
    text = _ID.sub(rf"\g<1>{identifier}", read_text(course.root / COURSE_FILE), count=1)
    text = _DATE.sub(lambda match: f"{match[1]}{start.fromisoformat(match[2]) + shift}", text)
    used = [course.page, course.image_lock, course.root / ".gitignore"]
    used += supporting_files(course).values()
    records = shutil.ignore_patterns(
        "__pycache__", "released-ids.json", f"*{EDITIONS_FILE}*", EDITIONS_DIRECTORY
    )
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as staging:
        copy = Path(staging, "course")
        _create({copy / COURSE_FILE: text})
        for name in ("notebooks", "exercises", BASE):
            if (course.root / name).is_dir():
                shutil.copytree(course.root / name, copy / name, ignore=records)
        for path in used:
            if path and path.is_file() and path.is_relative_to(course.root):
                copy_file(path, copy / path.relative_to(course.root))
        make_private(copy)
        copy.rename(folder)
    return shift


def _require_absent(*paths: Path) -> None:
    for path in paths:
        if path.exists():
            raise Conflict(f"cannot create {path}: it exists", hint="edit it, or move it away")


def _create(files: dict[Path, str]) -> None:
    _require_absent(*files)
    for path, text in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, text, mode=0o644)


def add_chapter(course: Course, name: str, week: int | None = None) -> list[Path]:
    """Write a small working chapter, list it as a new `week` or the last, and return its files."""
    number = name[:2]
    if not CHAPTER_NAME.fullmatch(name):
        raise InvalidParameter(
            f"a chapter cannot be named {name!r}",
            hint="use two digits, a hyphen and lowercase words, such as 30-variables",
        )
    if number in course.chapters:
        raise Conflict(
            f"cannot add {name}: {course.chapters[number].stem} has that number",
            hint="take any free number; the order comes from course.toml",
        )
    schedule, cells = with_draft_week(course, "chapters", name, week), []
    for kind, text in _CELLS:
        source = text.replace("NN", number)
        source = source.replace("TITLE", name[3:].replace("-", " ").capitalize())
        metadata = {"tags": ["explanation"]} if text == _EXPLANATION else {}
        cells.append({**notebook_cell(kind, secrets.token_hex(4), source), "metadata": metadata})
    path = course.root / "notebooks" / f"{name}.ipynb"
    checks = path.with_suffix(".checks.py")
    _create({path: notebook_text(cells), checks: _CHECKS.replace("NN", number)})
    replace_file(course.root / COURSE_FILE, schedule)
    return [path, checks]


def main_platform(course: Course) -> str:
    """Return "kubernetes" if at least half of the chapters with a topic are on it, or "compose"."""
    topics = [course.topics[number] for number in course.chapters if number in course.topics]
    return "kubernetes" if 2 * topics.count("kubernetes") >= max(len(topics), 1) else "compose"


def add_exercise(
    course: Course,
    name: str,
    week: int | None = None,
    *,
    incident: str = "",
    borrowed: str = "",
    platform: str = "",
) -> list[Path]:
    """Write a small working exercise, make it part of the course, and return its files."""
    if name in course.exercises or "/" in name:
        raise Conflict(
            f"cannot add the exercise {name}: the name is taken, or is a path",
            hint="choose another, or change the existing one: labkit course edit exercise NAME",
        )
    folder = course.root / "exercises" / name
    schedule = with_draft_week(course, "exercises", name, week)
    files = create_exercise(folder, incident=incident, borrowed=borrowed, platform=platform)
    drafts = [section for section in load_course(course.root).sections if section.is_draft]
    if week or not any(folder in draft.exercises for draft in drafts):
        replace_file(course.root / COURSE_FILE, schedule)
    return files


def take_over(course: Course, kind: str, name: str) -> list[Path]:
    """Copy labkit's `chapter`, `exercise` or a chapter's `checks`, and return the new files."""
    lesson_kind = "exercise" if kind == "exercise" else "chapter"
    entries = (course.exercises if kind == "exercise" else course.chapters).values()
    name = name.removeprefix(BUILTIN)
    source = next((path for path in entries if name in (path.stem, path.name[:2])), None)
    if source is None:
        known = ", ".join(path.stem for path in entries)
        raise InvalidParameter(f"the course has no {lesson_kind} {name!r}", hint=f"one of: {known}")
    copy = LessonCopy(course.root, f"{source.parent.name}/{source.name}", builtin_course())
    target, checks, created = course.root / copy.name, course.root / copy.checks_name, []
    with locked(course.root / COURSE_FILE):
        _require_absent(checks)
        if kind != "checks" or source != target or not copy.has_base:
            _require_absent(target)
            created += _copy_lesson(course, copy)
            entry = re.escape(source.stem)
            pattern = rf"""(\b{lesson_kind}s\s*=\s*\[[^\]]*?["']){BUILTIN}({entry}["'])"""
            file = course.root / COURSE_FILE
            replace_file(file, re.sub(pattern, r"\1\2", read_text(file)))
        if kind == "checks":
            copy_file(checks_file(target), checks)
            created.append(checks)
    return created


def _copy_lesson(course: Course, copy: LessonCopy) -> list[Path]:
    """Copy a chapter, or an exercise with those of its editions that students have."""
    created = [course.root / name for name in copy.create()]
    if copy.is_chapter:
        return created
    target = course.root / copy.name
    created, caches = [target], shutil.ignore_patterns("__pycache__")
    for earlier in handed_out_editions(Exercise.load(copy.source / copy.name), target.parent):
        folder = target.parent / EDITIONS_DIRECTORY / earlier.edition / earlier.name
        if not folder.exists():
            created.append(shutil.copytree(earlier.folder, folder, ignore=caches))
    record_own_exercise(course, target.name)
    return created
