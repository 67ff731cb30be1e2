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
from labkit.client.selection import Selection
from labkit.grading.cell_runner import CellRunner, ExecutionJournal, seed_position
from labkit.grading.replay.receipts import visible_score
from labkit.grading.replay.session import ReplaySession
from labkit.grading.reports.result import Result
from labkit.grading.runner import open_grader
from labkit.grading.sandbox.factory import NoSandbox
from labkit.grading.self_check import prepare_grader
from labkit.grading.submissions.attempts import Submission, is_attempt
from labkit.grading.submissions.discovery import submission_of
from labkit.grading.submissions.students import StudentFiles, candidate_files
from labkit.grading.submissions.uploads import Upload, list_folder
from labkit.grading.trusted_exercise import trusted_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import MIME_TYPE, describe_points, score_scrap
from labkit.lessons.checks.report_json import Points
from labkit.records.course.notebook_file import Cell, Notebook, parse_notebook

_INJECTED = "injected-parameters"
_LOG = logging.getLogger("papermill")


def grade_notebook(
    manager: Any, saved: str, directory: Path, limits: Mapping[str, Any], options: Mapping[str, Any]
) -> str:
    """Replay and grade the manager's notebook and return "", or return why it cannot be graded.

    `saved` is the notebook with the student's outputs, and `directory` holds its files. `limits`
    replace the exercise's. Raises PapermillExecutionError if the replay gives no mark, and
    LabkitError if it cannot start.
    """
    document = json.loads(saved)
    document["cells"] = [c for c in document["cells"] if _INJECTED not in _tags(c)]
    data = json.dumps(document).encode()
    with ExitStack() as stack:
        notebook = parse_notebook(data)
        exercise = trusted_exercise(notebook, _submitted_directories(manager, directory), stack)
        if exercise is None:
            return "it is no exercise of labkit's course or of LABKIT_COURSE"
        _LOG.info("The checks are those of %s", exercise.folder)
        exercise = exercise.for_notebook(notebook)
        try:
            grader = stack.enter_context(open_grader(exercise, Selection.from_environment()))  # noqa: TID251 - an entrance
        except NoSandbox as error:
            if os.getenv("LABKIT_EXERCISE"):  # the caller asked for a mark
                raise
            return error.message
        submission = _submission(data, directory, exercise)
        if submission.notebook is None:
            raise InvalidParameter(f"cannot grade the notebook: {submission.unreadable}")
        if options["kernel_name"] != "python3":
            _LOG.warning("The sandbox has labkit's kernel, not %r.", options["kernel_name"])
        prepare_grader(grader, _LOG.info)
        grader.limits = replace(grader.limits, **limits)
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
    return ""


def _submitted_directories(manager: Any, directory: Path) -> list[Path]:
    """Return the directory of the files, and that of the notebook before and after any links."""
    path = Path(os.path.abspath(manager.nb.metadata.papermill.get("input_path") or "-"))
    return [directory, path.parent, path.parent.resolve(), path.resolve().parent]


def _tags(cell: Mapping[str, Any]) -> list[str]:
    return list(cell["metadata"].get("tags", ()))


def _seed(document: Any) -> int | None:
    seed = document.metadata.papermill.get("parameters", {}).get("seed")
    if seed is None or isinstance(seed, int):
        return seed
    raise InvalidParameter(f"the seed {seed!r} is not a whole number", hint="use -p seed 7")


def _submission(data: bytes, directory: Path, exercise: Exercise) -> Submission:
    uploads = [Upload((f"{exercise.name}.ipynb",), 0.0, stat.S_IFREG, len(data), lambda: data)]
    if directory not in (Path("/"), Path.home(), Path(tempfile.gettempdir())):
        files = [upload for upload in list_folder(directory) if upload.parts != uploads[0].parts]
        # The caller has chosen the notebook, so no other attempt beside it competes.
        others = candidate_files("", StudentFiles(files), exercise)
        rivals = {other.source for other in others if is_attempt(other, exercise)}
        uploads += [upload for upload in files if upload.source not in rivals]
    return submission_of(directory, uploads, exercise)


@dataclass
class _KernelRun:
    """The execution of a replay, with its outputs in the manager's notebook."""

    manager: Any
    originals: list[tuple[Cell, Any]]
    cell_s: float
    options: Mapping[str, Any]

    def execute(self, session: ReplaySession, notebook: Notebook, seed: int) -> ExecutionJournal:
        self.manager.nb.cells = self._cells(notebook, seed)
        self.manager.notebook_start()
        if self.manager.pbar is not None:
            self.manager.pbar.reset(sum(bool(cell.normal) for cell in notebook.code) + 1)
        runner = CellRunner(self.manager, session, ExecutionJournal(), self.cell_s)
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
        injected = Cell("code", "\n".join(parameters), tags=(_INJECTED,))
        nodes.insert(seed_position(notebook), _new_node(injected))
        for node in nodes if self.options["report_mode"] else ():
            if node.cell_type == "code":  # papermill has hidden only the cells that it was given
                node.metadata.setdefault("jupyter", {})["source_hidden"] = True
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
