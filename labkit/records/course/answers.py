"""Storage for a student's answers to questions and predictions.

The notebook writes them to one JSON file, which the checks read from outside: `LABKIT_ANSWERS` if
set (grading sets it), otherwise EXERCISE.json in the answers directory. EXERCISE is
LABKIT_EXERCISE or the exercise whose directory contains the notebook. Each file there has a backup,
EXERCISE.json.bak, which is used if the file is damaged.

A course copy may be shared through git or a synced folder, so there no two computers write the same
file. Each writes EXERCISE@COMPUTER.json, which maps a key to its time and value, and the newest
value counts. EXERCISE.json, which a copy inherits from the home, is only read and counts as oldest.
"""

from __future__ import annotations

import glob
import hashlib
import json
import os
import stat
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.output.sanitize import replace_surrogates
from labkit.records.course.answers_directory import answers_directory
from labkit.records.course.course_copy import STATE
from labkit.records.course.course_location import has_exercise

MAX_BYTES = 1 << 20
"""The size of an answers file that the grader accepts, and that recording does not exceed."""
_READ_MAX_BYTES = 64 << 20  # a file beyond MAX_BYTES still holds answers, and is not damaged


def answers_file(exercise: str = "") -> Path:
    """Return the path of the answers file of `exercise` (default: the current exercise)."""
    override = os.getenv("LABKIT_ANSWERS")
    if override:
        return Path(override)
    name = exercise or os.getenv("LABKIT_EXERCISE", "") or _current_exercise() or "notebook"
    name = Path(name).name
    # An exercise outside a course copy, such as homework, belongs to none.
    return answers_directory(or_last_copy=not _is_current_exercise(name)) / f"{name}.json"


def answers_for(exercise: str) -> dict[str, Any]:
    """Return the answers that count for `exercise`.

    Outside an exercise's directory, `answer` cannot know the exercise that `%check NAME` will
    name, so the answers recorded there count too.
    """
    answers = read_answers(answers_file(exercise))
    return answers if _current_exercise() else answers | read_answers(answers_file())


def _is_current_exercise(name: str) -> bool:
    # The start page asks hundreds of times, and comparing the name saves listing the course.
    with suppress(FileNotFoundError):
        return name == Path.cwd().name and name == _current_exercise()
    return False


def _current_exercise() -> str:
    """Return the name of the exercise in the working directory, as `%check` finds it, or ""."""
    try:
        here = Path.cwd()
    except FileNotFoundError:
        return ""
    if (here / "checks.py").is_file() or here.parent.name == "exercises":
        return here.name
    return here.name if has_exercise(here.name) else ""


def record(key: str, value: Any, *, exercise: str = "") -> None:
    """Store an answer, replacing any earlier one with the same key.

    Raises InvalidParameter for a value that JSON cannot carry or that is too large, and
    SystemFailure if it cannot be written. The stored answers are then unchanged.
    """
    update(key, lambda _: value, exercise=exercise)


def update(key: str, change: Callable[[Any], Any], *, exercise: str = "") -> None:
    """Store `change(stored value or None)` under `key`, with no other update in between.

    Raises as `record` does.
    """
    path = answers_file(exercise)
    try:
        with locked(path):
            if _is_shared(path):
                _update_shared(path, key, change)
            else:
                answers = _read(path)
                _write(path, _serialize({**answers, key: change(answers.get(key))}, key))
    except OSError as error:
        raise SystemFailure(
            f"cannot record {key!r} in {path}: {error.strerror}",
            hint="earlier answers are unchanged; check the disk's free space and the permissions",
        ) from error


def _update_shared(path: Path, key: str, change: Callable[[Any], Any]) -> None:
    entries = _entries(path)
    answers = {name: value for _, name, value in entries}
    answers[key] = change(answers.get(key))
    _serialize(answers, key)  # the limits apply to the answers of all computers together
    # The other computer's clock may be ahead.
    time_ms = max(time.time_ns() // 10**6, entries[-1][0] + 1 if entries else 0)
    own = path.with_stem(f"{path.stem}@{_computer_id(path.parent)}")
    _write(own, json.dumps({**_read(own), key: {"time": time_ms, "value": answers[key]}}, indent=1))


def _is_shared(path: Path) -> bool:
    return _has_backup(path) and path.parent.parent.name == STATE


def _computer_id(directory: Path) -> str:
    """Return a name for this clone on this computer. A stored one would be synced with the rest.

    If it changes, that only adds a file.
    """
    identity = f"{os.uname().nodename} {directory.resolve()} {directory.stat().st_ino}"
    with suppress(OSError):
        identity += Path("/etc/machine-id").read_bytes().hex()
    return hashlib.sha256(os.fsencode(identity)).hexdigest()[:10]


def _write(path: Path, text: str) -> None:
    if _load(path) is None:  # it may still hold answers that can be recovered by hand
        path.rename(path.with_name(f"{path.name}.damaged-{os.urandom(3).hex()}"))
    replace_file(path, text)
    if _has_backup(path):
        with suppress(OSError):  # the answer is stored
            replace_file(_backup(path), text)


def _serialize(answers: dict[str, Any], key: str) -> str:
    try:
        text = json.dumps(answers, indent=1)
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidParameter(
            f"cannot record the answer {key!r}: {error}", hint="use numbers, text, lists or dicts"
        ) from error
    if len(text) > MAX_BYTES:
        largest = max(answers, key=lambda name: len(json.dumps(answers[name])))
        raise InvalidParameter(
            f"cannot record the answer {key!r}: all answers together may take 1 MiB",
            hint=f"earlier answers are unchanged; record a shorter value for {largest!r}",
        )
    return text


def read_answers(path: Path) -> dict[str, Any]:
    """Return the recorded answers: the last good ones if the file is damaged, or none."""
    return {key: value for _, key, value in _entries(path)}


def read_all_versions(path: Path) -> dict[str, list[Any]]:
    """Return the value that each computer has recorded, oldest first, by key."""
    versions: dict[str, list[Any]] = {}
    for _, key, value in _entries(path):
        versions.setdefault(key, []).append(value)
    return versions


def _entries(path: Path) -> list[tuple[int, str, Any]]:
    """Return the time, key and value of what each computer has recorded, oldest first."""
    entries = []
    with suppress(OSError):
        entries = [(0, key, value) for key, value in _read(path).items()]
    if _is_shared(path):
        for file in sorted(path.parent.glob(f"{glob.escape(path.stem)}@*.json")):
            with suppress(OSError):
                for key, stored in _read(file).items():
                    match stored:
                        case {"time": int(time_ms), "value": value}:
                            entries.append((time_ms, key, value))
    return sorted(entries, key=lambda entry: entry[0])


def _read(path: Path) -> dict[str, Any]:
    stored = _load(path)
    return _last_good(path) if stored is None else stored


def _has_backup(path: Path) -> bool:
    return path.parent.name == "answers" and not os.getenv("LABKIT_ANSWERS")


def _backup(path: Path) -> Path:
    return path.with_name(f"{path.name}.bak")


def _last_good(path: Path) -> dict[str, Any]:
    if not _has_backup(path):
        return {}
    answers = _load(_backup(path)) or {}
    outcome = "its last good version is used" if answers else "it has no usable backup"
    _warn_once(
        f"labkit: {path} is damaged, and {outcome}. "
        f"The damaged file is kept, as {path.name}.damaged-* if a change replaces it."
    )
    return answers


@cache
def _warn_once(message: str) -> None:
    print(message, file=sys.stderr)


def _load(path: Path) -> dict[str, Any] | None:
    """Return the answers in `path`, or None if it is not an answers file. Raises OSError."""
    try:
        if not stat.S_ISREG(path.lstat().st_mode):
            return None
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except FileNotFoundError:
        return {}
    with os.fdopen(descriptor, "rb") as file:
        data = file.read(_READ_MAX_BYTES)
    # The grader starts with an empty file. Any other was emptied by a crash.
    return _parse(data) if data or _has_backup(path) else {}


def parse_answers(data: bytes) -> dict[str, Any]:
    """Parse the content of an answers file. Return an empty dict if it is not a JSON object."""
    return (_parse(data) or {}) if len(data) <= MAX_BYTES else {}


def _parse(data: bytes) -> dict[str, Any] | None:
    try:
        document = replace_surrogates(json.loads(data))
    except (ValueError, RecursionError):
        return None
    if not isinstance(document, dict):
        return None
    return {str(key): value for key, value in document.items()}
