"""The stage that runs an exercise's cells in its lab and its directory.

The learner may send an exercise to an engine that holds their own work. So its setup cells act
under the ownership rule, and its other given cells run only while its `names` are its own.
"""

from __future__ import annotations

import os
import re
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.base.variables import ENVIRONMENT
from labkit.client.selection import Selection
from labkit.jupyter.magics.exercise_names import SavedNames
from labkit.lessons.cells import upgrade
from labkit.lessons.cells.kernel_selection import acting_for, publish, set_variables
from labkit.lessons.cells.lesson_targets import begin_lesson
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.cells.rejection import CellRejectedError
from labkit.lessons.cells.statuses import collect_advice
from labkit.lessons.cells.unattended import is_attended, is_unattended
from labkit.records.course.course_location import exercise_files
from labkit.records.course.exercise_mark import BEGIN_LINE, has_begin_line, is_exercise_notebook
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.exercise_source import (
    SOLUTION_FILE,
    exercise_file,
    read_exercise_notebook,
)
from labkit.records.course.given_files import HANDOUT
from labkit.records.course.markup import without_marks
from labkit.records.course.seed_cell import seed_in
from labkit.records.grader_mode import is_nbgrader_running
from labkit.records.labs.labs import is_enabled

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.lessons.recording.exercise_recorder import ExerciseRecorder


_MARKS_ABOVE_MAGIC = re.compile(r"(#\|.*\n)+%%")
_JUDGING = ("%check", "%handin", "%rehearse")


def _exercise_here() -> Path | None:
    """Return the directory with the checks of the exercise that this notebook belongs to."""
    try:
        here = Path.cwd()
        for folder in (Path(os.getenv("LABKIT_EXERCISE", "")).absolute(), here):
            if (folder / "exercise.toml").is_file() or (
                (folder / "checks.py").is_file() and exercise_file(folder).is_file()
            ):
                return folder
        may_be_exercise = here.name[:2].isdecimal() or here.parent.name == "exercises"
        return (
            next((f for f in exercise_files() if f.name == here.name), None)
            if may_be_exercise
            else None
        )
    except (OSError, LabkitError):
        return None


class ExerciseSetup(Stage):
    """The stage of one shell. It does nothing for the grader, whose lab holds nobody's work."""

    slot = Slot.EXERCISE

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell
        self._pipeline = pipeline_of(shell)
        self._acting = ExitStack()
        self._number = ""
        self._settings: dict[str, Any] = {}
        self._given_ids: dict[str, str] = {}
        """The grade ID of each given cell, by its cell ID and by its text."""
        self._answer_ids: set[str] = set()
        self._is_source = False
        self._has_images = False
        self._has_drawn_seed = False
        self.missing_images: list[str] = []
        self.recorder: ExerciseRecorder | None = None
        self._wants_lab = self._has_begun = False
        self._running: tuple[str, dict[str, str], bool] | None = None
        """The running cell's source, the environment before it, and whether it is given."""
        if self._pipeline.mode != "grader" and (folder := _exercise_here()):
            self._read(folder)

    def _read(self, folder: Path) -> None:
        from labkit.lessons.cells.lesson_entry import entry_of
        from labkit.lessons.recording import exercise_recorder

        self._entry = entry_of(self._shell)
        self._entry.read_selection()
        self.recorder = exercise_recorder.ExerciseRecorder(
            self._shell, folder.name, lab=self._entry.selection.paths
        )
        path = self.recorder.path  # only a guess under papermill, which does not name its notebook
        self._is_source = SOLUTION_FILE in (path.name, exercise_file(path.parent).name)
        folder = self.recorder.edition(folder)
        self._number = folder.name.partition("-")[0]
        try:
            self._settings = read_exercise_settings(folder)
            cells = read_exercise_notebook(folder).cells
        except LabkitError:
            return  # `%check` explains a damaged exercise
        for cell in cells:
            grade_id, source = cell.grade_id, cell.source.strip()
            if grade_id and not cell.solution and source not in _JUDGING:
                self._given_ids |= {cell.id or grade_id: grade_id, source: grade_id}
                self._given_ids[BEGIN_LINE.sub("", source).strip()] = grade_id  # it is optional
            elif grade_id:
                self._answer_ids.add(cell.id or grade_id)

    def directory(self) -> Path:
        """Return the directory with the exercise's files, or else the working directory."""
        return self._entry.notebook_directory() if self.recorder else Path()

    def asks_for_lab(self) -> bool:
        """Return whether the running cell is in an exercise's notebook, not in one beside it."""
        cell = CellRun.of(self._shell)
        if BEGIN_LINE.search(cell.source):
            return True
        if self.recorder is None:
            return False
        if self._settings.get("files_only") or self._pipeline.mode == "exam":
            # A milestone is checked where the project runs, and an exam's task has its lab.
            return is_attended(self._shell) and has_begin_line(self.recorder.path)
        if is_attended(self._shell):
            return is_exercise_notebook(self.recorder.path)
        return cell.source.strip() in self._given_ids  # papermill does not name its notebook

    def begin(self, name: str, selection: Selection) -> None:
        """Run `%lab begin`. `name` counts outside an exercise's directory. Raises LabkitError."""
        from labkit.grading.exercise_lookup import find_exercise

        if not is_enabled() or self._has_begun:
            begin_lesson(self._shell, selection)
            return
        if self.recorder:
            self._enter_own_lab(self.recorder)
        elif is_unattended(self._shell):
            raise InvalidParameter(
                f"cannot run the exercise {name} in {Path.cwd()}, which is not its directory",
                hint="papermill --engine labkit NOTEBOOK OUTPUT, or add --cwd with that directory",
            )
        else:
            folder = find_exercise(name)
            set_variables({"LABKIT_EXERCISE": str(folder)})
            self._read(folder)
            self.install()

    def _enter_own_lab(self, recorder: ExerciseRecorder) -> None:
        if not self._number.isdecimal():  # week-1 and week-2 are two exercises
            self._number = recorder.exercise
        # Beside it, the files that a solution writes would go to the students.
        folder = recorder.path.parent
        is_authors = (folder / "checks.py").exists() and not (folder / HANDOUT).exists()
        if is_attended(self._shell):
            from labkit.lessons.copy.adoption import adopt

            # A Jupyter server has done this already, but VS Code opens the file itself.
            with suppress(LabkitError, OSError):  # the exercise works with any seed
                self._has_drawn_seed |= adopt(recorder.path) is not None
        self._entry.needs_copy = is_authors and recorder.path.name == SOLUTION_FILE
        self._entry.notebook = recorder.path
        self._entry.enter(f"exercise:{self._number}", own_lab=True)
        self._has_begun = True
        self._begin_recording(recorder)
        lab = self._entry.lab
        if lab and lab.is_temporary and recorder.path.parent == lab.directory:
            recorder.make_exports_portable()
        if self._entry.needs_copy:
            print(
                f"The solution runs in a temporary lab and on a copy of its files: {Path.cwd()}. "
                "Restart the kernel after you change a given file."
            )
        if self._entry.lab:
            names = SavedNames(self._shell, self._entry.lab.paths.home)
            recorder.restored_variables = names.restore()

    def _require_drawn_seed(self, cell: CellRun) -> None:
        """Raise Conflict while the editor shows the notebook as it was before it got its seed."""
        if not self._has_drawn_seed or self.recorder is None or seed_in(cell.source) is not None:
            return
        from labkit.grading.submissions.given_cells import notebook_seed
        from labkit.records.course.notebook_file import read_notebook

        if self._shell.user_ns.get("seed") != notebook_seed(read_notebook(self.recorder.path)):
            raise Conflict(
                f"{self.recorder.path.name} now has your own seed, which this editor does not show",
                hint="close the notebook without saving, open it again, and run it from the top",
            )

    def _begin_recording(self, recorder: ExerciseRecorder) -> None:
        # A solution's author goes on editing the notebook and the checks where they are.
        is_copy = self._entry.needs_copy
        directory = recorder.path.parent if is_copy else self._entry.notebook_directory()
        recorder.begin_in(self._entry.selection.paths, directory)

    def start_again(self) -> str:
        """Run `%lab again`, and return what to tell the learner. Raises LabkitError."""
        self._entry.start_again(f"exercise:{self._number}")
        self._has_images = False
        if self._entry.lab is None or self.recorder is None:
            return "Removed what the given cells created. What you created stays in your own lab."
        # Leaving the lab drops a DOCKER_HOST that names one of its old nodes.
        lab = self._entry.lab
        publish(self._entry.selection.in_lab(lab.own).in_lab(lab.paths))
        self._begin_recording(self.recorder)
        return "The exercise's lab is empty. Your cells, answers and files are unchanged."

    def install(self) -> None:
        """Add the stage. The cell that loads labkit is a given one, and may end here."""
        self._pipeline.add(self)
        if self.recorder:
            self._wants_lab = self.asks_for_lab()
            if self._wants_lab:
                with suppress(LabkitError):  # the cell tries again, and reports it
                    self.begin(self.recorder.exercise, CellRun.of(self._shell).selection)
            self.recorder.install()
            self._supply_seed(self.recorder.path)
        sources = self._shell.user_ns.get("_ih", ())
        selection = CellRun.of(self._shell).selection
        if not self._wants_lab and (self._is_in_exercise() or upgrade.has_exercise_seed(sources)):
            begin_lesson(self._shell, selection)
        else:
            upgrade.set_aside_cluster(sources, selection)
        cell = CellRun.of(self._shell)
        self.start_cell(cell)
        if cell.rejection:
            raise cell.rejection

    def _supply_seed(self, notebook: Path) -> None:
        """Define `seed` for a learner who has skipped its cell, which says to leave it alone."""
        if "seed" in self._shell.user_ns:
            return
        from labkit.grading.submissions.given_cells import notebook_seed
        from labkit.records.course.notebook_file import read_notebook

        with suppress(OSError, LabkitError):
            self._shell.user_ns["seed"] = notebook_seed(read_notebook(notebook)) or 0

    def _is_in_exercise(self) -> bool:
        """Return whether a kernel that gets no lab of its own here still runs an exercise."""
        if self._pipeline.mode == "grader" or is_nbgrader_running():
            return True
        name = Path(os.getenv("JPY_SESSION_NAME", "")).name
        return bool(self.recorder and (not name or self.recorder.exercise in name))

    def uninstall(self) -> None:
        """Remove the stage."""
        if self.recorder:
            self.recorder.uninstall()
        self._pipeline.remove(self.slot)
        self._acting.close()

    def transform(self, lines: list[str]) -> list[str]:
        """Remove a source's marks, which would hide a cell magic, or be written into its file."""
        text = "".join(lines)
        if self._is_source or _MARKS_ABOVE_MAGIC.match(text):  # the grader reads no directory
            return without_marks(text).splitlines(keepends=True)
        return lines

    def start_cell(self, cell: CellRun) -> None:
        if not self._given_ids:
            return
        grade_id = self._given_ids.get(cell.id or "") or self._given_ids.get(cell.source.strip())
        try:
            if self._wants_lab:  # no cell may fall back on the learner's lab
                self.begin("", cell.selection)
            self._require_drawn_seed(cell)
            self._enter(cell, is_given=bool(grade_id))
        except LabkitError as error:
            cell.rejection = CellRejectedError.of(error)
            return
        selection = self._entry.read_selection()
        self._running = self._running or (cell.source, dict(ENVIRONMENT), bool(grade_id))
        if grade_id:
            from labkit.jupyter.magics.chapter import require_names
            from labkit.jupyter.magics.course_images import fetch_images

            try:
                if names := self._settings.get("names"):
                    require_names(self._number, names, selection, "exercise")
                if not self._has_images:
                    self.missing_images = fetch_images(self._settings.get("images", ()), selection)
                    self._has_images = True
            except LabkitError as error:
                cell.rejection = CellRejectedError.of(error)
        if grade_id and grade_id in self._settings.get("setup", ()):
            self._acting.enter_context(acting_for(selection, f"exercise:{self._number}", grade_id))
            self._acting.enter_context(collect_advice([]))  # it would explain the planted faults

    def _enter(self, cell: CellRun, *, is_given: bool) -> None:
        """Enter the exercise for one of its cells. Answers may use a subdirectory, as if graded."""
        is_answer = cell.id in self._answer_ids
        match cell.metadata:  # VS Code sends the cell's metadata instead of its ID
            case {"nbgrader": {"solution": True}}:
                is_answer = True
        if is_answer:
            self._note_subdirectory()
        if is_given or is_answer:
            self._entry.enter(f"exercise:{self._number}")
            begin_lesson(self._shell, self._entry.selection)
        if is_given:
            self._acting.callback(self._entry.note_directory)
        elif is_answer or not cell.id:
            self._acting.callback(self._note_subdirectory)

    def _note_subdirectory(self) -> None:
        if self._entry.is_inside():
            self._entry.note_directory()

    def finish_cell(self, cell: CellRun) -> None:
        self._acting.close()
        running, self._running = self._running, None
        if running and self._entry.lab and is_attended(self._shell):
            source, environment, is_given = running
            if is_given or cell.has_succeeded:
                names = SavedNames(self._shell, self._entry.lab.paths.home)
                names.record(source, environment, is_given=is_given)
