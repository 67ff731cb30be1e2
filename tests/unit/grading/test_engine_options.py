"""How the cells of a replay are run and recorded, with papermill's options for output."""

import io
import logging
from types import SimpleNamespace

import nbformat.v4 as v4
import pytest
from papermill.engines import NotebookExecutionManager

from labkit.grading.cell_runner import CellRunner, ExecutionJournal
from labkit.grading.papermill_engine import LabkitEngine
from labkit.grading.sandbox.session import CellOutcome

PRINTED = [
    {"output_type": "stream", "name": "stdout", "text": "out"},
    {"output_type": "stream", "name": "stderr", "text": "err"},
    {"output_type": "display_data", "data": {"text/plain": "42"}, "metadata": {}},
]
OUTCOMES = {
    "passes": {},
    "prints": {"outputs": PRINTED},
    "raises": {"ok": False},
    "is slow": {"ok": False, "is_interrupted": True},
    "dies": {"ok": False, "ending": "died"},
    "exits": {"ending": "left"},
}


def execute(*sources, **options):
    """Run cells, and return their papermill metadata and the journal."""

    def run(source, _limit):
        return CellOutcome(**{"outputs": [], "ok": True, "count": 1, **OUTCOMES[source]})

    notebook = v4.new_notebook(metadata={"papermill": {}})
    notebook.cells = [v4.new_code_cell(source, metadata={"papermill": {}}) for source in sources]
    manager, journal = NotebookExecutionManager(notebook, progress_bar=False), ExecutionJournal()
    manager.notebook_start()
    CellRunner(manager, SimpleNamespace(run=run), journal, 60, options).run()
    return [cell.metadata.papermill for cell in manager.nb.cells], journal


@pytest.mark.parametrize(
    ("source", "ran", "failed", "ending"),
    [
        ("passes", [0, 1], False, ""),
        ("raises", [0, 1], False, ""),
        ("is slow", [0, 1], False, ""),
        ("dies", [0], True, "died"),
        ("exits", [0], False, "left"),
    ],
)
def test_a_cell_decides_whether_the_next_one_runs(source, ran, failed, ending):
    (first, _), journal = execute(source, "passes")
    assert [index for index, _ in journal.outcomes] == ran
    assert (first.exception, journal.ending) == (failed, ending)


def test_cells_are_timed_and_their_interrupts_recorded():
    cells, journal = execute("raises", "is slow")
    assert all(cell.start_time and cell.end_time for cell in cells)
    assert journal.interrupted == [1]


def test_output_is_logged_and_flushed_to_the_files_of_its_streams(caplog):
    files = {name: io.TextIOWrapper(io.BytesIO()) for name in ("stdout_file", "stderr_file")}
    with caplog.at_level(logging.INFO, "papermill"):
        execute("prints", log_output=True, **files)
    assert [file.buffer.getvalue() for file in files.values()] == [b"out", b"err"]
    levels = {record.message: record.levelname for record in caplog.records}
    assert [levels[text] for text in ("out", "err", "42")] == ["INFO", "WARNING", "INFO"]


@pytest.mark.parametrize(
    ("metadata", "kernel", "language"),
    [
        ({}, "python3", "python"),
        ({"kernelspec": {"name": "ir", "language": "R"}}, "ir", "R"),
        ({"language_info": {"name": "julia"}}, "python3", "julia"),
    ],
)
def test_kernel_and_language_come_from_the_notebook_unless_given(metadata, kernel, language):
    notebook = SimpleNamespace(metadata=metadata)
    assert LabkitEngine.nb_kernel_name(notebook) == kernel
    assert LabkitEngine.nb_language(notebook) == language
    assert LabkitEngine.nb_kernel_name(notebook, "other") == "other"
