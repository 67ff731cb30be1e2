"""What the page has open: a course's term, or one directory of grades."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import LabkitError, NotFound
from labkit.client.selection import Selection
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.last_options import load_options
from labkit.instructor.gradebook.marks.difference import Change, changes_between
from labkit.instructor.gradebook.operations.outcome import Outcome
from labkit.instructor.gradebook.operations.term import Term
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.review.inbox import Inbox, Order
from labkit.instructor.gradebook.review.runs import Runs
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files, is_course
from labkit.records.course.course_location import exercise_files

_PAUSE_S = 3.0


@dataclass(frozen=True, kw_only=True)
class Assignment:
    """An exercise that can be graded here. `source` is its directory, if that is known."""

    name: str
    title: str
    out: Path
    source: Path | None

    def order(self) -> Order:
        """Return how to grade a download of it: as the last one was. Raises LabkitError."""
        flags = load_options(self.out).flags
        return Order(self.name, [f"--out={self.out}", *flags, "--", str(self.source or self.name)])


@dataclass(frozen=True, kw_only=True)
class Notice:
    """What an action did, for the page that follows it. It was taken at the address `place`."""

    number: int
    exercise: str
    text: str
    outcome: Outcome
    place: str


class Workspace:
    """The directory of grades `path`, or else the current course's term. Raises LabkitError.

    A decision is in the record before its page returns. A directory's tables and reports follow
    when the instructor pauses, and at `close`, so that no click waits for a whole class.
    """

    def __init__(self, path: Path | None, selection: Selection) -> None:
        self.term: Term | None = None
        self._single: GradeDirectory | None = None
        here = Path.cwd()
        if path is None:
            course = load_course(course_files())
            home = course.root if here.is_relative_to(course.root) else here
            self.title, self.folder = course.title, home / "grades"
            self.term = Term(course, self.folder)
        else:
            self._single = GradeDirectory.existing(path.resolve())
            self.title, self.folder = self._single.title, self._single.path
            here = next(filter(is_course, self.folder.parents), here)
        self.inbox = Inbox(self.folder)
        self.notices: list[Notice] = []
        self.regraded: dict[str, list[Change]] = {}
        """The marks that each exercise's last run has changed."""
        self._undoable: list[Notice] = []
        self._publishers: dict[GradeDirectory, Publisher] = {}
        self._pause: threading.Timer | None = None
        self._lock = threading.Lock()
        self.runs = Runs(self.inbox, here, selection, self._watching)
        if self._single:
            self.publish_soon(self._single)

    def close(self) -> None:
        """Stop grading, and bring the files up to date. Raises OSError."""
        self.runs.close()
        if self._pause is not None:
            self._pause.cancel()
            self._pause.join()
        self._publish()

    def assignments(self) -> list[Assignment]:
        if self.term:
            return [
                Assignment(name=e.name, title=e.title, out=e.path, source=_source(e.path, e.source))
                for e in self.term.exercises()
            ]
        assert self._single
        name = self._single.record.checks.exercise or self.folder.name
        listed = next((folder for folder in exercise_files() if folder.name == name), None)
        source = _source(self.folder, listed)
        return [Assignment(name=name, title=self.title, out=self.folder, source=source)]

    def assignment(self, name: str) -> Assignment:
        """Return an exercise by its name. Raises NotFound."""
        for assignment in self.assignments():
            if assignment.name == name:
                return assignment
        raise NotFound(f"there is no exercise {name!r} here")

    def directory(self, name: str) -> GradeDirectory | None:
        """Return an exercise's grades, if it has any."""
        return self.term.directory(name) if self.term else self._single

    def announce(self, exercise: str, text: str, outcome: Outcome, place: str) -> Notice:
        with self._lock:
            notice = Notice(
                number=len(self.notices), exercise=exercise, text=text, outcome=outcome, place=place
            )
            self.notices.append(notice)
            if outcome.undo:
                self._undoable.append(notice)
        return notice

    def last_action(self, exercise: str) -> Notice | None:
        """Return the last action on an exercise that has not been undone."""
        return next((n for n in reversed(self._undoable) if n.exercise == exercise), None)

    def forget(self, exercise: str, undone: set[int]) -> Notice | None:
        """Offer no more to undo the action that recorded these facts, and return it."""
        with self._lock:
            for notice in self._undoable:
                if notice.exercise == exercise and not undone.isdisjoint(notice.outcome.undo):
                    self._undoable.remove(notice)
                    return notice
        return None

    def publish_soon(self, directory: GradeDirectory) -> None:
        def publish() -> None:
            with suppress(LabkitError, OSError):  # closing tries again, and reports it
                self._publish()

        with self._lock:
            self._publishers.setdefault(directory, Publisher(directory))
            if self._pause is not None:
                self._pause.cancel()
            self._pause = threading.Timer(_PAUSE_S, publish)
            self._pause.start()

    def _publish(self) -> None:
        for publisher in list(self._publishers.values()):
            publisher.catch_up()

    @contextmanager
    def _watching(self, name: str) -> Iterator[None]:
        directory = self.directory(name)
        before = directory.grades() if directory else []
        yield
        if directory and before:
            self.regraded[name] = changes_between(before, directory.grades())


def _source(out: Path, listed: Path | None) -> Path | None:
    """Return the course's exercise, or else the one that the grades were last graded with."""
    if listed:
        return listed
    stored = load_options(out).exercise
    return Path(stored) if stored and Path(stored).is_dir() else None
