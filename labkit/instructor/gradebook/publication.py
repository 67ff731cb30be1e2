"""Writing the files that show a directory's grades: reports, tables and pages."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from labkit.base.files.stored_file import locked, replace_file
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import slug
from labkit.instructor.gradebook.comparison_cache import save_comparison
from labkit.instructor.gradebook.exports.stale import withdraw_stale_exports
from labkit.instructor.gradebook.exports.upgrade import remove_review_page
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.pages.class_report import render_class_report
from labkit.instructor.gradebook.record.facts import Exported
from labkit.instructor.gradebook.tables import Gradebook
from labkit.instructor.gradebook.term import GradedExercise


@dataclass(frozen=True, kw_only=True)
class Publication:
    """The grades, and the files that show them. `edited` has those that were left as they are."""

    grades: list[Grade]
    table: Path
    spreadsheet: Path
    exercise_report: Path | None
    similar: int
    edited: set[str]
    notes: list[str]


def _last_shown(directory: GradeDirectory) -> str:
    """Return the number of the last fact that the files depend on."""
    facts = reversed(directory.record.facts)
    return str(next((fact.number for fact in facts if not isinstance(fact, Exported)), 0))


class Publisher:
    """The writer of one directory's files. Methods raise OSError."""

    def __init__(self, directory: GradeDirectory) -> None:
        self._directory = directory
        self._marker = directory.folder / "published"
        """It has the number of the last fact that the files show."""
        self._reported: dict[str, Grade] = {}
        self._last_number = ""

    def catch_up(self) -> None:
        """Publish if the files lack a fact, as they do after a kill."""
        with self._directory.reading():
            number = _last_shown(self._directory)
        if self._published_number() != number:
            self.publish()

    def _published_number(self) -> str:
        return self._marker.read_text("ascii", "replace") if self._marker.exists() else ""

    def publish(self) -> Publication:
        directory, out = self._directory, self._directory.path
        with locked(self._marker):
            with directory.reading() as state:
                grades, pairs = directory.grades(), state.comparison.pairs
                number = _last_shown(directory)
                save_comparison(directory.folder, state.comparison)
            if self._published_number() != self._last_number:
                self._reported = {}  # another process has written the reports since
            self._marker.unlink(missing_ok=True)
            directory.hide_from_git()
            notes = withdraw_stale_exports(directory)
            files = OutputFiles(out)
            book = Gradebook(out, directory.title, files)
            self._write_reports(book, files, grades)
            table, spreadsheet = book.write_tables(grades)[0], book.write_spreadsheet(grades)
            remove_review_page(directory, files)
            report = None
            if grades:
                exercise = GradedExercise(directory.title, grades, directory.progress())
                report = files.write(out / "exercise-report.html", render_class_report([exercise]))
            replace_file(self._marker, number, durable=False)
            self._last_number = number
        return Publication(
            grades=grades,
            table=table,
            spreadsheet=spreadsheet,
            exercise_report=report,
            similar=len(pairs),
            edited=files.changed,
            notes=notes,
        )

    def _write_reports(self, book: Gradebook, files: OutputFiles, grades: list[Grade]) -> None:
        for row in grades:
            if self._reported.get(row.student) != row:
                book.write_report(row)
        self._reported = {row.student: row for row in grades}
        # A row can go, as that of an absent student does when their work comes under another name.
        stems = {slug(student) for student in self._reported}
        for path in (self._directory.path / "reports").iterdir():
            if path.stem not in stems and path.stem.rpartition(".new")[0] not in stems:
                files.remove(path)
