"""An exercise directory: solution.ipynb, checks.py and optional exercise.toml.

A release has the students' notebook, NAME.ipynb, in place of solution.ipynb (exercise_source.py).

exercise.toml:

    title = "What is a container?"
    minutes = 30                 # for a student
    images = ["busybox"]         # must be present before a submission runs
    needs = ["memory", "pids"]   # what the machine must offer, or the exercise is not gradable
    lab = true                   # whether submissions get a lab (false: only answers are checked)
    files = ["Dockerfile", "app"]  # what students get, besides files that the text links to
    editable = ["Dockerfile"]    # given files of which the student's version is graded
    files_only = false           # whether only those files count, and not the student's cells
    [packages]                   # what submissions may install: a command for each image
    "python:slim" = "pip install gunicorn"
    [limits]                     # of one submission while it is graded
    cell_s = 60
    total_s = 300
    memory = "1g"
    pids = 512
    disk = "256m"
    [variants]                   # of each incident, those among which a seed selects
    volumes = ["volumes-owner", "volumes-mount-point"]
    [withdrawn]                  # variants that nobody gets any more, each with the reason
    volumes-owner = "Its report names the wrong directory."
"""

from __future__ import annotations

import hashlib
import math
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import Any

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.text_files import check_keys
from labkit.base.files.trees import is_executable
from labkit.lessons.checks.checks import Check, load_checks
from labkit.lessons.checks.fingerprint import exercise_digest, graded_files, hint_texts, judged_by
from labkit.lessons.checks.similarity import is_same_code
from labkit.lessons.checks.upgrade import upgrade_settings
from labkit.records.course.course_config import Course
from labkit.records.course.course_directory import SOURCE, course_files
from labkit.records.course.course_location import course_exercises, named_exercise
from labkit.records.course.distinctive_texts import (
    DISTINCTIVE_LENGTH,
    distinctive_cells,
    distinctive_texts,
)
from labkit.records.course.editions import Editions, Handout, read_handouts
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.exercise_source import (
    SOLUTION_FILE,
    exercise_file,
    read_exercise_notebook,
    solved,
)
from labkit.records.course.given_files import OWN_FILES, given_entries, given_files
from labkit.records.course.incident_question import has_question, with_question
from labkit.records.course.judged_by import JudgedBy
from labkit.records.course.markup import without_marks
from labkit.records.course.notebook_file import (
    Cell,
    Notebook,
    public_notebook,
    read_notebook,
)

# The minimum length of a distinctive cell, and the share of such cells that must match.
_MIN_MATCH_RATIO = 0.3

_NAMES = (list, 'a list of texts, such as ["a", "b"]')
_KEYS: dict[str, tuple[Any, str]] = {
    "title": (str, "a text in quotes"),
    "minutes": (int | float, "a number"),
    "images": _NAMES,
    "needs": _NAMES,
    "lab": (bool, "true or false, without quotes"),
    "limits": (dict, "a table, [limits]"),
    "packages": (dict, 'a table, such as { "python:slim" = "pip install gunicorn" }'),
    "setup": _NAMES,
    "names": (dict, "a table, such as { cluster = true }"),
    "files": _NAMES,
    "editable": _NAMES,
    "files_only": (bool, "true or false, without quotes"),
    "variants": (dict, "a table, [variants]"),
    "withdrawn": (dict, 'a table, [withdrawn], with lines such as VARIANT = "REASON"'),
}


def _check_types(table: Mapping[str, Any], name: str) -> None:
    for key in table.keys() & _KEYS:
        value, (kind, expected) = table[key], _KEYS[key]
        items = value if isinstance(value, list) else ()
        if key == "packages" and isinstance(value, dict):
            items = list(value.values())
        if (
            not isinstance(value, kind)
            or (isinstance(value, bool) and kind is not bool)
            or (isinstance(value, float) and not math.isfinite(value))
            or not all(isinstance(item, str) for item in items)
        ):
            raise InvalidParameter(f"{name}: {key} cannot be {value!r}", hint=f"give {expected}")


@dataclass(frozen=True, slots=True)
class Limits:
    """The resource limits of one submission during grading.

    `cell_s` seconds for one cell, `total_s` for the notebook; `memory_bytes` for the notebook
    and its lab together; `pids` processes in each of the two; `disk_bytes` for the notebook's
    own files; `output_bytes` of one cell's output are kept, the rest is counted and dropped.
    """

    cell_s: float = 60.0
    total_s: float = 300.0
    memory_bytes: int = 1 << 30
    pids: int = 512
    disk_bytes: int = 256 << 20
    output_bytes: int = 256 << 10

    @classmethod
    def from_table(cls, table: Mapping[str, Any], name: str) -> Limits:
        """Parse the [limits] table. Raises InvalidParameter for an unknown key or a bad value."""
        readers: dict[str, tuple[str, Any]] = {
            "cell_s": ("cell_s", float),
            "total_s": ("total_s", float),
            "memory": ("memory_bytes", lambda v: parse_bytes(str(v))),
            "pids": ("pids", int),
            "disk": ("disk_bytes", lambda v: parse_bytes(str(v))),
            "output": ("output_bytes", lambda v: parse_bytes(str(v))),
        }
        values: dict[str, Any] = {}
        for key, value in table.items():
            if key not in readers:
                raise InvalidParameter(
                    f"{name}: unknown limit {key!r}", hint=f"known: {', '.join(readers)}"
                )
            field_name, read = readers[key]
            try:
                values[field_name] = read(value)
                if isinstance(value, bool) or not 0 < values[field_name] < math.inf:
                    raise ValueError(value)
            except (TypeError, ValueError, OverflowError, InvalidParameter) as error:
                raise InvalidParameter(f"{name}: the limit {key} cannot be {value!r}") from error
        return cls(**values)


@dataclass(frozen=True)
class Exercise:
    """An exercise definition. `name` is the name of its directory."""

    folder: Path
    name: str
    title: str
    minutes: int
    images: tuple[str, ...]
    needs: tuple[str, ...]
    lab: bool
    limits: Limits
    checks: tuple[Check, ...] = field(repr=False)
    editable: tuple[str, ...] = ()
    """Patterns for the given files and directories that students may edit."""
    files_only: bool = False
    """Whether the grader runs its own notebook, with nothing of the student's but `editable`."""
    packages: Mapping[str, str] = field(default_factory=dict, hash=False)
    """For each image, a command that installs the packages which submissions may use."""
    listed_files: tuple[str, ...] | None = None
    """The patterns under `files` in exercise.toml, if it has that key."""
    question_points: int = 0
    """The points of the written question on its incident, which its course may ask for."""

    @classmethod
    def load(cls, folder: Path) -> Exercise:
        """Load an exercise directory. Raises InvalidParameter if it is incomplete or invalid."""
        # An exercise that a course takes from labkit has no directory in it. A student's copy is
        # passed over, because it lacks the hidden checks.
        if not folder.exists() and len(folder.parts) == 1 and course_files().name != SOURCE:
            folder = named_exercise(folder.name, course_exercises()) or folder
        folder = folder.resolve()
        if not folder.is_dir():
            raise InvalidParameter(
                f"there is no exercise directory {folder.name}",
                hint="give the directory that contains solution.ipynb and checks.py",
            )
        table = read_exercise_settings(folder)
        check_keys(table, _KEYS, f"{folder.name}/exercise.toml")
        _check_types(table, f"{folder.name}/exercise.toml")
        if not exercise_file(folder).is_file():
            raise InvalidParameter(
                f"{folder.name} has no notebook",
                hint=f"expected {SOLUTION_FILE} in it, or in a release {folder.name}.ipynb",
            )
        table = upgrade_settings(table, folder)
        return cls(
            folder=folder,
            name=folder.name,
            title=str(table.get("title", folder.name)),
            minutes=int(table.get("minutes", 30)),
            images=tuple(dict.fromkeys([*table.get("images", ()), *table.get("packages", ())])),
            packages=table.get("packages", {}),
            needs=tuple(map(str, table.get("needs", ()))),
            lab=bool(table.get("lab", True)),
            limits=Limits.from_table(table.get("limits", {}), f"{folder.name}/exercise.toml"),
            checks=load_checks(folder),
            editable=tuple(PurePosixPath(name).as_posix() for name in table.get("editable", ())),
            files_only=table.get("files_only", False),
            listed_files=tuple(table["files"]) if "files" in table else None,
        )

    @property
    def notebook_name(self) -> str:
        """The name of the file that students get."""
        return f"{self.name}.ipynb"

    @property
    def notebook_path(self) -> Path:
        """The file from which `notebook` is read. If that is the source, it has the answers."""
        return exercise_file(self.folder)

    @property
    def solution_path(self) -> Path:
        return self.folder / SOLUTION_FILE

    def solution(self) -> Notebook:
        """Return the solution without its marks. Raises InvalidParameter, also if there is none."""
        return solved(read_notebook(self.solution_path))

    @property
    def max_score(self) -> float:
        return round(sum(check.points for check in self.checks), 6)

    @cached_property
    def notebook(self) -> Notebook:
        """The notebook as students get it."""
        notebook = public_notebook(read_exercise_notebook(self.folder))
        return with_question(notebook, self.question_points)

    @property
    def files(self) -> tuple[Path, ...]:
        """Return the supporting files that students use: data, Dockerfiles and directories."""
        return tuple(given_entries(self.folder, self.listed_files))

    @property
    def given_files(self) -> list[Path]:
        """Return the files that students get, with listed directories expanded."""
        return given_files(self.folder, self.listed_files)

    @property
    def graded_files(self) -> list[Path]:
        """Return all the exercise's files, except planted solutions and tools' caches."""
        return graded_files(self.folder, self.listed_files)

    @cached_property
    def executables(self) -> frozenset[str]:
        """The relative paths of the given files that are executable. `digest` has no modes."""
        paths = filter(is_executable, self.given_files)
        return frozenset(path.relative_to(self.folder).as_posix() for path in paths)

    @cached_property
    def digest(self) -> bytes:
        """Return a digest of what marks depend on in `graded_files`."""
        return exercise_digest(self.folder, self.listed_files)

    @cached_property
    def judged_by(self) -> JudgedBy:
        """The record for a mark that this exercise gives now."""
        return judged_by(self.folder, self.checks)

    @cached_property
    def hint_texts(self) -> list[str]:
        """The hints that reports quote, which can be corrected without changing `digest`."""
        return [text for path in self.graded_files for text in hint_texts(path)]

    def provides(self, path: str) -> bool:
        """Return whether a relative path is the exercise's, which no student may replace."""
        if self.files_only and not self.is_editable(path):
            return True  # a module beside the notebook could replace one that the notebook imports
        target = self.folder / path
        # A given link is copied as a link, and a file copied over it would be written elsewhere.
        top = self.folder / path.partition("/")[0]
        linkable = [p for p in (target, *target.parents) if top in p.parents or p == target]
        if any(map(os.path.islink, linkable)):
            return True
        if os.path.isfile(target) and self.is_editable(path):
            return False
        return (
            self.has_file(path)
            or os.path.exists(target)
            or any(map(os.path.isfile, target.parents))
        )

    def has_file(self, path: str) -> bool:
        """Return whether a relative path is a file of the exercise, or a name that it reserves."""
        return path in (*OWN_FILES, self.notebook_name) or os.path.isfile(self.folder / path)

    def is_editable(self, path: str) -> bool:
        """Return whether the student's version of a given file is graded."""
        names = [path, *map(str, PurePosixPath(path).parents)]
        return path.partition("/")[0] not in OWN_FILES and any(
            fnmatchcase(name, pattern) for name in names for pattern in self.editable
        )

    def is_edited(self, path: str, data: bytes) -> bool:
        """Return whether `data` differs from the supporting file `path`, apart from line ends."""
        target = self.folder / path
        if set(self.files).isdisjoint((target, *target.parents)):
            return False
        try:
            given = target.read_bytes()
        except OSError:
            return False
        return lines_digest(data) != lines_digest(given) and not self.was_handed_out(path, data)

    def was_handed_out(self, path: str, data: bytes) -> bool:
        """Return whether an earlier handout gave students the file `path` with this content."""
        return lines_digest(data) in self._earlier_files.get(path, ())

    @property
    def edition(self) -> str:
        """Return the name of the earlier edition that this is, or "" for the current one."""
        return self._family.own

    @cached_property
    def earlier_editions(self) -> dict[str, Exercise]:
        """The editions that this one has replaced, each with its own checks, by name."""
        editions = {}
        for name in () if self.edition else self._family.earlier:
            earlier = Exercise.load(self._family.folder(name))
            editions[name] = replace(earlier, question_points=self.question_points)
        return editions

    def for_notebook(self, submitted: Notebook | None) -> Exercise:
        """Return the edition of the exercise by which a notebook is judged."""
        if submitted is None or not self.earlier_editions:
            return self
        return self.earlier_editions.get(self._family.of(submitted), self)

    def in_course(self, course: Course | None) -> Exercise:
        """Return the exercise with what its course adds to it."""
        return replace(self, question_points=course.incident_question) if course else self

    def was_asked(self, submitted: Notebook) -> bool:
        """Return whether a student got the question on the incident. It may have come later."""
        handouts = [handout.notebook for handout in self.handouts]
        return has_question(submitted) or all(map(has_question, handouts))

    def editions(self, submitted: Notebook) -> list[Notebook]:
        """Return each version of the notebook that was handed out in the edition of `submitted`.

        The one that shares the most cells with `submitted` comes first.
        """
        texts = {cell.normal for cell in submitted.cells}
        return sorted(
            self.for_notebook(submitted)._notebooks,
            key=lambda edition: -sum(cell.normal in texts for cell in edition.cells),
        )

    def own_code(self, submitted: Notebook) -> tuple[str, ...]:
        """Return the code cells that the student wrote, without those that were given."""
        editions = self.editions(submitted)
        given = {cell.normal for cell in editions[0].code}
        handed_out = {(c.grade_id, c.normal) for edition in editions for c in edition.code}
        return tuple(
            cell.normal
            for cell in submitted.code
            if cell.does_something
            and cell.normal not in given
            and (cell.grade_id, cell.normal) not in handed_out
            and "parameters" not in cell.tags
        )

    def is_blank(self, submitted: Notebook) -> bool:
        """Return whether the student wrote no code, although the exercise asks for some."""
        return not self.files_only and not self.own_code(submitted)

    def is_solution(self, submitted: Notebook) -> bool:
        """Return whether the code is a published solution, apart from comments and names."""
        code = self.own_code(submitted)
        return any(is_same_code(code, solution) for solution in self.solutions)

    def shares_text(self, submitted: Notebook) -> bool:
        """Return whether `submitted` has enough of the texts that only this exercise has."""
        texts = {cell.normal for cell in submitted.cells}
        given = self._identifying_cells(submitted)
        matching = sum(cell.normal in texts for cell in given)
        return bool(matching) and matching >= _MIN_MATCH_RATIO * len(given)

    def recognises(self, submitted: Notebook) -> bool | None:
        """Return whether `submitted` derives from this exercise, or None if that is unclear.

        Exercises number their tasks alike, so a grade_id on a different text proves nothing.
        Neither do sentences shared with other exercises. If the texts were deleted, the remaining
        IDs decide.
        """
        if self.shares_text(submitted):
            return True
        edition = self.editions(submitted)[0]
        texts = {cell.normal for cell in submitted.cells}
        given = self._identifying_cells(submitted)
        matching = sum(cell.normal in texts for cell in given)
        if len(texts & self._neighbours - {c.normal for c in edition.cells}) > matching:
            return False
        ids = {cell.grade_id for cell in submitted.cells if cell.grade_id}
        if not ids:
            return False if self._is_chapter(submitted) else None
        exercise_ids = {cell.grade_id for cell in edition.cells if cell.grade_id}
        prose = [cell for cell in given if not cell.is_code]
        unchanged = sum(cell.normal in texts for cell in prose)
        changed = sum(cell.grade_id in ids and cell.normal not in texts for cell in prose)
        return changed <= unchanged and len(exercise_ids & ids) >= _MIN_MATCH_RATIO * max(
            len(exercise_ids), 1
        )

    def _identifying_cells(self, submitted: Notebook) -> list[Cell]:
        """Return the cells of the closest edition that no other exercise or chapter has."""
        return [
            cell
            for cell in distinctive_cells(self.editions(submitted)[0])
            if cell.normal not in self._neighbours and cell.normal not in self._chapter
        ]

    @cached_property
    def _roots(self) -> list[Path]:
        """Return the directories of related exercises: this one's parent, and the course's."""
        parent = self._family.root if self.edition else self.folder.parent
        with suppress(LabkitError):
            return list(dict.fromkeys([parent, course_files() / "exercises"]))
        return [parent]

    @cached_property
    def _family(self) -> Editions:
        return Editions(self.folder)

    @cached_property
    def handouts(self) -> list[Handout]:
        """Return the recorded handouts of this edition."""
        handouts = [handout for root in self._roots for handout in read_handouts(root, self.name)]
        return [handout for handout in handouts if self._family.of_handout(handout) == self.edition]

    @cached_property
    def _earlier_files(self) -> dict[str, list[str]]:
        """Return the digests of each supporting file in earlier handouts."""
        digests: dict[str, list[str]] = {}
        for handout in self.handouts:
            for path, digest in handout.files.items():
                digests.setdefault(path, []).append(digest)
        return digests

    @cached_property
    def _notebooks(self) -> list[Notebook]:
        editions = [self.notebook, *(handout.notebook for handout in self.handouts)]
        original = read_exercise_notebook(self.folder)
        if original.cells != self.notebook.cells:
            # The solution is a copy of the original, so its given cells may have hidden tests.
            cells = [
                self.notebook.by_grade_id(c.grade_id) if c.solution else c for c in original.cells
            ]
            editions.append(Notebook(tuple(filter(None, cells)), original.document))
        return editions

    @cached_property
    def _neighbours(self) -> frozenset[str]:
        """Return the cell texts of other exercises, in sibling directories and in the course."""
        texts = (item for root in self._roots for item in distinctive_texts(root))
        return frozenset(text for name, text in texts if name != self.name)

    def _is_chapter(self, submitted: Notebook) -> bool:
        """Return whether `submitted` is the chapter of the same name, in source or learner form."""
        texts = [cell.normal for cell in submitted.cells if len(cell.normal) > DISTINCTIVE_LENGTH]
        matching = sum(text in self._chapter for text in texts)
        return bool(matching) and matching >= _MIN_MATCH_RATIO * len(texts)

    @cached_property
    def _chapter(self) -> frozenset[str]:
        texts: set[str] = set()
        for root in self._roots:
            with suppress(InvalidParameter):  # most exercises have no chapter
                chapter = read_notebook(root.parent / "notebooks" / f"{self.name}.ipynb")
                texts |= {cell.normal for cell in chapter.cells}
        texts |= set(map(without_marks, texts))  # as in a student's copy
        return frozenset(texts)

    @cached_property
    def solutions(self) -> list[tuple[str, ...]]:
        """Return the answer cells of each edition's solution, the current one last."""
        solutions = [handout.solution for handout in self.handouts]
        with suppress(InvalidParameter):  # the self-check reports a missing solution
            solutions.append(self.solution())
        earlier = [code for edition in self.earlier_editions.values() for code in edition.solutions]
        return earlier + [self.own_code(solution) for solution in solutions]


def lines_digest(data: bytes) -> str:
    """Return a digest of a file that does not depend on its line ends."""
    return hashlib.sha256(b"\n".join(data.splitlines())).hexdigest()
