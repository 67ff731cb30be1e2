"""The directory that `--out` names: one exercise's record, and the grades that follow from it."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.git_ignore import hide_from_git
from labkit.base.files.stored_file import lock_file, locked
from labkit.grading.reports.output_files import LEDGER, OutputFiles
from labkit.grading.reports.result import private_folder, private_opener
from labkit.instructor.gradebook.comparison_cache import restore_comparison
from labkit.instructor.gradebook.marks.class_doubts import Comparison
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.marks.marking import ClassState, Marks
from labkit.instructor.gradebook.record.contents import Contents
from labkit.instructor.gradebook.record.facts import Fact
from labkit.instructor.gradebook.record.record_file import RECORD_FILE, RecordFile
from labkit.instructor.gradebook.upgrade import upgrade_directory
from labkit.records.course.course_directory import is_course


class GradeDirectory:
    """A directory of grades, for any number of threads and processes. Raises LabkitError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.folder = path / "grader"
        """The directory of labkit's own files."""
        self.contents = Contents(self.folder / "uploads")
        upgrade_directory(path, self.contents)
        names = {entry.name for entry in self.folder.glob("[!.]*")}
        if names and names.isdisjoint(("lock", LEDGER, RECORD_FILE)):
            raise Conflict(
                f"cannot keep grades in {path}: labkit did not write {self.folder}",
                hint="give another --out",
            )
        private_folder(self.folder)
        self._file = RecordFile(self.folder / RECORD_FILE)
        self._file.refresh()
        self.record = self._file.record
        self._marks = Marks(self.record)
        self._comparison: Comparison | None = None
        self._threads = threading.RLock()

    @classmethod
    def for_grading(cls, path: Path) -> GradeDirectory:
        """Open a directory, or begin one that Git ignores."""
        if not (path / "grader").exists():
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            if not _hide_from_git(path):
                raise InvalidParameter(
                    f"cannot keep grades in {path}: it is a course, a repository or has its own "
                    ".gitignore, so Git could pick up students' names and marks",
                    hint="give --out a new directory",
                )
        return cls(path)

    @classmethod
    def existing(cls, path: Path) -> GradeDirectory:
        """Open a directory that has results."""
        if not (path / "grader").is_dir() or not (directory := cls(path)).record.uploads:
            raise InvalidParameter(
                f"{path} has no grades", hint="give the directory that was --out of labkit grade"
            )
        return directory

    @property
    def title(self) -> str:
        return self.record.checks.title or self.record.checks.exercise

    @contextmanager
    def reading(self) -> Iterator[ClassState]:
        """Read the newest facts, and keep other threads from adding any."""
        with self._threads:
            self._file.refresh()
            state = self._marks.state
            if state.comparison is not self._comparison:
                self._comparison = state.comparison
                restore_comparison(self.folder, state.comparison)
            yield state

    def grades(self) -> list[Grade]:
        """Return the grades as they are now. They are shared, and must not be changed."""
        with self.reading():
            return self._marks.grades()

    def grades_with(self, facts: Sequence[Fact]) -> list[Grade]:
        """Return the grades as they would be with these facts."""
        with self.reading():
            return self._marks.with_facts(facts).grades()

    def change(
        self, make: Callable[[], Sequence[Fact]]
    ) -> tuple[list[Grade], list[Fact], list[Grade]]:
        """Like `amend`. Return the grades before, the recorded facts, and the grades after."""
        with self._threads, locked(self._file.path):
            before, count = self.grades(), len(self.record.facts)
            self._file.append(make())
            return before, self.record.facts[count:], self.grades()

    def add(self, *facts: Fact) -> None:
        self.amend(lambda: facts)

    def amend(self, make: Callable[[], Sequence[Fact]]) -> None:
        """Record the facts that `make` returns, all or none. No other comes in between."""
        with self._threads, locked(self._file.path):
            self._file.refresh()
            self._file.append(make())

    @contextmanager
    def grading(self) -> Iterator[OutputFiles]:
        """Provide the writer of the executed notebooks. Raises Conflict during another run."""
        with open(self.folder / "lock", "a", opener=private_opener) as lock:
            if not lock_file(lock, timeout_s=0):
                raise Conflict(
                    f"another labkit command is writing to {self.path}",
                    hint="wait until it has finished",
                )
            private_folder(self.path / "notebooks")
            yield OutputFiles(self.path)

    def hide_from_git(self) -> None:
        """Make Git ignore the directory, unless the user has decided otherwise."""
        _hide_from_git(self.path)

    def progress(self) -> dict[str, bytes]:
        """Return the last progress file that each student or group has handed in."""
        with self.reading() as state:
            uploads = [u for own in self.record.uploads.values() for u in own]
            uploads += state.newest.values()
        files = {}
        for student, name in {u.student: u.progress for u in uploads if u.progress}.items():
            with suppress(FileNotFoundError):  # no mark depends on it
                files[student] = self.contents.get(name)
        return files


def _hide_from_git(path: Path) -> bool:
    return not is_course(path) and hide_from_git(path)
