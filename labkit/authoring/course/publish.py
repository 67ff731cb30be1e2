"""The students' edition of a course: a fresh copy, with what the tutor reads in its .course.

Nothing is copied because it lies in the course's directory. A file is published only if
course.toml or exercise.toml lists it, or a published page links to it.
"""

from __future__ import annotations

import datetime
import json
import shutil
import tempfile
from collections.abc import Container, Iterable
from dataclasses import replace
from pathlib import Path

from labkit.authoring.course.released_ids import record_ids
from labkit.authoring.exercise.editions import public_editions, record_edition
from labkit.authoring.exercise.release import release_exercise
from labkit.base.course_directory import COURSE_FILE, SOURCE, builtin_course
from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.image_lock import LOCK_NAME, LockedImage, format_lock, read_lock
from labkit.base.stored_file import locked, replace_file
from labkit.base.text_files import read_settings, read_text
from labkit.base.written_files import WrittenFiles
from labkit.coursefiles.course_config import Course, load_course
from labkit.coursefiles.links import notebooks_of, supporting_files, without_links_outside
from labkit.coursefiles.markup import source_of
from labkit.coursefiles.notebook_file import document_text, read_document
from labkit.judging.exercise import EDITIONS_FILE, Exercise
from labkit.tutor.cell_merge import digest
from labkit.tutor.learner_copy import CopyResult, copy_course
from labkit.tutor.origin import SOURCE_LEDGER, files_in, install_source

__all__ = ["last_release", "locked_images", "publish", "released_until", "write_preview"]

_RECORD = ".labkit-published.json"
_PAGE = ".page.md"


def released_until(course: Course, day: datetime.date) -> Course:
    """Return the course with only the title and date of each week after `day`."""
    sections = []
    for section in course.sections:
        if section.date and section.date > day:
            section = replace(section, chapters=(), exercises=(), files=(), about="")
        sections.append(section)
    return replace(course, sections=tuple(sections))


def last_release(out: Path) -> datetime.date:
    """Return the date of the latest week that is published in `out`."""
    try:
        weeks = load_course(out / SOURCE).sections
    except InvalidParameter:  # the last run was interrupted, and this one completes it
        weeks = ()
    dates = [week.date for week in weeks if week.date and (week.chapters or week.exercises)]
    return max(dates, default=datetime.date.min)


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
    """Write the students' edition to `out`, and return the number of files that changed."""
    if course.root.resolve().is_relative_to(out.resolve()) or (out / COURSE_FILE).exists():
        raise InvalidParameter(
            f"cannot publish to {out}: it contains a course with its solutions",
            hint=f"give a directory of its own, such as ../{course.id}-students",
        )
    with tempfile.TemporaryDirectory() as staging, locked(course.root / COURSE_FILE):
        files = files_in(write_preview(course, Path(staging)).folder)
        del files[SOURCE_LEDGER]
        files.pop(".gitattributes", None)  # the instructor's repository may have its own
        new = {name: digest(path.read_bytes()) for name, path in files.items()}
        record = out / _RECORD
        old = read_settings(record.read_bytes(), str(record)) if record.exists() else {}
        published = WrittenFiles(out, old.items())
        changed = _changed_files(published, old, files)
        # Recorded first: an interrupted run may already have given students something.
        record_ids(course)
        for folder in course.exercises.values():
            record_edition(Exercise.load(folder), course.root / "exercises")
        for name in changed:
            if name in files:
                published.copy(name, files[name])
            else:
                published.remove(name)
        replace_file(record, json.dumps(new, indent=1) + "\n", mode=0o644)
    return len(changed)


def _changed_files(published: WrittenFiles, old: Iterable[str], new: dict[str, Path]) -> list[str]:
    """Return what to write or remove. Raises Conflict if that would lose a file made by hand."""
    out, changed = published.root, []
    for name in sorted({*old, *new}):
        path = out / name
        if published.holds(name, new[name].read_bytes()) if name in new else not path.exists():
            continue
        if not published.is_replaceable(name) or out.resolve() not in path.resolve().parents:
            raise Conflict(
                f"cannot publish: {path} is not as labkit wrote it, and would be overwritten",
                hint="make the change in the course itself, then delete that file",
            )
        changed.append(name)
    return changed


def _write_source(course: Course, root: Path) -> None:
    """Write a course that needs no other, without solutions and hidden checks."""
    files, notebooks = supporting_files(course), notebooks_of(course)
    copied = dict(files)
    for path in course.chapters.values():
        for file in filter(Path.exists, (path, path.with_suffix(".checks.py"))):
            copied[f"notebooks/{file.name}"] = file
    if course.page:
        copied[_PAGE] = course.page
    for name, path in copied.items():
        _copy_page(path, root, name, notebooks | files)
    (root / "exercises").mkdir()
    for folder in course.exercises.values():
        release_exercise(Exercise.load(folder), root / "exercises")
    editions = public_editions(course.exercises.values(), course.root / "exercises")
    (root / "exercises" / EDITIONS_FILE).write_text(editions, "utf-8")
    (root / LOCK_NAME).write_text(format_lock(locked_images(course).values()), "utf-8")
    (root / COURSE_FILE).write_text(_course_file(course, sorted(files)), "utf-8")


def _copy_page(path: Path, root: Path, name: str, notebooks: Container[str]) -> None:
    target = root / name
    target.parent.mkdir(parents=True, exist_ok=True)
    if target.suffix == ".md":
        target.write_text(without_links_outside(read_text(path), name, notebooks), "utf-8")
    elif target.suffix == ".ipynb":
        document = read_document(path)
        for cell in document["cells"]:
            if cell["cell_type"] == "markdown":
                cell["source"] = without_links_outside(source_of(cell), name, notebooks)
        target.write_text(document_text(document), "utf-8")
    else:
        shutil.copy(path, target)


def _course_file(course: Course, files: list[str]) -> str:
    """Return a new course.toml: the author's has comments, and names what is not yet released."""
    numbers = course.chapters
    text = _toml(id=course.id, title=course.title, page=_PAGE if course.page else "", files=files)
    text += _toml(image_lock=LOCK_NAME, share_progress=course.share_progress)
    for section in course.sections:
        text += "\n[[weeks]]\n" + _toml(title=section.title, about=section.about)
        text += f"date = {section.date}\n" if section.date else ""
        text += _toml(chapters=[path.stem for path in section.chapters])
        text += _toml(exercises=[path.name for path in section.exercises])
    for name, route in course.routes.items():
        text += f"\n[routes.{json.dumps(name, ensure_ascii=False)}]\n"
        released = [number for number in route.chapters if number in numbers]
        text += _toml(title=route.title, about=route.about, chapters=released)
    prerequisites: dict[str, list[str]] = {}
    topics: dict[str, list[str]] = {}
    for number in numbers:
        prerequisites[number] = [n for n in course.prerequisites.get(number, ()) if n in numbers]
        if topic := course.topics.get(number):
            topics.setdefault(topic, []).append(number)
    return f"{text}\n[prerequisites]\n{_toml(**prerequisites)}\n[topics]\n{_toml(**topics)}"


def _toml(**values: object) -> str:
    """Return TOML's lines for strings, booleans and lists of strings, which JSON spells alike."""
    return "".join(f"{k} = {json.dumps(v, ensure_ascii=False)}\n" for k, v in values.items())
