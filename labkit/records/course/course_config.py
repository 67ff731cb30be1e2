"""A course directory and its course.toml. See docs/courses.md."""

from __future__ import annotations

import datetime
import re
import tomllib
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path
from typing import Any, TypeVar
from zoneinfo import ZoneInfo, available_timezones

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import describe_unusual_whitespace, read_settings, read_text
from labkit.records.course.course_directory import COURSE_FILE, SOURCE, builtin_course
from labkit.records.course.image_sources import ImageSources, parse_sources
from labkit.records.course.upgrade_clone import upgrade_clone
from labkit.records.course.upgrade_course import UPGRADE_NOTICE, upgrade_routes

BUILTIN = "labkit:"
"""The prefix of an entry that names one of labkit's own chapters or exercises."""
CHAPTER_NAME = re.compile(r"\d\d-[a-z0-9-]+")
TOPIC_NAMES = ("containers", "images", "volumes", "networks", "compose", "swarm", "kubernetes")
"""The topics of drills, under which a chapter's predictions are counted too."""
PROJECT = "notebooks/project.md"
MILESTONE_PAGES = tuple(f"notebooks/milestone-{number:02}.md" for number in range(1, 15))
POLL_STARTER = "notebooks/project/start"
POLL_FOLDER = "project"
"""The folder of a course copy in which the learner builds the poll."""
_PROJECT_ROUTES = {("labkit-course", "short"), ("labkit-course", "full")}
"""The routes of which the project's milestones are steps, each with the ID of its course."""
RELEASED_IDS = "notebooks/released-ids.json"
"""In the course's directory: {chapter number: {kind: IDs, separated by spaces}}."""
NO_OWN_EXERCISE = "no own exercise"
"""A key beside those kinds: the chapter was published without an exercise of the instructor's."""
_KEYS = (
    "id title page image_lock image_mirror image_bundle share_progress timezone files weeks "
    "sections routes prerequisites topics personal_seeds agents_file incident_question "
    "part_numbers"
)
_MAX_QUESTION_POINTS = 100
_SECTION_KEYS = "title about date due draft chapters exercises files"
_MISPLACED = "move it above the first line that begins with ["
_TYPES = {
    str: "text in quotes",
    bool: "true or false, without quotes",
    int: "a whole number, without quotes",
    list: "a list in square brackets",
    dict: "a table",
}
_Value = TypeVar("_Value")


@dataclass(frozen=True, slots=True)
class Section:
    """A week or a track: its notebooks, its exercises' directories, and its dates."""

    title: str
    chapters: tuple[Path, ...]
    exercises: tuple[Path, ...]
    about: str = ""
    date: datetime.date | None = None
    files: tuple[Path, ...] = ()
    time: datetime.time = datetime.time.min
    due: datetime.datetime | None = None
    is_draft: bool = False

    @property
    def release(self) -> datetime.datetime | None:
        """The time from which it is published, unless it is a draft."""
        return datetime.datetime.combine(self.date, self.time) if self.date else None


@dataclass(frozen=True, slots=True)
class Route:
    """A way through the course: the numbers of its chapters, in order."""

    title: str
    chapters: tuple[str, ...]
    about: str = ""
    is_default: bool = False
    name: str = ""
    parts: Mapping[str, list[int]] = field(default_factory=dict, hash=False)
    """The parts that it takes of each chapter that it does not take whole."""
    has_exercises: bool = True
    has_project: bool = False

    @property
    def is_excerpt(self) -> bool:
        """Whether it picks parts without their prerequisites, as a workshop does.

        A route with the project builds on each of its chapters, even if it skips a part.
        """
        return bool(self.parts) and not self.has_project

    def skips(self, number: str, part: int) -> bool:
        """Return whether it takes only other parts of this chapter."""
        return number in self.parts and part not in self.parts[number]

    def places(self, numbers: Container[str]) -> list[str]:
        """Return what it takes of these chapters, as course.toml lists it: "01" or "04.2"."""
        places = []
        for number in self.chapters:
            if number in numbers:
                places += [f"{number}.{part}" for part in self.parts.get(number, ())] or [number]
        return places


@dataclass(frozen=True, slots=True)
class Course:
    """What a course.toml says. `prerequisites` and `topics` are by chapter number."""

    root: Path
    id: str
    title: str
    sections: tuple[Section, ...]
    routes: Mapping[str, Route] = field(default_factory=dict)
    prerequisites: Mapping[str, list[str]] = field(default_factory=dict)
    topics: Mapping[str, str] = field(default_factory=dict)
    page: Path | None = None
    image_lock: Path | None = None
    files: tuple[Path, ...] = ()
    share_progress: bool = False
    timezone: str = ""
    withheld: frozenset[Path] = frozenset()
    """The resolved paths of the files of weeks that are not released."""
    image_sources: ImageSources = field(default_factory=ImageSources)
    replaced: Mapping[Path, Path] = field(default_factory=dict)
    """In a clone: labkit's lessons that are left out, and the instructor's with their numbers."""
    personal_seeds: bool = False
    """Whether each copy draws a seed of its own for the exercises."""
    agents_file: Path | None = None
    """The page that students get as AGENTS.md. Under that name it would bind the author's tools."""
    incident_question: int = 0
    """The points of a written question that each exercise with an incident gets, or 0 for none."""

    @property
    def chapters(self) -> dict[str, Path]:
        """The notebooks in order, by chapter number."""
        return {number_of(path): path for section in self.sections for path in section.chapters}

    @property
    def exercises(self) -> dict[str, Path]:
        """The exercises' directories in order, by name."""
        return {path.name: path for section in self.sections for path in section.exercises}


def number_of(notebook: Path) -> str:
    """Return the two digits that identify a chapter. They do not decide its position."""
    return notebook.name[:2]


class _Table:
    """A table of course.toml, whose errors name the file and the key."""

    def __init__(self, file: Path, prefix: str, values: Any, keys: str = "") -> None:
        self.file, self.prefix = file, prefix
        if not isinstance(values, dict):
            raise self.error("", f"must be a table, not {values!r}")
        self.values: dict[str, Any] = values
        for key in values:
            if keys and key not in keys.split():
                hint = _suggest(key, keys.split())
                if key in _KEYS.split():
                    hint = _MISPLACED
                raise self.error(key, "unknown key", hint)

    def error(self, key: str, cause: str, hint: str | None = None) -> InvalidParameter:
        return InvalidParameter(
            f"{self.file}: {(self.prefix + key).rstrip('.')}: {cause}", hint=hint
        )

    def get(self, key: str, kind: type[_Value]) -> _Value | None:
        value = self.values.get(key)
        if value is not None and type(value) is not kind:
            raise self.error(key, f"must be {_TYPES[kind]}; found {str(value)[:60]!r}")
        return value

    def moment(self, key: str, default_time: datetime.time) -> datetime.datetime | None:
        value = self.values.get(key)
        if value is None:
            return None
        if isinstance(value, datetime.datetime):
            if value.tzinfo:
                hint = 'name the zone once, at the top: timezone = "Europe/Berlin"'
                raise self.error(key, "cannot have an offset from UTC", hint)
            return value
        if isinstance(value, datetime.date):
            return datetime.datetime.combine(value, default_time)
        expected = "a date such as 2027-01-18 or 2027-01-18 09:00:00, without quotes"
        raise self.error(key, f"must be {expected}; found {str(value)[:60]!r}")

    def table(self, key: str, keys: str = "") -> _Table:
        return _Table(self.file, f"{self.prefix}{key}.", self.values.get(key, {}), keys)

    def strings(self, key: str) -> list[str]:
        values = self.get(key, list) or []
        for value in values:
            if not isinstance(value, str):
                raise self.error(key, f"{value} must be in quotes")
        return values

    def number(self, key: str, name: str, known: Iterable[str]) -> str:
        """Return the number of a chapter that is given by its number or its name."""
        number = name.removeprefix(BUILTIN).partition("-")[0]
        if number not in known:
            raise self.error(key, f"the course has no chapter {name!r}", _suggest("", known))
        return number

    def path(self, key: str, name: str) -> Path:
        path = self.file.parent / name
        if Path(name).is_absolute() or ".." in Path(name).parts:
            raise self.error(key, f"{name} must be a path within the course's directory")
        if Path(name).parts[:1] in (("exercises",), (COURSE_FILE,)):
            hint = "the files of an exercise are listed in its exercise.toml"
            raise self.error(key, f"{name} cannot be handed out this way", hint)
        if not path.is_file():
            raise self.error(key, f"there is no file {name}")
        return path


def _suggest(name: str, known: Iterable[str]) -> str:
    matches = get_close_matches(name.lower(), list(known), n=1)
    return f"did you mean {matches[0]}?" if matches else f"one of: {', '.join(known)}"


def load_course(root: Path) -> Course:
    """Read the course in `root`. Without a course.toml it has all chapters there, by number.

    Raises InvalidParameter, which names the file, the key and the cause.
    """
    file = root / COURSE_FILE
    if not file.exists():
        chapters, exercises = (available(root, kind) for kind in ("chapters", "exercises"))
        section = Section("Chapters", tuple(chapters.values()), tuple(exercises.values()))
        return Course(root, root.name, root.name, (section,))
    settings = _parse(file)
    settings.pop(UPGRADE_NOTICE, None)
    top = _Table(file, "", settings, _KEYS)
    title, identifier = top.get("title", str), top.get("id", str)
    if not title:
        raise top.error("title", "is missing", 'begin the file with: title = "My course"')
    if not identifier or not re.fullmatch(r"[A-Za-z0-9][\w.-]{0,63}", identifier):
        cause = "must be a short name of letters, digits and hyphens"
        raise top.error("id", cause, 'it names the students\' directory: id = "cs340"')
    replaced = {}
    is_builtin = root.resolve() == builtin_course()
    if is_builtin:
        replaced = upgrade_clone(available(root, "chapters"), available(root, "exercises"))
    sections = _read_sections(top, replaced)
    added = _added_to_clone(root, sections, replaced) if is_builtin else ()
    sections += added
    chapters = {number_of(path): path for section in sections for path in section.chapters}
    page, lock = top.get("page", str), top.get("image_lock", str)
    agents_file = top.get("agents_file", str)
    question_points = top.get("incident_question", int) or 0
    if not 0 <= question_points <= _MAX_QUESTION_POINTS:
        cause = f"must be from 0 to {_MAX_QUESTION_POINTS}"
        raise top.error("incident_question", cause, "give its points: incident_question = 2")
    prerequisites, topics = _read_relations(top, chapters)
    for path in replaced.values():
        if added and path in added[0].chapters:  # course.toml describes the chapter it replaces
            prerequisites.pop(number_of(path), None)
            topics.pop(number_of(path), None)
    return Course(
        root,
        identifier,
        title,
        sections,
        _read_routes(top, chapters),
        prerequisites,
        topics,
        top.path("page", page) if page else None,
        top.path("image_lock", lock) if lock else None,
        tuple(top.path("files", name) for name in top.strings("files")),
        bool(top.get("share_progress", bool)),
        _read_timezone(top),
        image_sources=parse_sources(settings, file),
        replaced=replaced,
        personal_seeds=bool(top.get("personal_seeds", bool)),
        agents_file=top.path("agents_file", agents_file) if agents_file else None,
        incident_question=question_points,
    )


def _read_timezone(top: _Table) -> str:
    name = top.get("timezone", str) or ""
    # A student's machine only shows the name, and may have no time zone database.
    if name and top.file.parent.name != SOURCE:
        try:
            ZoneInfo(name)
        except (KeyError, ValueError, OSError):
            similar = get_close_matches(name, available_timezones(), n=1) or ["Europe/Berlin"]
            hint = f"write a name such as {similar[0]}"
            raise top.error("timezone", f"there is no time zone {name!r}", hint) from None
    return name


def _added_to_clone(
    root: Path, sections: tuple[Section, ...], replaced: Container[Path]
) -> tuple[Section, ...]:
    """Return a section with what an instructor has put beside labkit's own chapters, if anything.

    No list names their data files, so the section has all that lie beside them.
    """
    listed = Course(root, "", "", sections)
    numbers, names = listed.chapters, listed.exercises
    chapters = [p for p in available(root, "chapters").values() if number_of(p) not in numbers]
    exercises = [path for name, path in available(root, "exercises").items() if name not in names]
    chapters = [path for path in chapters if path not in replaced]
    exercises = [path for path in exercises if path not in replaced]
    if not chapters and not exercises:
        return ()
    private = (".ipynb", ".checks.py", ".pyc", ".lock", "released-ids.json")
    beside = sorted(root.glob("notebooks/[!.]*"))
    files = [path for path in beside if path.is_file() and not path.name.endswith(private)]
    return (Section("More chapters", tuple(chapters), tuple(exercises), files=tuple(files)),)


def _parse(file: Path) -> dict[str, Any]:
    try:
        text = read_text(file)
    except OSError as error:
        raise InvalidParameter(f"cannot read {file}: {error.strerror}") from None
    try:
        return tomllib.loads(text)
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        hint = describe_unusual_whitespace(text)
        position = re.search(r"at line (\d+)", str(error))
        if position and not hint:
            line = text.split("\n")[int(position[1]) - 1].strip()
            hint = f"that line is: {line[:100]}"
            if re.search("[\u2018-\u201f]", line):
                hint += '; write straight quotes (")'
            elif re.search(r"\d[ T]\d\d?:\d\d(?!:)", line):
                hint += "; write a time with seconds, such as 09:00:00"
        raise InvalidParameter(f"{file} is not valid TOML: {error}", hint=hint or None) from None


def available(root: Path, kind: str) -> dict[str, Path]:
    """Return the chapters or the exercises that a directory holds, by name."""
    if kind == "exercises":
        return {
            path.parent.name: path.parent for path in sorted(root.glob("exercises/*/checks.py"))
        }
    notebooks = sorted(root.glob("notebooks/*.ipynb"))
    return {path.stem: path for path in notebooks if CHAPTER_NAME.fullmatch(path.stem)}


def _entries(root: Path, kind: str) -> dict[str, Path]:
    """Return everything that an entry can name."""
    builtin = available(builtin_course(), kind)
    return available(root, kind) | {BUILTIN + name: path for name, path in builtin.items()}


def read_released(root: Path) -> dict[str, dict[str, str]]:
    """Return what publishing has recorded of each chapter."""
    path = root / RELEASED_IDS
    return read_settings(path.read_bytes(), str(path)) if path.exists() else {}


def _read_sections(top: _Table, replaced: Container[Path]) -> tuple[Section, ...]:
    key = "sections" if "sections" in top.values else "weeks"
    if key == "sections" and "weeks" in top.values:
        raise top.error(key, "a course has either [[weeks]] or [[sections]]")
    if not isinstance(top.values.get(key), list):
        raise top.error(key, "is missing or not a list", f"begin each with the line [[{key}]]")
    known_chapters = _entries(top.file.parent, "chapters")
    known_exercises = _entries(top.file.parent, "exercises")
    tables = [
        _Table(top.file, f"{key}[{position}].", values, _SECTION_KEYS)
        for position, values in enumerate(top.values[key], 1)
    ]
    placed = {name.removeprefix(BUILTIN) for t in tables for name in t.strings("exercises")}
    released = read_released(top.file.parent)
    sections: list[Section] = []
    taken: dict[tuple[str, str], str] = {}
    for table in tables:
        chapters = _resolve(table, "chapters", known_chapters, taken, replaced)
        exercises = _resolve(table, "exercises", known_exercises, taken, replaced)
        if "exercises" not in table.values:
            for chapter in chapters:
                exercise = known_exercises.get(BUILTIN + chapter.stem)
                # One that appears after its chapter was published is a draft until a week lists it.
                if NO_OWN_EXERCISE not in released.get(number_of(chapter), {}):
                    exercise = known_exercises.get(chapter.stem, exercise)
                if exercise and chapter.stem not in placed and exercise not in replaced:
                    exercises.append(exercise)
        if table.strings("chapters") and not chapters and not exercises:  # all were replaced
            continue
        title = table.get("title", str) or f"{key[:-1].title()} {len(sections) + 1}"
        release = table.moment("date", datetime.time.min)
        section = Section(
            title,
            tuple(chapters),
            tuple(exercises),
            about=table.get("about", str) or "",
            date=release.date() if release else None,
            time=release.time() if release else datetime.time.min,
            due=table.moment("due", datetime.time(23, 59, 59)),
            files=tuple(table.path("files", name) for name in table.strings("files")),
            is_draft=bool(table.get("draft", bool)),
        )
        sections.append(section)
    return tuple(sections)


def _resolve(
    table: _Table,
    kind: str,
    known: Mapping[str, Path],
    taken: dict[tuple[str, str], str],
    replaced: Container[Path],
) -> list[Path]:
    paths = []
    for name in table.strings(kind):
        if name not in known:
            longer = [other for other in known if name in other]
            hint = f"did you mean {longer[0]}?" if longer else _suggest(name, known)
            raise table.error(kind, f"there is no {kind[:-1]} {name!r}", hint)
        path = known[name]
        if path in replaced:
            continue
        identity = (kind, number_of(path) if kind == "chapters" else path.name)
        if identity in taken:
            cause = f"{name!r} is listed twice"
            if taken[identity] != name:
                cause = f"{taken[identity]!r} and {name!r} are both {kind[:-1]} {identity[1]}"
            raise table.error(kind, cause, "remove or rename one of them")
        taken[identity] = name
        paths.append(path)
    return paths


def _read_routes(top: _Table, chapters: Mapping[str, Path]) -> dict[str, Route]:
    builtin = set()
    if top.file.parent.resolve() != builtin_course():
        paths = available(builtin_course(), "chapters").values()
        builtin = {number for number, path in chapters.items() if path in paths}
    section, keys = top.table("routes"), "title about chapters default exercises"
    tables = {name: section.table(name, keys) for name in section.values}
    listed = {name: _read_places(table, list(chapters)) for name, table in tables.items()}
    current = upgrade_routes(listed, top.get("part_numbers", str), builtin, top.file)
    routes = {}
    for name, table in tables.items():
        places = current[name]
        routes[name] = Route(
            table.get("title", str) or f"{name.capitalize()} route",
            tuple(places),
            about=table.get("about", str) or "",
            is_default=bool(table.get("default", bool)),
            name=name,
            parts={number: parts for number, parts in places.items() if parts},
            has_exercises=table.get("exercises", bool) is not False,
            has_project=(top.get("id", str), name) in _PROJECT_ROUTES,
        )
    return routes


def _read_places(route: _Table, numbers: list[str]) -> dict[str, list[int]]:
    """Return a route's chapters in order, each with its listed parts, or none if it is whole."""
    places: dict[str, list[int]] = {}
    for entry in route.strings("chapters") if "chapters" in route.values else numbers:
        match = re.fullmatch(r"(.+)\.(\d\d?)", entry)
        number = route.number("chapters", match[1] if match else entry, numbers)
        if number not in places:
            places[number] = []
        elif not match or not places[number]:
            raise route.error("chapters", "a chapter is listed twice")
        elif number != list(places)[-1] or int(match[2]) <= places[number][-1]:
            hint = "list a chapter's parts together, in their order"
            raise route.error("chapters", f"part {entry} is out of order", hint)
        if match:
            places[number].append(int(match[2]))
    return places


def _read_relations(
    top: _Table, chapters: Mapping[str, Path]
) -> tuple[dict[str, list[str]], dict[str, str]]:
    """Return prerequisites and topics. A chapter with the name of labkit's inherits its own."""
    prerequisites, topics = {}, {}
    if top.file.parent.resolve() != builtin_course():
        builtin = load_course(builtin_course())
        for number, path in builtin.chapters.items():
            if number in chapters and chapters[number].name == path.name:
                prerequisites[number] = builtin.prerequisites.get(number, [])
                topics[number] = builtin.topics.get(number, "")
    table = top.table("prerequisites")
    for key in table.values:
        if key in _KEYS.split():
            raise table.error(key, "unknown key", _MISPLACED)
        required = [table.number(key, name, chapters) for name in table.strings(key)]
        prerequisites[table.number(key, key, chapters)] = required
    table = top.table("topics", " ".join(TOPIC_NAMES))
    for topic in table.values:
        for name in table.strings(topic):
            topics[table.number(topic, name, chapters)] = topic
    return prerequisites, topics
