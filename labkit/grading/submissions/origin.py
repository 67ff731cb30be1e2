"""Parsers of the file names in a platform's download, which tell who submitted a file and when."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise

Parts = tuple[str, ...]


@dataclass(frozen=True)
class Origin:
    """A student's or group's identity on a platform. Unknown fields are empty.

    `id` is the platform's number: Moodle's participant, Canvas' user. `submitted` is an ISO time
    as the platform wrote it, without a time zone. `late` describes the lateness. `feedback_prefix`
    begins the name of a file that the platform will return to this student. `utc_offset`, such as
    "+0100", is that of `submitted`. `sequence` is a number that rises with each upload to the
    platform, such as Canvas' file ID.
    """

    platform: str = ""
    id: str = ""
    name: str = ""
    login: str = ""
    email: str = ""
    submitted: str = ""
    late: str = ""
    feedback_prefix: str = ""
    is_draft: bool = False
    utc_offset: str = ""
    sequence: int = 0


@dataclass(frozen=True)
class Attribution:
    """A file's student, and its path in the student's own terms."""

    student: str
    origin: Origin
    parts: Parts


@dataclass(frozen=True)
class Layout:
    """A platform's way to name files.

    A student's own file name may fit a platform's pattern by chance. So if the names give only one
    student, the layout is accepted only `usual_depth` directories deep. With None, it always is.
    """

    parse: Callable[[Parts], Attribution | None]
    usual_depth: int | None = None


_MOODLE = re.compile(
    r"(?P<name>.+?)(?:_(?P<id>\d+))?_assignsubmission_[a-z0-9]+(?:_(?P<file>.*))?", re.DOTALL
)
_CANVAS = re.compile(
    r"(?P<name>[^\s.]*?)(?P<late>_LATE|_late)?_(?P<id>\d+)_"
    r"(?:(?P<file_id>\d+)_(?P<file>.+)|(?:text|link)\.html)"
)
_CANVAS_ANONYMOUS = re.compile(
    r"(?P<late>LATE_)?(?P<name>anon)_(?P<id>[A-Za-z0-9]{5})_"
    r"(?:(?P<file_id>\d+)_(?P<file>.+)|(?:text|link)\.html)"
)
_BLACKBOARD = re.compile(
    r"(?P<owner>.+?)_attempt_(?P<time>\d{4}(?:-\d\d){5})(?:\.txt|_(?P<file>.+))"
)
_BRIGHTSPACE = re.compile(
    r"(?P<id>\d+)-\d+ - (?P<name>.+?) - (?P<time>(?:(?! - ).)*?\b20\d\d\b(?:(?! - ).)*)"
    r"(?: - (?P<file>.+))?"
)
_ILIAS = re.compile(r"(?P<name>[^_]+_.+)_(?P<login>[^_]+)_(?P<id>\d+)")
_ILIAS_TEAM = re.compile(r"(?:Team|[ÉE]quipe|Equipo|Squadra) \d+")
_ILIAS_LATE = re.compile(r"(?:late submission|versp(?:ä|ae)tete abgabe) - ", re.IGNORECASE)
_ILIAS_KNOWN_LANGUAGES = {"Submissions", "Abgaben"}
"""ILIAS' directory of the submissions, in the languages of `_ILIAS_LATE`."""
_CANVAS_LATE = re.compile(r"(?:\A|_)LATE_")


def unread_late_mark(source: Parts, origin: Origin) -> str:
    """Return a name in a path that may mark late work, although `origin` does not say so."""
    if origin.late or origin.submitted:
        return ""
    for parent, name in pairwise(("", *source)):
        if not origin.platform and (_CANVAS_LATE.search(name) or _ILIAS_LATE.match(name)):
            return name
        # ILIAS puts the words before " - ", in the language of whoever downloads the files.
        is_foreign = origin.platform in ("", "ilias") and _ILIAS_KNOWN_LANGUAGES.isdisjoint(source)
        if is_foreign and _ILIAS.fullmatch(parent) and " - " in name:
            return name
    return ""


def parse_moodle(parts: Parts) -> Attribution | None:
    """Attribute a path that has one of Moodle's names at any depth."""
    for index, part in enumerate(parts):
        if match := _MOODLE.fullmatch(part):
            name, number = match["name"], match["id"] or ""
            student = f"{name}_{number}" if number else name
            prefix = f"{student}_assignsubmission_file/" if number else ""
            origin = Origin("moodle", number, name, feedback_prefix=prefix)
            return Attribution(student, origin, _path(match["file"], parts[index + 1 :]))
    return None


def _parse_canvas(parts: Parts) -> Attribution | None:
    match = _CANVAS_ANONYMOUS.fullmatch(parts[0]) or _CANVAS.fullmatch(parts[0])
    if not match:
        return None
    student, file_id = f"{match['name']}_{match['id']}", match["file_id"]
    origin = Origin(
        "canvas",
        match["id"],
        match["name"],
        late="late" if match["late"] else "",
        feedback_prefix=f"{student}_{file_id}_" if file_id else "",
        sequence=int(file_id or 0),
    )
    return Attribution(student, origin, _path(match["file"], parts[1:]))


def _parse_blackboard(parts: Parts) -> Attribution | None:
    """Attribute a file to TITLE_LOGIN. Both may have underscores, so the caller removes TITLE."""
    if not (match := _BLACKBOARD.fullmatch(parts[0])):
        return None
    origin = Origin("blackboard", submitted=_time(match["time"], "%Y-%m-%d-%H-%M-%S"))
    return Attribution(match["owner"], origin, _path(match["file"], parts[1:]))


def _parse_brightspace(parts: Parts) -> Attribution | None:
    if not (match := _BRIGHTSPACE.fullmatch(parts[0])):
        return None
    # Hours have no leading zero, and strptime would read 130 as 1:30 but 110 as 11:00.
    time = re.sub(r" (\d{1,2})(\d\d)( [AP]M)?\Z", r" \1:\2\3", match["time"])
    dates = ("%b %d, %Y", "%B %d, %Y", "%d %B %Y", "%d %b %Y", "%d %B, %Y")
    submitted = _time(time, *(f"{d} {t}" for d in dates for t in ("%I:%M %p", "%H:%M")))
    origin = Origin("brightspace", match["id"], match["name"], submitted=submitted)
    student = f"{match['name']}_{match['id']}"
    return Attribution(student, origin, _path(match["file"], parts[1:]))


def _parse_ilias(parts: Parts) -> Attribution | None:
    team = parts[0] if _ILIAS_TEAM.fullmatch(parts[0]) else ""
    parts = parts[1:] if team else parts
    if not parts or not (match := _ILIAS.fullmatch(parts[0])):
        return None
    late = "late" if parts[1:] and _ILIAS_LATE.match(parts[1]) else ""
    path = (_ILIAS_LATE.sub("", parts[1]), *parts[2:]) if late else parts[1:]
    if team:
        return Attribution(team, Origin("ilias", name=team, late=late), path)
    name = match["name"].replace("_", " ")
    return Attribution(
        parts[0], Origin("ilias", match["id"], name, match["login"], late=late), path
    )


def _path(file: str | None, below: Parts) -> Parts:
    return (file, *below) if file else below


def _time(text: str, *formats: str) -> str:
    """Return a time in ISO format, or "" in an unknown language."""
    for pattern in formats:
        with suppress(ValueError, OverflowError):
            time = datetime.strptime(text, pattern)  # noqa: DTZ007 - platforms write no time zone
            return time.isoformat(" ")
    return ""


LAYOUTS = (
    Layout(_parse_blackboard),
    Layout(_parse_brightspace),
    Layout(_parse_canvas, usual_depth=0),
    Layout(_parse_ilias, usual_depth=2),
)
