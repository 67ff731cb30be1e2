"""The file in which a student hands in their progress. Its content is untrusted."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.output.sanitize import replace_surrogates

_VERSION = 1
_MAX_BYTES = 1 << 20
_MAX_CHAPTERS = 200
_MAX_ENTRIES = 3000
_MAX_CHOICES = 26
_MAX_TEXT = 500
_MAX_COUNT = 100_000


@dataclass(frozen=True, slots=True)
class ChapterProgress:
    """A chapter, and how many of its `parts` are `finished`."""

    title: str
    parts: int
    finished: int


@dataclass(frozen=True, slots=True)
class Prediction:
    """An answer to a question. `expected` and `chosen` are indexes of `choices`."""

    part: str
    step: str
    question: str
    choices: tuple[str, ...]
    expected: int
    chosen: int


@dataclass(frozen=True, slots=True)
class Requirement:
    """A requirement of a task, and the number of attempts that failed on it."""

    part: str
    step: str
    title: str
    failures: int


@dataclass
class Progress:
    """All that is sent about one student, in the order of the course."""

    chapters: list[ChapterProgress] = field(default_factory=list)
    predictions: list[Prediction] = field(default_factory=list)
    requirements: list[Requirement] = field(default_factory=list)

    def to_bytes(self) -> bytes:
        """Return the file, indented so that the student can read it."""
        document = {"version": _VERSION, **asdict(self)}
        return json.dumps(document, indent=1, ensure_ascii=False).encode(errors="replace")


def parse_progress(data: bytes) -> Progress:
    """Read a progress file. Raises InvalidParameter, with a message that quotes none of it."""
    if len(data) > _MAX_BYTES:
        raise InvalidParameter("the progress file is larger than 1 MiB")
    try:
        document = json.loads(data)
        if document["version"] != _VERSION:
            raise InvalidParameter("the progress file is from another version of labkit")
        return Progress(
            [_chapter(entry) for entry in _list(document["chapters"], _MAX_CHAPTERS)],
            [_prediction(entry) for entry in _list(document["predictions"], _MAX_ENTRIES)],
            [_requirement(entry) for entry in _list(document["requirements"], _MAX_ENTRIES)],
        )
    except (ValueError, TypeError, KeyError, RecursionError):
        raise InvalidParameter("the progress file is damaged or was edited") from None


def _chapter(entry: Any) -> ChapterProgress:
    parts = _count(entry["parts"], _MAX_COUNT)
    return ChapterProgress(_text(entry["title"]), parts, _count(entry["finished"], parts))


def _prediction(entry: Any) -> Prediction:
    choices = tuple(map(_text, _list(entry["choices"], _MAX_CHOICES)))
    expected = _count(entry["expected"], len(choices) - 1)
    chosen = _count(entry["chosen"], len(choices) - 1)
    part, step = _text(entry["part"]), _text(entry["step"])
    return Prediction(part, step, _text(entry["question"]), choices, expected, chosen)


def _requirement(entry: Any) -> Requirement:
    failures = _count(entry["failures"], _MAX_COUNT)
    return Requirement(_text(entry["part"]), _text(entry["step"]), _text(entry["title"]), failures)


def _list(value: object, limit: int) -> list[Any]:
    if not isinstance(value, list) or len(value) > limit:
        raise ValueError
    return value


def _count(value: object, limit: int) -> int:
    if type(value) is not int or not 0 <= value <= limit:
        raise ValueError
    return value


def _text(value: object) -> str:
    if not isinstance(value, str):
        raise TypeError
    return str(replace_surrogates(value[:_MAX_TEXT]))
