"""The grading of an exercise's notebook for `papermill --engine labkit`."""

from __future__ import annotations

# mypy: allow-untyped-calls
import json
import logging
import os
import stat
import tempfile
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import nbformat
from papermill.exceptions import PapermillExecutionError

from labkit.base.errors import InvalidParameter
from labkit.grading.cell_runner import CellRunner, ExecutionJournal
from labkit.grading.exercise_lookup import exercise_folders, find_exercise
from labkit.grading.replay.receipts import visible_score
from labkit.grading.replay.session import ReplaySession
from labkit.grading.reports.result import Result
from labkit.grading.runner import open_grader
from labkit.grading.sandbox.factory import NoSandbox
from labkit.grading.self_check import prepare_grader
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.discovery import submission_of
from labkit.grading.submissions.original import original_exercise
from labkit.grading.submissions.uploads import Upload, list_folder
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import MIME_TYPE, describe_points, score_scrap
from labkit.lessons.checks.report_json import Points
from labkit.records.course.editions import HANDOUT
from labkit.records.course.notebook_file import Cell, Notebook, parse_notebook

_INJECTED = "injected-parameters"
_LOG = logging.getLogger("papermill")


def grade_notebook(manager: Any, saved: str, directory: Path, options: Mapping[str, Any]) -> bool:
    """Replay and grade the manager's notebook, or return False if it is no exercise to grade here.

    `saved` is the notebook with the student's outputs, and `directory` holds its files. Raises
    PapermillExecutionError if there is no mark, and LabkitError if the replay cannot start.
    """
    document = json.loads(saved)
    document["cells"] = [c for c in document["cells"] if _INJECTED not in _tags(c)]
    data = json.dumps(document).encode()
    with ExitStack() as stack:
        notebook = parse_notebook(data)
        exercise = _exercise_of(notebook, directory, stack)
        if exercise is None:
            return False
        exercise = exercise.for_notebook(notebook)
        try:
            grader = stack.enter_context(open_grader(exercise))
        except NoSandbox as error:
            if os.environ.get("LABKIT_EXERCISE"):  # the caller asked for a mark
                raise
            _LOG.warning("The notebook runs, but gets no mark: %s", error.message)
            return False
        submission = _submission(data, directory, exercise)
        if submission.notebook is None:
            raise InvalidParameter(f"cannot grade the notebook: {submission.unreadable}")
        if options["kernel_name"] != "python3":
            _LOG.warning("The sandbox has labkit's kernel, not %r.", options["kernel_name"])
        prepare_grader(grader, _LOG.info)
        if seconds := options["execution_timeout"]:
            grader.limits = replace(grader.limits, cell_s=seconds)
        grader.seed = _seed(manager.nb)
        originals = list(zip(parse_notebook(saved.encode()).cells, manager.nb.cells, strict=True))
        grader.execute = _KernelRun(manager, originals, grader.limits.cell_s, options).execute
        if submission.is_blank(exercise):  # `grade` would not run it
            result = grader.run_notebook(submission.notebook)
        else:
            result = grader.grade(submission)
    _store_result(manager.nb, result)
    if result.score is None:
        message = f"{exercise.name} has no mark: {result.reason}"
        manager.nb.metadata.papermill["exception"] = True
        raise PapermillExecutionError(0, None, "%check", "CannotJudge", message, [message])
    return True


def _tags(cell: Mapping[str, Any]) -> list[str]:
    return list(cell["metadata"].get("tags", ()))


def _seed(document: Any) -> int | None:
    seed = document.metadata.papermill.get("parameters", {}).get("seed")
    if seed is None or isinstance(seed, int):
        return seed
    raise InvalidParameter(f"the seed {seed!r} is not a whole number", hint="use -p seed 7")


def _exercise_of(notebook: Notebook, directory: Path, stack: ExitStack) -> Exercise | None:
    """Return the exercise of LABKIT_EXERCISE or of the directory, else one with the same texts."""
    if os.environ.get("LABKIT_EXERCISE"):
        return stack.enter_context(original_exercise(find_exercise()))
    if not any(cell.grade_id for cell in notebook.cells):
        return None
    for folder in (directory, *exercise_folders(Path.cwd())):
        has_notebook = (folder / f"{folder.name}.ipynb").is_file() or (folder / HANDOUT).is_dir()
        if has_notebook and (folder / "checks.py").is_file():
            exercise = stack.enter_context(original_exercise(folder))
            is_named = folder.name == directory.name
            if exercise.shares_text(notebook) or (is_named and exercise.recognises(notebook)):
                return exercise
    _LOG.warning("The notebook gets no mark: set LABKIT_EXERCISE to its exercise's directory.")
    return None


def _submission(data: bytes, directory: Path, exercise: Exercise) -> Submission:
    uploads = [Upload((f"{exercise.name}.ipynb",), 0.0, stat.S_IFREG, len(data), lambda: data)]
    if directory not in (Path("/"), Path.home(), Path(tempfile.gettempdir())):
        uploads += [upload for upload in list_folder(directory) if not upload.is_notebook]
    return submission_of(directory, uploads, exercise)


@dataclass
class _KernelRun:
    """The execution of a replay in a real kernel, with its outputs in the manager's notebook."""

    manager: Any
    originals: list[tuple[Cell, Any]]
    cell_s: float
    options: Mapping[str, Any]

    def execute(self, session: ReplaySession, notebook: Notebook, seed: int) -> ExecutionJournal:
        self.manager.nb.cells = self._cells(notebook, seed)
        self.manager.notebook_start()
        if self.manager.pbar is not None:
            self.manager.pbar.reset(sum(bool(cell.normal) for cell in notebook.code) + 1)
        runner = CellRunner(
            self.manager, session, ExecutionJournal(), self.cell_s, None, allow_errors=True
        )
        runner.output_options = dict(self.options)
        runner.run()
        return runner.journal

    def _cells(self, notebook: Notebook, seed: int) -> list[Any]:
        """Return the cells to replay. Those that the grader did not restore keep their metadata."""
        unused: dict[Cell, list[Any]] = {}
        parameters = []
        for cell, node in self.originals:
            unused.setdefault(cell, []).append(node)
            if _INJECTED in cell.tags:
                parameters += cell.source.splitlines()
        nodes = []
        for cell in notebook.cells:
            node = unused[cell].pop(0) if unused.get(cell) else _new_node(cell)
            # `labkit grade` runs every cell.
            node.metadata["tags"] = [tag for tag in cell.tags if tag != "skip-execution"]
            nodes.append(node)
        if f"seed = {seed}" not in parameters:
            parameters.append(f"seed = {seed}")
        position = next((n for n, node in enumerate(nodes, 1) if "parameters" in _tags(node)), 0)
        nodes.insert(position, _new_node(Cell("code", "\n".join(parameters), tags=(_INJECTED,))))
        return nodes


def _new_node(cell: Cell) -> Any:
    make = nbformat.v4.new_code_cell if cell.is_code else nbformat.v4.new_markdown_cell
    return make(cell.source, metadata={"tags": list(cell.tags)})


def _store_result(document: Any, result: Result) -> None:
    """Put the result into the notebook's metadata, and its visible part below each `%check`."""
    document.metadata.setdefault("labkit", {})["grade"] = {
        "exercise": result.exercise,
        "edition": result.edition,
        "status": result.status,
        "reason": result.reason,
        "score": result.score,
        "max": result.max,
        "visible_score": visible_score(result),
        "checks": result.checks,
        "failed_cells": result.troubles,
        "review": result.review,
    }
    if result.score is None:
        return
    _LOG.info("%s: %g of %g", result.exercise, result.score, result.max)
    for cell in document.cells:
        # A failed cell is part of the work that was marked, and must not fail papermill's run.
        if cell.metadata.papermill.get("exception"):
            cell.metadata.papermill["exception"] = False
        for index, output in enumerate(cell.get("outputs", ())):
            if output.output_type == "error":
                text = "\n".join(output.traceback)
                cell.outputs[index] = nbformat.v4.new_output("stream", name="stderr", text=text)
            elif MIME_TYPE in output.get("data", ()):
                output["data"] = _check_output(result)
    document.metadata.papermill["exception"] = None


def _check_output(result: Result) -> dict[str, Any]:
    """Return the output that replaces a `%check`'s: the report without its hidden checks."""
    checks = result.visible_checks
    total = Points(score=visible_score(result) or 0.0, max=sum(check["max"] for check in checks))
    lines = [f"{result.exercise}: {describe_points(total)}"]
    lines += [f"{check['title']}: {describe_points(check)}" for check in checks]
    return {
        MIME_TYPE: {**(result.report or {}), "checks": checks, **total},
        **score_scrap(total["score"]),
        "text/plain": "\n".join(lines),
    }
