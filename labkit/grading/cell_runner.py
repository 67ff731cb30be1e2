"""The execution of a notebook's cells in a sandbox's kernel, which papermill records."""

from __future__ import annotations

# mypy: allow-untyped-calls
import contextlib
import logging
import sys
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Protocol

from labkit.grading.replay.progress import report_progress
from labkit.grading.sandbox.session import CellOutcome, Ending
from labkit.records.course.notebook_file import Notebook


class _Session(Protocol):
    def run(self, source: str, timeout_s: Any) -> CellOutcome: ...


@dataclass
class ExecutionJournal:
    """A record of a notebook's execution, beyond the outputs stored in the notebook.

    `ending` is why the notebook could not continue, `ended_at` the index of that cell.
    `interrupted` are the indices of cells that took too long;
    `dropped_bytes` is the output that was not kept, by cell.
    """

    ending: Ending = ""
    ended_at: int = -1
    unrun: int = 0
    interrupted: list[int] = field(default_factory=list)
    dropped_bytes: dict[int, int] = field(default_factory=dict)
    outcomes: list[tuple[int, CellOutcome]] = field(default_factory=list)

    def run(self, sources: Sequence[str], run_cell: Callable[[int], CellOutcome]) -> None:
        """Run and record each cell that has code, by its index. A failed cell does not end this."""
        code = [index for index, source in enumerate(sources) if source.strip()]
        for position, index in enumerate(code):
            report_progress(f"running cell {position + 1} of {len(code)}")
            outcome = run_cell(index)
            self.outcomes.append((index, outcome))
            if outcome.dropped_bytes:
                self.dropped_bytes[index] = outcome.dropped_bytes
            if outcome.ending:
                self.ending, self.ended_at = outcome.ending, index
                self.unrun = len(code) - position - 1
                break
            if outcome.is_interrupted:
                self.interrupted.append(index)
        report_progress("judging the result")


@dataclass
class CellRunner:
    """One run of the cells of papermill's execution `manager`."""

    manager: Any
    session: _Session
    journal: ExecutionJournal
    cell_s: float
    output_options: dict[str, Any] = field(default_factory=dict)
    """papermill's `log_output`, `stdout_file` and `stderr_file`."""

    def run(self) -> None:
        sources = [c.source if c.cell_type == "code" else "" for c in self.manager.nb.cells]
        self.journal.run(sources, self._run_cell)

    def _run_cell(self, index: int) -> CellOutcome:
        import nbformat

        cell = self.manager.nb.cells[index]
        self.manager.cell_start(cell, index)
        try:
            outcome = self.session.run(cell.source, self.cell_s)
            cell.outputs = [nbformat.from_dict(output) for output in outcome.outputs]
            cell.execution_count = outcome.count
            _forward_outputs(outcome.outputs, self.output_options)
            if outcome.ending not in ("", "left"):
                self.manager.cell_exception(cell, cell_index=index)
        finally:
            self.manager.cell_complete(cell, cell_index=index)
        return outcome


def _forward_outputs(outputs: list[dict[str, Any]], options: dict[str, Any]) -> None:
    """Write a cell's outputs where --log-output, --stdout-file and --stderr-file ask for them."""
    for output in outputs:
        stream = output.get("name")
        text = output["text"] if stream else output.get("data", {}).get("text/plain", "")
        if text and options.get("log_output"):
            level = logging.WARNING if stream == "stderr" else logging.INFO
            logging.getLogger("papermill").log(level, text)
        if stream and (file := options.get(f"{stream}_file")):
            file.write(text)
            file.flush()


@cache
def session_engine() -> str:
    """Register the papermill engine that runs every cell in a given session; return its name."""
    with _without_iri_parsers():
        from papermill.engines import Engine, papermill_engines

    class SessionEngine(Engine):  # type: ignore[misc]
        @classmethod
        def execute_managed_notebook(cls, nb_man: Any, _kernel_name: str, **options: Any) -> None:
            options["documents"].append(nb_man.nb)
            CellRunner(nb_man, options["session"], options["journal"], options["cell_s"]).run()

    papermill_engines.register("labkit-session", SessionEngine)
    return "labkit-session"


@contextlib.contextmanager
def _without_iri_parsers() -> Iterator[None]:
    """Keep jsonschema from importing rfc3987_syntax, which checks a format that no notebook uses.

    That package builds 38 parsers, which takes two thirds of the time of importing nbformat.
    """
    name = "rfc3987_syntax"
    if name in sys.modules:
        yield
        return
    sys.modules[name] = None  # type: ignore[assignment]  # an import of it fails, and is caught
    try:
        yield
    finally:
        del sys.modules[name]


def execute_cells(
    session: _Session, notebook: Notebook, seed: int, cell_s: float
) -> ExecutionJournal:
    """Run the same cells as `record_execution`, if nobody will read the executed notebook.

    Importing papermill and nbformat would take a tenth of Hand in's processor time.
    """
    sources = [cell.source if cell.is_code else "" for cell in notebook.cells]
    sources.insert(seed_position(notebook), f"# Parameters\nseed = {seed}\n")
    journal = ExecutionJournal()
    journal.run(sources, lambda index: session.run(sources[index], cell_s))
    return journal


def record_execution(
    session: _Session, notebook: Notebook, seed: int, cell_s: float
) -> tuple[ExecutionJournal, str]:
    """Run a notebook's cells in a session. Return the journal and the executed notebook's text."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        engine_name = session_engine()
        import nbformat
        from papermill import execute_notebook
        from papermill.exceptions import PapermillExecutionError
    # Suppress papermill's warning about a missing parameters cell.
    logging.getLogger("papermill").setLevel(logging.ERROR)
    journal = ExecutionJournal()
    documents: list[Any] = []
    # A cell's exception is recorded in the journal; only the checks determine the score.
    with contextlib.suppress(PapermillExecutionError):
        execute_notebook(
            _clean_document(notebook),
            None,  # papermill would write the file in place, many times over
            parameters={"seed": seed},
            engine_name=engine_name,
            kernel_name="python3",
            language="python",
            progress_bar=False,
            request_save_on_cell_execute=False,
            session=session,
            journal=journal,
            cell_s=cell_s,
            documents=documents,
        )
    return journal, nbformat.writes(documents[0])


def seed_position(notebook: Notebook) -> int:
    """Return the index of the cell that papermill inserts: after `parameters`, or at the top."""
    return next((n for n, cell in enumerate(notebook.cells, 1) if "parameters" in cell.tags), 0)


def cell_number(notebook: Notebook, index: int) -> int:
    """Return the student's cell number (from 1) for papermill's cell `index`."""
    return index + (0 if index >= seed_position(notebook) else 1)


def _clean_document(notebook: Notebook) -> Any:
    """Return a new notebook with only the student's sources.

    This keeps unusual metadata, old formats and stored outputs from affecting the run.
    """
    import nbformat.v4 as v4

    cells = []
    for number, cell in enumerate(notebook.cells):
        metadata: dict[str, Any] = {"tags": [tag for tag in cell.tags if tag == "parameters"]}
        make = v4.new_code_cell if cell.is_code else v4.new_markdown_cell
        cells.append(make(cell.source, id=f"cell-{number}", metadata=metadata))
    kernel = {"name": "python3", "language": "python", "display_name": "Python 3"}
    return v4.new_notebook(cells=cells, metadata={"kernelspec": kernel})
