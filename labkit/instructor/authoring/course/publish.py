"""The students' version of a course: a fresh copy, with what the tutor reads in its .course.

Nothing is copied because it lies in the course's directory. A file is published only if
course.toml or exercise.toml lists it, or a published page links to it.
"""

from __future__ import annotations

import datetime
import json
import os
import re
import shutil
import tempfile
from collections.abc import Container, Iterable
from contextlib import nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from tokenize import TokenError

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.files.text_files import read_text
from labkit.base.files.trees import is_executable
from labkit.base.files.written_files import WrittenFiles
from labkit.instructor.authoring.course.released_ids import record_ids
from labkit.instructor.authoring.exercise.editions import (
    handed_out_editions,
    public_editions,
    record_edition,
)
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.authoring.toml_text import toml_lines
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.hidden_checks import without_checks
from labkit.lessons.copy.adoption import record_published
from labkit.lessons.copy.cell_merge import digest
from labkit.lessons.copy.learner_copy import CopyResult, copy_course
from labkit.lessons.copy.origin import files_in, install_source
from labkit.records.course.course_config import Course, load_course
from labkit.records.course.course_copy import MARK, STATE
from labkit.records.course.course_directory import COURSE_FILE, SOURCE, builtin_course
from labkit.records.course.editions import EDITIONS_DIRECTORY, EDITIONS_FILE
from labkit.records.course.given_files import HANDOUT
from labkit.records.course.image_lock import LOCK_NAME, LockedImage, format_lock, read_lock
from labkit.records.course.incident_files import INCIDENTS_FILE
from labkit.records.course.links import (
    links_in,
    notebooks_of,
    supporting_files_with_reasons,
    without_links_outside,
)
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import document_text, read_document
from labkit.records.course.private_content import (
    check_private_marks,
    check_regions,
    public_document,
    public_markdown,
)
from labkit.records.course.published_list import (
    LIST_FILE,
    PUBLISHED_RECORD,
    list_text,
    written_hashes,
)
from labkit.records.course.recorded_base import checks_file
from labkit.records.course.upgrade_course import UPGRADE_NOTICE

_PAGE = ".page.md"
_LEDGER = ".labkit-publishing.log"
"""What a run has written, until PUBLISHED_RECORD has it. An interrupted run leaves it."""
_ATTRIBUTES = ".gitattributes"
_KEEP_LINE_ENDINGS = "* -text\n"
_FOR_GIT = "stops git from changing line endings"
_GENERATED = {
    "start.md": "your page, and the title and dates of each week that is no draft",
    "cheat-sheet.md": "the commands of the released chapters",
    "playground.ipynb": "labkit's notebook for experiments",
    "tour.ipynb": "labkit's tour of the magics and views",
    _ATTRIBUTES: _FOR_GIT,
    f"exercises/{_ATTRIBUTES}": _FOR_GIT,
    MARK: "the hashes by which an update recognizes a student's work",
    f"{STATE}/.gitignore": "keeps a student's trash out of git",
}
_ORIGINAL = re.compile(
    rf"^{re.escape(SOURCE)}/|{re.escape(HANDOUT)}/[^/]+/|^{re.escape(STATE)}/(.*)\.generated$"
)
"""What distinguishes the path of a file's hidden original from the path that students open."""


@dataclass(frozen=True, slots=True)
class PublishedChange:
    """A file that is `new`, `changed` or `removed`, and why students get it.

    `listed_as` is `path`, or for a hidden original the path of the file that students open.
    """

    action: str
    path: str
    listed_as: str
    reason: str


def released_until(course: Course, day: datetime.date) -> Course:
    """Return the course without drafts, and with only the title and dates of later weeks.

    `day` may have a time. Otherwise the whole day counts.
    """
    if not isinstance(day, datetime.datetime):
        day = datetime.datetime.combine(day, datetime.time.max)
    sections, withheld, released = [], set[Path](), set[Path]()
    for section in course.sections:
        checks = map(checks_file, section.chapters)
        paths = {path.resolve() for path in (*section.files, *section.chapters, *checks)}
        if section.is_draft:
            withheld |= paths
        elif section.release and section.release > day:
            withheld |= paths
            sections.append(replace(section, chapters=(), exercises=(), files=(), about=""))
        else:
            released |= paths
            sections.append(section)
    return replace(course, sections=tuple(sections), withheld=frozenset(withheld - released))


def release_times(out: Path) -> list[datetime.datetime]:
    """Return the release time of each dated week that is published in `out`."""
    try:
        weeks = load_course(out / SOURCE).sections
    except InvalidParameter:  # the last run was interrupted, and this one completes it
        return []
    published = [week for week in weeks if week.chapters or week.exercises or week.files]
    return [week.release for week in published if week.release]


def locked_images(course: Course) -> dict[str, LockedImage]:
    """Return the course's lock, completed by labkit's, whose chapters may have gained an image."""
    images = read_lock(builtin_course() / "notebooks" / LOCK_NAME)
    return images | read_lock(course.image_lock) if course.image_lock else images


def write_preview(course: Course, folder: Path) -> CopyResult:
    """Create or update a student's copy of `course`, without recording anything as released."""
    if any(folder.glob("[!.]*")) and not (folder / SOURCE).is_dir():
        raise Conflict(f"cannot write the preview: {folder} holds other files", hint="rename it")
    with tempfile.TemporaryDirectory() as staging:
        _write_source(course, Path(staging))
        trashed = install_source(Path(staging), folder)
    return copy_course(folder, trashed)


def publish(course: Course, out: Path) -> int:
    """Write the students' version to `out`, and return the number of files that changed."""
    return len(publish_changes(course, out))


def publish_changes(course: Course, out: Path, *, dry_run: bool = False) -> list[PublishedChange]:
    """Bring the students' version in `out` up to date, and return what that changes."""
    if course.root.resolve().is_relative_to(out.resolve()) or (out / COURSE_FILE).exists():
        raise InvalidParameter(
            f"cannot publish to {out}: it contains a course with its solutions",
            hint=f"give a directory of its own, such as ../{course.id}-students",
        )
    lock = nullcontext() if dry_run else locked(course.root / COURSE_FILE)
    with tempfile.TemporaryDirectory() as staging, lock:
        reasons = _write_edition(course, Path(staging))
        published = WrittenFiles(out, written_hashes(out).items(), ledger=out / _LEDGER)
        old = published.names()
        files = {name: Path(staging, name) for name in sorted(reasons)}
        if not published.is_replaceable(_ATTRIBUTES):  # the instructor's repository has its own
            del files[_ATTRIBUTES]
            old.discard(_ATTRIBUTES)
        changed = _changed_files(published, old, files)
        changes = [_describe(name, old, reasons) for name in changed]
        if dry_run:
            return changes
        # Recorded first: an interrupted run may already have given students something.
        record_ids(course)
        record_published(out)
        for folder in course.exercises.values():
            record_edition(Exercise.load(folder).in_course(course), course.root / "exercises")
        published.remove_abandoned()
        for name in changed:
            if name in files:
                published.copy(name, files[name])
                published.copy_mode(name, files[name])
            else:
                published.remove(name)
        new = {name: digest(path.read_bytes()) for name, path in files.items()}
        replace_file(out / PUBLISHED_RECORD, json.dumps(new, indent=1) + "\n", mode=0o644)
        (out / _LEDGER).unlink(missing_ok=True)
    return changes


def _describe(name: str, old: Container[str], reasons: dict[str, str]) -> PublishedChange:
    visible = _ORIGINAL.sub(r"\1", name)
    candidates = (visible, f"{SOURCE}/{visible}", name)
    listed_as = next(path for path in candidates if path in reasons or path in old)
    if name not in reasons:
        return PublishedChange("removed", name, listed_as, "")
    return PublishedChange("changed" if name in old else "new", name, listed_as, reasons[name])


def _write_edition(course: Course, root: Path) -> dict[str, str]:
    """Write a student's copy, and return the list: the files that go out, each with its reason."""
    sources = _write_source(course, root / SOURCE)
    copy_course(root, has_learner=False)
    # Those in a subdirectory override the attributes of the instructor's repository.
    for directory in (root, root / "exercises"):
        directory.mkdir(exist_ok=True)
        with (directory / _ATTRIBUTES).open("a") as attributes:
            attributes.write(_KEEP_LINE_ENDINGS)
    reasons, known = {}, sources | _GENERATED
    for name in files_in(root):
        if reason := known.get(_ORIGINAL.sub(r"\1", name)):
            reasons[name] = reason
    return reasons


def _changed_files(published: WrittenFiles, old: Iterable[str], new: dict[str, Path]) -> list[str]:
    """Return what to write or remove. Raises Conflict if that would lose a file made by hand."""
    out, changed = published.root, []
    # On a drive of Windows, every file looks executable.
    has_modes = not os.access(out / PUBLISHED_RECORD, os.X_OK)
    for name in sorted({*old, *new}):
        path = out / name
        is_current = name in new and published.holds(name, new[name].read_bytes())
        if is_current and (not has_modes or is_executable(path) == is_executable(new[name])):
            continue
        if name not in new and not path.exists():
            continue
        is_ours = is_current or published.is_replaceable(name)
        if not is_ours or out.resolve() not in path.resolve().parents:
            raise Conflict(
                f"cannot publish: {path} is not as labkit wrote it, and would be overwritten",
                hint="make the change in the course itself, then delete that file",
            )
        changed.append(name)
    return changed


def _write_source(course: Course, root: Path) -> dict[str, str]:
    """Write a course that needs no other, without what is private. Return each file's reason."""
    files = supporting_files_with_reasons(course)
    copied = dict(files)
    reasons: dict[str, str] = {}
    (root / "exercises").mkdir(parents=True)
    for week in course.sections:
        for path in week.chapters:
            reason = f"a chapter of {week.title}; .course has its answers"
            copied[f"notebooks/{path.name}"] = path, reason
            checks = checks_file(path)
            if checks.exists():
                copied[f"notebooks/{checks.name}"] = checks, "the chapter's checks and hints"
        for folder in week.exercises:
            reasons |= _write_exercise(course, folder, root, week.title)
    if course.page:
        copied[_PAGE] = course.page, "the page that course.toml names"
    targets = {*notebooks_of(course), *files}
    for name, (path, reason) in copied.items():
        _copy_page(course, path, root, name, targets)
        reasons[name] = reason
    editions = public_editions(course.exercises.values(), course.root / "exercises")
    for name, text, reason in (
        (f"exercises/{EDITIONS_FILE}", editions, "the earlier handouts of released exercises"),
        (LOCK_NAME, format_lock(locked_images(course).values()), "the images of all weeks"),
        (COURSE_FILE, _course_file(course, sorted(files)), "titles, dates and routes"),
        (_ATTRIBUTES, _KEEP_LINE_ENDINGS, _FOR_GIT),
    ):
        (root / name).write_text(text, "utf-8")
        reasons[name] = reason
    (root / LIST_FILE).write_text(list_text(files_in(root)), "utf-8")
    return reasons | {LIST_FILE: "the list that a student's labkit verifies"}


def _write_exercise(course: Course, folder: Path, root: Path, week: str) -> dict[str, str]:
    exercise = Exercise.load(folder).in_course(course)
    own_files = {
        exercise.notebook_name: f"an exercise of {week}",
        "checks.py": "the exercise's visible checks and their hints",
        "exercise.toml": "the exercise's settings",
        INCIDENTS_FILE: "builds the exercise's incidents; it has their causes and repairs",
    }
    reasons = {}
    for name in files_in(release_exercise(exercise, root / "exercises")):
        reason = own_files.get(name, "listed in exercise.toml or linked to, unchanged")
        reasons[f"exercises/{exercise.name}/{name}"] = reason
    for earlier in handed_out_editions(exercise, course.root / "exercises"):
        parent = f"exercises/{EDITIONS_DIRECTORY}/{earlier.edition}"
        for name in files_in(release_exercise(earlier, root / parent)):
            reasons[f"{parent}/{exercise.name}/{name}"] = "judges work on an earlier edition"
    return reasons


def _copy_page(course: Course, path: Path, root: Path, name: str, targets: Container[str]) -> None:
    target = root / name
    target.parent.mkdir(parents=True, exist_ok=True)
    links = links_in(name, path)
    withheld = {link for link in links if (course.root / link).resolve() in course.withheld}
    if target.suffix == ".md":
        text = read_text(path)
        check_regions(text, path.name)
        text = without_links_outside(public_markdown(text), name, targets, withheld)
        target.write_text(text, "utf-8")
    elif target.suffix == ".ipynb":
        document = read_document(path)
        check_private_marks(document, path.name)
        document = public_document(document)
        for cell in document["cells"]:
            if cell["cell_type"] == "markdown":
                cell["source"] = without_links_outside(source_of(cell), name, targets, withheld)
        target.write_text(document_text(document), "utf-8")
    elif name.endswith(".checks.py"):
        try:
            target.write_text(without_checks(path.read_bytes(), (), ()), "utf-8")
        except (SyntaxError, TokenError, UnicodeError) as error:
            raise InvalidParameter(
                f"cannot read {name}: {error}", hint="labkit course check"
            ) from None
    else:
        shutil.copy(path, target)


def _course_file(course: Course, files: list[str]) -> str:
    """Return a new course.toml: the author's has comments, and names what is not yet released."""
    numbers = course.chapters
    text = f'"{UPGRADE_NOTICE}" = true\n'
    text += toml_lines(
        id=course.id,
        title=course.title,
        page=_PAGE if course.page else "",
        files=files,
        image_lock=LOCK_NAME,
        image_mirror=course.image_sources.mirror or None,
        image_bundle=course.image_sources.bundle or None,
        share_progress=course.share_progress,
        personal_seeds=course.personal_seeds or None,
        timezone=course.timezone or None,
        weeks=None if course.sections else [],
    )
    for section in course.sections:
        text += "\n[[weeks]]\n" + toml_lines(
            title=section.title,
            about=section.about,
            date=section.date if section.time == datetime.time.min else section.release,
            due=section.due,
            chapters=[path.stem for path in section.chapters],
            exercises=[path.name for path in section.exercises],
            files=[path.relative_to(course.root).as_posix() for path in section.files],
        )
    for name, route in course.routes.items():
        text += f"\n[routes.{json.dumps(name, ensure_ascii=False)}]\n"
        released = route.places(numbers)
        text += toml_lines(title=route.title, about=route.about, chapters=released)
        if route.is_default:
            text += toml_lines(default=True)
        if not route.has_exercises:
            text += toml_lines(exercises=False)
    prerequisites: dict[str, list[str]] = {}
    topics: dict[str, list[str]] = {}
    for number in numbers:
        prerequisites[number] = [n for n in course.prerequisites.get(number, ()) if n in numbers]
        if topic := course.topics.get(number):
            topics.setdefault(topic, []).append(number)
    text += f"\n[prerequisites]\n{toml_lines(**prerequisites)}"
    return f"{text}\n[topics]\n{toml_lines(**topics)}"
