"""The list of a class, read from a platform's grade sheet or from a plain CSV file."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.lms.moodle_status import delay_text
from labkit.instructor.gradebook.lms.sheet import Field, Sheet, parse_sheets

# Folded headings in order of preference.
_HEADINGS = {
    "id": "id studentid userid orgdefinedid studentnumber matrikelnummer",
    "login": "githubusername sisloginid login username user benutzername",
    "email": "email emailaddress mail emailadresse",
    "name": "name fullname student studentname vollstandigername",
    "given": "firstname givenname vorname",
    "family": "lastname familyname surname nachname",
    "group": "group groupname team gruppe groupe grupo gruppo groep",
    "identifier": "identifier rosteridentifier",
}
MOODLE_NO = frozenset(
    ["no", "nein", "non", "nee", "nao", "nej", "nei", "nie", "ne", "ei", "нет", "いいえ", "否"]
)
"""Moodle's word, folded, for a grade that cannot be changed."""
_YES = frozenset(["yes", "ja", "oui", "si", "sim", "tak", "ano", "kylla", "да", "はい", "是"])
_SUBMITTED = "lastmodifiedsubmission"
_TITLE_ROWS = 10
_PARTICIPANT = re.compile(r"(\D+?)\s*(\d+)")
_DECIMAL = re.compile(r"\d+[.,]\d+")
_INTEGER = re.compile(r"[1-9]\d{0,4}")
_DRAFT = re.compile(r"(draft|entwurf|brouillon|borrador|bozza|kladwerk|rascunho)\b", re.IGNORECASE)
_HANDED_IN = re.compile(r"submitted|zur bewertung|remis|enviad|consegnat|ingestuurd", re.IGNORECASE)
_NOTHING = re.compile(r"no submission|keine abgabe|pas de travail|sin entrega", re.IGNORECASE)


@dataclass(frozen=True, kw_only=True)
class Person:
    """A student on a roster. `label` is unique in it, and `row` has the student's cells."""

    label: str
    origin: Origin
    group: str = ""
    row: tuple[Field, ...] = field(default=(), repr=False, compare=False)
    time: str = ""
    """The time of the submission, in the words of Moodle's worksheet."""
    has_work: bool | None = None
    """Whether Moodle has a submission, or None if the sheet does not tell."""


@dataclass(frozen=True, kw_only=True)
class Roster:
    """A class. `platform` is "moodle", "canvas" or "".

    `maximum_column` is the column of Moodle's maximum, and `points_row` Canvas' Points Possible.
    """

    name: str
    platform: str
    sheet: Sheet
    header: tuple[str, ...]
    people: tuple[Person, ...]
    maximum_column: int | None = None
    points_row: tuple[Field, ...] = ()
    modified: float = field(default=0.0, compare=False)
    """The time of its file, or 0 if that is unknown."""


@lru_cache(maxsize=1 << 14)
def fold(text: str) -> str:
    """Return the letters and digits of `text` in lower case, without accents on Latin letters."""
    decomposed = unicodedata.normalize("NFKD", text.casefold())
    return "".join(
        char
        for char in decomposed
        if char.isalnum() or (char > "\u036f" and unicodedata.category(char).startswith("M"))
    )


def read_roster(path: Path) -> Roster:
    """Read a roster. Raises InvalidParameter."""
    try:
        return replace(parse_roster(path.read_bytes(), path.name), modified=path.stat().st_mtime)
    except OSError as error:
        raise InvalidParameter(f"cannot read {path}: {error.strerror}") from error


def parse_roster(data: bytes, name: str) -> Roster:
    """Parse the content of the file `name`. Raises InvalidParameter."""
    candidates = [
        (sheet, index)
        for sheet in parse_sheets(data, name)
        for index in range(min(len(sheet.rows) - 1, _TITLE_ROWS))
    ]
    # The header is the first of the widest rows that can be read as one.
    candidates.sort(key=lambda pair: -sum(bool(f.value) for f in pair[0].rows[pair[1]]))
    for sheet, index in candidates:
        header = tuple(field.value for field in sheet.rows[index])
        rows = [row for row in sheet.rows[index + 1 :] if tuple(f.value for f in row) != header]
        empty = Roster(name=name, platform="", sheet=sheet, header=header, people=())
        roster = rows and (_moodle(empty, rows) or _headed(empty, rows))
        if roster and roster.people:
            return _with_unique_labels(roster)
    raise InvalidParameter(
        f"cannot read {name} as a roster: it has no header with students below it",
        hint="use Moodle's worksheet, Canvas' gradebook, or the columns name, id, login or email",
    )


def _value(row: Sequence[Field], column: int | None) -> str:
    return " ".join(row[column].value.split()) if column is not None and column < len(row) else ""


def _columns(header: Sequence[str]) -> dict[str, int]:
    folded = [fold(heading) for heading in header]
    return {
        key: folded.index(heading)
        for key, headings in _HEADINGS.items()
        for heading in reversed(headings.split())
        if heading in folded
    }


class _Landmarks(NamedTuple):
    """The columns of a Moodle worksheet from which the others are found."""

    participant: int
    grade: int
    maximum: int | None
    time: int | None


@dataclass(frozen=True, kw_only=True)
class _MoodleColumns:
    """The columns that describe a participant. `status` has all that may hold the status."""

    participant: int
    name: int | None
    login: int | None
    email: int | None
    group: int | None
    status: Sequence[int]
    time: int | None


def _moodle(roster: Roster, rows: Sequence[tuple[Field, ...]]) -> Roster | None:
    """Read Moodle's worksheet, or return None if the sheet is none."""
    landmarks = _english_landmarks(roster.header) or _translated_landmarks(roster.header, rows)
    if landmarks is None:
        return None
    matches = ((row, _PARTICIPANT.fullmatch(_value(row, landmarks.participant))) for row in rows)
    numbers = {row: match[2] for row, match in matches if match}
    columns = _moodle_columns(roster.header, list(numbers), landmarks)
    people = tuple(_participant(row, number, columns) for row, number in numbers.items())
    return replace(roster, platform="moodle", people=people, maximum_column=landmarks.maximum)


def _english_landmarks(header: Sequence[str]) -> _Landmarks | None:
    folded = [fold(heading) for heading in header]
    if "identifier" not in folded or "grade" not in folded:
        return None
    return _Landmarks(
        participant=folded.index("identifier"),
        grade=folded.index("grade"),
        maximum=folded.index("maximumgrade") if "maximumgrade" in folded else None,
        time=folded.index(_SUBMITTED) if _SUBMITTED in folded else None,
    )


def _translated_landmarks(
    header: Sequence[str], rows: Sequence[tuple[Field, ...]]
) -> _Landmarks | None:
    """Find the columns by their content: every row begins with the same word and a number."""
    first = next(index for index, heading in enumerate(header) if heading)
    if len(header) < 6 or _PARTICIPANT.fullmatch(header[first]) or fold(header[first]) == "student":
        return None
    matches = [_PARTICIPANT.fullmatch(_value(row, first)) for row in rows]
    if not all(matches) or len({match[1] for match in matches if match}) > 1:
        return None
    maximum = _maximum_column(rows, len(header))
    if maximum is None:
        return None
    # "Grade can be changed" stands between the maximum and the time.
    return _Landmarks(participant=first, grade=maximum - 1, maximum=maximum, time=maximum + 2)


def _moodle_columns(
    header: Sequence[str], rows: Sequence[tuple[Field, ...]], landmarks: _Landmarks
) -> _MoodleColumns:
    headed, folded = _columns(header), [fold(heading) for heading in header]
    before_grade = range(landmarks.participant, landmarks.grade)
    emails = (index for index in before_grade if any("@" in _value(row, index) for row in rows))
    email = headed.get("email", next(emails, None))
    # With blind marking there is neither a name nor an address.
    second = landmarks.participant + 1
    return _MoodleColumns(
        participant=landmarks.participant,
        name=headed.get("name", second if email is not None and email > second else None),
        login=headed.get("login"),
        email=email,
        group=headed.get("group"),
        status=[folded.index("status")] if "status" in folded else before_grade,
        time=landmarks.time,
    )


def _participant(row: tuple[Field, ...], number: str, columns: _MoodleColumns) -> Person:
    anonymous = _value(row, columns.participant).removesuffix(number).strip()
    name = _value(row, columns.name) or anonymous
    label = f"{name.replace('_', ' ').replace('/', ' ')}_{number}"
    status = {index: _value(row, index) for index in columns.status if index != columns.name}
    origin = Origin(
        platform="moodle",
        id=number,
        name=name,
        login=_value(row, columns.login),
        email=_value(row, columns.email),
        late=delay_text(text for index, text in status.items() if index != columns.group),
        # In an assignment for groups, Moodle would take this number for a group's.
        feedback_prefix=f"{label}_assignsubmission_file/" if columns.group is None else "",
        is_draft=any(map(_DRAFT.match, status.values())),
    )
    time = _value(row, columns.time).strip("-")
    has_work = None if columns.time is None else bool(time)
    words = [text for index, text in status.items() if index not in (columns.group, columns.email)]
    if any(map(_NOTHING.match, words)):
        has_work, time = False, ""
    elif origin.is_draft or any(map(_HANDED_IN.match, words)):
        has_work = True
    elif origin.late and not time:  # it may be late work, or work that is overdue
        has_work = None
    group = _value(row, columns.group)
    return Person(label=label, origin=origin, group=group, row=row, time=time, has_work=has_work)


def _maximum_column(rows: Sequence[tuple[Field, ...]], width: int) -> int | None:
    """Return the column with the same number in every row; the grades before it may be too."""

    def constant(pattern: re.Pattern[str]) -> list[int]:
        return [
            column
            for column in range(3, width - 1)
            if len({_value(row, column) for row in rows}) == 1
            and pattern.fullmatch(_value(rows[0], column))
        ]

    if decimals := constant(_DECIMAL):
        return next(column for column in decimals if column + 1 not in decimals)
    # Without decimals, only the yes or no of "Grade can be changed" tells it from other numbers.
    integers = (c for c in constant(_INTEGER) if fold(_value(rows[0], c + 1)) in _YES | MOODLE_NO)
    return next(integers, None)


def _headed(roster: Roster, rows: Sequence[tuple[Field, ...]]) -> Roster | None:
    """Read Canvas' gradebook, GitHub Classroom's roster, or any sheet with known headings."""
    columns = _columns(roster.header)
    if not columns.keys() - {"group"}:
        return None
    folded = {fold(heading) for heading in roster.header}
    points_row = next((row for row in rows if _has_points_possible(row)), ())
    is_canvas = {"id", "section"} <= folded and bool(points_row or "sisloginid" in folded)
    platform = "canvas" if is_canvas else ""
    listed = [_listed_person(row, columns, platform) for row in rows if row is not points_row]
    people = tuple(filter(None, listed))
    return replace(roster, platform=platform, people=people, points_row=points_row)


def _listed_person(
    row: tuple[Field, ...], columns: Mapping[str, int], platform: str
) -> Person | None:
    """Return the student in a row under known headings, or None if it names none."""
    cells = {key: _value(row, columns.get(key)) for key in _HEADINGS}
    if platform == "canvas" and not cells["id"]:
        return None
    name, identifier = cells["name"], cells["identifier"]
    if cells["given"] or cells["family"]:
        name = f"{cells['family'] or name}, {cells['given']}".strip(", ")
    origin = Origin(
        platform=platform,
        id=cells["id"].lstrip("#").removesuffix(".0"),
        name=name or identifier,
        login=cells["login"],
        email=cells["email"] or (identifier if "@" in identifier else ""),
    )
    if platform == "canvas":
        label = f"{fold(name)}_{origin.id}"
    else:
        label = next(filter(None, (origin.login, name, origin.email, origin.id)), identifier)
    return (
        Person(label=label, origin=origin, group=cells["group"], row=row) if fold(label) else None
    )


def _has_points_possible(row: Sequence[Field]) -> bool:
    return any(fold(field.value) == "pointspossible" for field in row)


def _with_unique_labels(roster: Roster) -> Roster:
    """Distinguish students of one name. Raises InvalidParameter if a student is listed twice."""
    counts = Counter(person.label for person in roster.people)
    people: dict[str, Person] = {}
    for person in roster.people:
        label = person.label
        if counts[label] > 1 and not roster.platform:
            label = f"{label} ({person.origin.id or person.origin.email})"
        if label in people:
            raise InvalidParameter(
                f"cannot read {roster.name}: it lists {person.label!r} twice",
                hint="remove one row, or give two students of one name an id or email each",
            )
        people[label] = person if label == person.label else replace(person, label=label)
    return replace(roster, people=tuple(people.values()))
