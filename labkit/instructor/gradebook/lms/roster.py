"""The list of a class, read from a platform's grade sheet or from a plain CSV file."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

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


@dataclass(frozen=True)
class Person:
    """A student on a roster. `label` is unique in it, and `row` has the student's cells."""

    label: str
    origin: Origin
    group: str = ""
    row: tuple[Field, ...] = field(default=(), repr=False, compare=False)
    time: str = ""
    """The time of the submission, in the words of Moodle's worksheet."""


@dataclass(frozen=True)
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
        return parse_roster(path.read_bytes(), path.name)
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
        empty = Roster(name, "", sheet, header, ())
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


def _moodle(roster: Roster, rows: Sequence[tuple[Field, ...]]) -> Roster | None:
    """Read Moodle's worksheet. Headings are translated, so content identifies the columns."""
    header = roster.header
    folded = [fold(heading) for heading in header]
    is_english = {"identifier", "grade"} <= set(folded)
    first = folded.index("identifier") if is_english else next(i for i, h in enumerate(header) if h)
    matches = [_PARTICIPANT.fullmatch(_value(row, first)) for row in rows]
    if not is_english and (len(header) < 6 or _PARTICIPANT.fullmatch(header[first])):
        return None
    if not is_english and (not all(matches) or len({m[1] for m in matches if m}) > 1):
        return None
    students = [(row, match[2]) for row, match in zip(rows, matches, strict=True) if match]
    rows = [row for row, _ in students]
    maximum = folded.index("maximumgrade") if "maximumgrade" in folded else None
    if not is_english:
        maximum = _maximum_column(rows, len(header))
        if maximum is None or folded[first] == "student":
            return None
    end = folded.index("grade") if is_english else (maximum or 0) - 1
    columns = _columns(header)
    emails = (i for i in range(first, end) if any("@" in _value(row, i) for row in rows))
    email = columns.get("email", next(emails, None))
    # With blind marking there is neither a name nor an address.
    name = columns.get("name", first + 1 if email is not None and email > first + 1 else None)
    status = [folded.index("status")] if "status" in folded else range(first, end)
    times = folded.index(_SUBMITTED) if _SUBMITTED in folded else None
    if not is_english and maximum is not None:
        times = maximum + 2  # after "Grade can be changed"
    people = []
    for row, number in students:
        full_name = _value(row, name) or _value(row, first).removesuffix(number).strip()
        label = f"{full_name.replace('_', ' ').replace('/', ' ')}_{number}"
        origin = Origin(
            "moodle",
            number,
            full_name,
            _value(row, columns.get("login")),
            _value(row, email),
            late=delay_text(
                _value(row, i) for i in status if i not in (name, columns.get("group"))
            ),
            # In an assignment for groups, Moodle would take this number for a group's.
            feedback_prefix="" if "group" in columns else f"{label}_assignsubmission_file/",
            is_draft=any(_DRAFT.match(_value(row, i)) for i in status if i != name),
        )
        time = _value(row, times).strip("-")
        people.append(Person(label, origin, _value(row, columns.get("group")), row, time))
    return replace(roster, platform="moodle", people=tuple(people), maximum_column=maximum)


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
    people = []
    for row in rows:
        cells = {key: _value(row, columns.get(key)) for key in _HEADINGS}
        if row is points_row or (is_canvas and not cells["id"]):
            continue
        name = cells["name"]
        if cells["given"] or cells["family"]:
            name = f"{cells['family'] or name}, {cells['given']}".strip(", ")
        identifier, number = cells["identifier"], cells["id"].lstrip("#").removesuffix(".0")
        email = cells["email"] or (identifier if "@" in identifier else "")
        origin = Origin(
            "canvas" if is_canvas else "", number, name or identifier, cells["login"], email
        )
        label = f"{fold(name)}_{number}" if is_canvas else origin.login or name or email or number
        if fold(label := label or identifier):
            people.append(Person(label, origin, cells["group"], row))
    platform = "canvas" if is_canvas else ""
    return replace(roster, platform=platform, people=tuple(people), points_row=points_row)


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
        people[label] = replace(person, label=label)
    return replace(roster, people=tuple(people.values()))
