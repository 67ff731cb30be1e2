"""The hooks that run an exercise's cells in its lab and its directory.

A notebook without `%lab begin` shares the learner's lab. There its setup cells act under the
ownership rule, and its other given cells run only while the exercise's `names` are its own.
"""

from __future__ import annotations

import ast
import os
import tomllib
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.lesson_labs import is_enabled
from labkit.client import inherited, ownership
from labkit.client.lesson_labs import select
from labkit.coursefiles.course_location import exercise_files
from labkit.coursefiles.editions import HANDOUT
from labkit.coursefiles.exercise_mark import BEGIN_LINE, has_begin_line
from labkit.notebook.magics.exercise_names import SavedNames
from labkit.tutor.lesson_targets import begin_lesson
from labkit.tutor.rejection import CellRejectedError
from labkit.tutor.statuses import collect_advice
from labkit.tutor.unattended import is_attended, is_unattended

if TYPE_CHECKING:
    from labkit.grading.exercise_history import ExerciseHistory

__all__ = ["ExerciseSetup"]

_JUDGING = ("%check", "%handin", "%rehearse")
# Outside its directory, only the first cell tells an exercise of 0.4.0 from a plain notebook.
_RELEASED_SEED = "# Change this only if your instructor asks you to, and before you start."
_FIRST_RELEASED_SEED = "# a number for those who grade or test this notebook"


def _exercise_here() -> Path | None:
    """Return the directory with the checks of the exercise that this notebook belongs to."""
    try:
        here = Path.cwd()
        for folder in (Path(os.environ.get("LABKIT_EXERCISE", "")).absolute(), here):
            if (folder / "exercise.toml").is_file() or (
                (folder / "checks.py").is_file() and (folder / f"{folder.name}.ipynb").is_file()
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


class ExerciseSetup:
    """The hooks of one shell. The grader needs none: its lab holds nobody's work."""

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self._acting = ExitStack()
        self._number = ""
        self._settings: dict[str, Any] = {}
        self._steps: dict[str, str] = {}
        """The grade ID of each given cell, by its cell ID and by its text."""
        self._answer_ids: set[str] = set()
        self._refusal = ""
        self._has_images = False
        self.missing_images: list[str] = []
        self.history: ExerciseHistory | None = None
        self._wants_lab = self._has_begun = False
        self._running: tuple[str, dict[str, str], bool] | None = None
        """The running cell's source, the environment before it, and whether it is given."""
        if not os.environ.get("LABKIT_GRADING") and (folder := _exercise_here()):
            self._read(folder)

    def _read(self, folder: Path) -> None:
        from labkit.coursefiles.notebook_file import read_notebook
        from labkit.grading import exercise_history
        from labkit.tutor.lesson_entry import entry_of

        self.history = exercise_history.ExerciseHistory(self._shell, folder.name)
        folder = self.history.edition(folder)
        self._number = folder.name.partition("-")[0]
        self._entry = entry_of(self._shell)
        try:
            self._settings = tomllib.loads((folder / "exercise.toml").read_text("utf-8-sig"))
            cells = read_notebook(folder / f"{folder.name}.ipynb").cells
        except (OSError, ValueError, LabkitError):
            return  # `%check` explains a damaged exercise
        for cell in cells:
            step, source = cell.grade_id, cell.source.strip()
            if step and not cell.solution and source not in _JUDGING:
                self._steps |= {cell.id or step: step, source: step}
                self._steps[BEGIN_LINE.sub("", source).strip()] = step  # of an earlier edition
            elif step:
                self._answer_ids.add(cell.id or step)

    def directory(self) -> Path:
        """Return the directory with the exercise's files, or else the working directory."""
        return self._entry.notebook_directory() if self.history else Path()

    def _request(self, part: str) -> dict[str, Any]:
        return dict((getattr(self._shell, "parent_header", None) or {}).get(part) or {})

    def asks_for_lab(self) -> bool:
        """Return whether the running cell has `%lab begin`, or the notebook that is open."""
        if BEGIN_LINE.search(self._request("content").get("code", "")):
            return True
        return bool(self.history and is_attended(self._shell) and has_begin_line(self.history.path))

    def begin(self, name: str) -> None:
        """Run `%lab begin`. `name` counts outside an exercise's directory. Raises LabkitError."""
        from labkit.grading.instant import find_exercise

        if not is_enabled() or self._has_begun:
            begin_lesson(self._shell)
            return
        if self.history:
            self._enter_own_lab(self.history)
        elif is_unattended(self._shell):
            raise InvalidParameter(
                f"cannot run the exercise {name} in {Path.cwd()}, which is not its directory",
                hint="papermill --engine labkit NOTEBOOK OUTPUT, or add --cwd with that directory",
            )
        else:
            folder = find_exercise(name)
            os.environ["LABKIT_EXERCISE"] = str(folder)
            self._read(folder)
            self.install()

    def _enter_own_lab(self, history: ExerciseHistory) -> None:
        if not self._number.isdecimal():  # week-1 and week-2 are two exercises
            self._number = history.exercise
        # Beside it, the files that a solution writes would go to the students.
        folder = history.path.parent
        is_authors = (folder / "checks.py").exists() and not (folder / HANDOUT).exists()
        self._entry.needs_copy = is_authors and history.path.name == "solution.ipynb"
        self._entry.enter(f"exercise:{self._number}", own_lab=True)
        self._has_begun = True
        self._begin_history(history)
        if self._entry.needs_copy:
            print(
                f"The solution runs in a temporary lab and on a copy of its files: {Path.cwd()}. "
                "Restart the kernel after you change a given file."
            )
        if self._entry.lab:
            SavedNames(self._shell, self._entry.lab.paths.home).restore()

    def _begin_history(self, history: ExerciseHistory) -> None:
        # A solution's author goes on editing the notebook and the checks where they are.
        is_copy = self._entry.needs_copy
        history.begin_in(history.path.parent if is_copy else self._entry.notebook_directory())

    def start_again(self) -> str:
        """Run `%lab again`, and return what to tell the learner. Raises LabkitError."""
        self._entry.start_again(f"exercise:{self._number}")
        self._has_images = False
        if self._entry.lab is None or self.history is None:
            return "Removed what the given cells created. What you created stays in your own lab."
        select(None)  # this drops a DOCKER_HOST that names one of the old nodes
        select(self._entry.lab)
        self._begin_history(self.history)
        return "The exercise's lab is empty. Your cells, answers and files are unchanged."

    def install(self) -> None:
        """Register the hooks. The cell that loads labkit is a given one, and may end here."""
        if self.history:
            self._wants_lab = self.asks_for_lab()
            if self._wants_lab:
                with suppress(LabkitError):  # the cell tries again, and reports it
                    self.begin(self.history.exercise)
            self.history.install()
            self._supply_seed(self.history.path)
        if not self._wants_lab and self._is_exercise_notebook():
            begin_lesson(self._shell)
        # Chapters had this comment too, and keep their engine.
        elif self._has_run(_FIRST_RELEASED_SEED) and (settings := inherited.set_aside_cluster()):
            print(inherited.notice(settings))
        if self._steps:
            self._shell.events.register("pre_run_cell", self._before_cell)
            self._shell.events.register("post_run_cell", self._after_cell)
            self._shell.ast_transformers.append(self)
            source = self._request("content").get("code", "")
            self._prepare_cell(source, self._request("metadata").get("cellId"))
            self._raise_refusal()

    def _supply_seed(self, notebook: Path) -> None:
        """Define `seed` for a learner who has skipped its cell, which says to leave it alone."""
        if "seed" in self._shell.user_ns:
            return
        from labkit.coursefiles.notebook_file import read_notebook
        from labkit.grading.submissions.given_cells import notebook_seed

        with suppress(OSError, LabkitError):
            self._shell.user_ns["seed"] = notebook_seed(read_notebook(notebook)) or 0

    def _is_exercise_notebook(self) -> bool:
        """Return whether a notebook without `%lab begin` may be an exercise's earlier edition."""
        if os.environ.get("LABKIT_GRADING") or os.environ.get("NBGRADER_EXECUTION"):
            return True
        name = Path(os.environ.get("JPY_SESSION_NAME", "")).name
        if self.history and (not name or self.history.exercise in name):
            return True
        return self._has_run(_RELEASED_SEED)

    def _has_run(self, text: str) -> bool:
        return any(text in source for source in self._shell.user_ns.get("_ih", ()))

    def uninstall(self) -> None:
        """Unregister the hooks."""
        if self.history:
            self.history.uninstall()
        if self._steps:
            self._shell.events.unregister("pre_run_cell", self._before_cell)
            self._shell.events.unregister("post_run_cell", self._after_cell)
            self._shell.ast_transformers.remove(self)
            self._acting.close()

    def visit(self, tree: ast.Module) -> ast.Module:
        """Hold back a refused cell. An error in `pre_run_cell` would not stop it."""
        self._raise_refusal()
        return tree

    def _raise_refusal(self) -> None:
        refusal, self._refusal = self._refusal, ""
        if refusal:
            raise CellRejectedError(refusal)

    def _prepare_cell(self, source: str, cell_id: str | None) -> None:
        step = self._steps.get(cell_id or "") or self._steps.get(source.strip())
        try:
            if self._wants_lab:  # no cell may fall back on the learner's lab
                self.begin("")
            self._enter(cell_id, is_given=bool(step))
        except LabkitError as error:
            self._refusal = f"{error.message}\ntry next: {error.hint}"
            return
        self._running = self._running or (source, dict(os.environ), bool(step))
        if step:
            from labkit.notebook.magics.chapter import require_names
            from labkit.notebook.magics.course_images import fetch_images

            try:
                if names := self._settings.get("names"):
                    require_names(self._number, names, "exercise")
                if not self._has_images:
                    self.missing_images = fetch_images(self._settings.get("images", ()))
                    self._has_images = True
            except LabkitError as error:
                self._refusal = error.message + (f"\ntry next: {error.hint}" if error.hint else "")
        if step in self._settings.get("setup", ()):
            self._acting.enter_context(ownership.acting_for(f"exercise:{self._number}", step))
            self._acting.enter_context(collect_advice([]))  # it would explain the planted faults

    def _enter(self, cell_id: str | None, *, is_given: bool) -> None:
        """Enter the exercise for one of its cells. Answers may use a subdirectory, as if graded."""
        is_answer = cell_id in self._answer_ids or self._is_answer_in_vs_code()
        if is_answer:
            self._note_subdirectory()
        if is_given or is_answer:
            self._entry.enter(f"exercise:{self._number}")
            begin_lesson(self._shell)
        if is_given:
            self._acting.callback(self._entry.note_directory)
        elif is_answer or not cell_id:
            self._acting.callback(self._note_subdirectory)

    def _is_answer_in_vs_code(self) -> bool:
        """VS Code sends the cell's metadata instead of its ID."""
        match getattr(self._shell, "parent_header", None):
            case {"metadata": {"nbgrader": {"solution": True}}}:
                return True
        return False

    def _note_subdirectory(self) -> None:
        if self._entry.is_inside():
            self._entry.note_directory()

    def _before_cell(self, info: Any) -> None:
        self._prepare_cell(info.raw_cell or "", getattr(info, "cell_id", None))

    def _after_cell(self, result: Any = None) -> None:
        self._refusal = ""
        self._acting.close()
        running, self._running = self._running, None
        if running and self._entry.lab and is_attended(self._shell):
            source, environment, is_given = running
            if is_given or getattr(result, "success", False):
                names = SavedNames(self._shell, self._entry.lab.paths.home)
                names.record(source, environment, is_given=is_given)
