"""What a directory was last published from, so that an unchanged course is not written again.

Files are compared by content and mode, never by time. Whatever differs, in the course, in labkit or
in the published directory, makes `publish` do all its work.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import astuple
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import replace_file
from labkit.base.source_identity import source_identity
from labkit.base.version import __version__
from labkit.instructor.authoring.course.check import CourseProblem
from labkit.lessons.copy.adoption import published_record
from labkit.records.course.course_config import RELEASED_IDS, Course
from labkit.records.course.course_directory import COURSE_FILE, builtin_course
from labkit.records.course.editions import EDITIONS_FILE
from labkit.records.course.links import supporting_files
from labkit.records.course.published_list import PUBLISHED_RECORD, written_hashes
from labkit.records.course.recorded_base import BASE

_RECORDS = (RELEASED_IDS, f"exercises/{EDITIONS_FILE}")
"""The files of a course that publishing itself writes."""


class LastPublication:
    """The record of publishing the `released` part of the course `whole` to `out`.

    Create it before publishing, so that an edit made meanwhile counts as a change the next time.
    """

    def __init__(self, whole: Course, released: Course, out: Path) -> None:
        self._out, self._path = out, published_record(out)
        self._records = [whole.root / name for name in _RECORDS]
        settings = repr((__version__, source_identity(), whole, released.sections))
        self._sources = _digest(set(_source_files(whole)) - set(self._records), settings)

    def warnings_if_current(self) -> list[CourseProblem] | None:
        """Return the warnings of the last run, or None if anything has changed since."""
        try:
            record = json.loads(self._path.read_bytes())
            if record["sources"] == self._sources and record["results"] == self._results():
                return [CourseProblem(*fields) for fields in record["warnings"]]
        except (OSError, ValueError, LookupError, TypeError):
            pass  # there is no record, or one of another release
        return None

    def save(self, warnings: Iterable[CourseProblem]) -> None:
        """Record that the course has just been published, with these warnings."""
        record = {
            "sources": self._sources,
            "results": self._results(),
            "warnings": [astuple(warning) for warning in warnings],
        }
        replace_file(self._path, json.dumps(record), mode=0o600)

    def _results(self) -> str:
        names = {*written_hashes(self._out), PUBLISHED_RECORD, ".gitattributes", COURSE_FILE}
        return _digest([*self._records, *(self._out / name for name in names)], "")


def _source_files(course: Course) -> Iterator[Path]:
    with suppress(LabkitError):  # a page cannot be read, which the course's check reports
        yield from supporting_files(course).values()
    yield from filter(None, (course.page, course.image_lock))
    visited: set[str] = set()
    for root in (course.root, builtin_course()):
        yield root / COURSE_FILE
        for top in ("notebooks", "exercises", BASE):
            for directory, directories, names in os.walk(root / top, followlinks=True):
                real = os.path.realpath(directory)
                directories[:] = sorted(set(directories) - {"__pycache__"})
                if real in visited:  # a link, which may lead in a circle
                    directories.clear()
                visited.add(real)
                yield from (Path(directory, name) for name in (*directories, *names))


def _digest(paths: Iterable[Path], text: str) -> str:
    digest = hashlib.sha256(text.encode(errors="backslashreplace"))
    for path in sorted(map(str, paths)):
        digest.update(ascii((path, _state(path))).encode())
    return digest.hexdigest()


def _state(path: str) -> tuple[object, ...]:
    """Return a file's mode, its target if it is a link, and its content; or why it has none."""
    try:
        state = os.stat(path).st_mode, os.readlink(path) if os.path.islink(path) else ""
        if not os.path.isfile(path):
            return state
        with open(path, "rb") as file:
            return *state, hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        return (error.errno,)
