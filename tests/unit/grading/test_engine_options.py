"""papermill's options and tags with labkit's engine, as papermill and nbclient define them."""

import io
import logging
from types import SimpleNamespace

import nbformat.v4 as v4
import pytest

from labkit.grading.cell_runner import ExecutionJournal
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


def execute(*sources, tags=(), **options):
    """Run cells, of which the first has `tags`. Return their papermill metadata and the journal."""
    limits, journal = options.pop("limits", []), ExecutionJournal()

    def run(source, limit):
        limits.append(limit)
        return CellOutcome(**{"outputs": [], "ok": True, "count": 1, **OUTCOMES[source]})

    notebook = v4.new_notebook(metadata={"papermill": {}})
    notebook.cells = [v4.new_code_cell(source, metadata={"papermill": {}}) for source in sources]
    notebook.cells[0].metadata.tags = list(tags)
    session = SimpleNamespace(run=run)
    executed = LabkitEngine.execute_notebook(
        notebook, "python3", progress_bar=False, session=session, journal=journal, **options
    )
    return [cell.metadata.papermill for cell in executed.cells], journal


@pytest.mark.parametrize(
    ("source", "options", "ran", "failed", "ending"),
    [
        ("passes", {}, [0, 1], False, ""),
        ("raises", {}, [0], True, ""),
        ("raises", {"allow_errors": True}, [0, 1], False, ""),
        ("raises", {"tags": ["raises-exception"]}, [0, 1], False, ""),
        ("raises", {"tags": ["skip-execution"]}, [1], None, ""),
        ("is slow", {}, [0], True, "timeout"),
        ("dies", {"allow_errors": True}, [0], True, "died"),
        ("exits", {}, [0], False, "left"),
        ("passes", {"total_timeout": -1}, [], False, "timeout"),
    ],
)
def test_a_cell_decides_whether_the_next_one_runs(source, options, ran, failed, ending):
    (first, _), journal = execute(source, "passes", **options)
    assert [index for index, _ in journal.outcomes] == ran
    assert (first.exception, journal.ending) == (failed, ending)


def test_cells_are_timed_and_their_errors_recorded():
    cells, journal = execute("raises", "is slow", allow_errors=True)
    assert all(cell.start_time and cell.end_time for cell in cells)
    assert (journal.errors, journal.interrupted) == ([0, 1], [1])


def test_a_cell_has_the_shorter_of_its_own_limit_and_the_rest_of_the_total():
    limits = []
    execute("passes", execution_timeout=5, total_timeout=1000, limits=limits)
    execute("passes", execution_timeout=5000, total_timeout=1000, limits=limits)
    assert limits[0] == 5 < limits[1] <= 1000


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
