"""One pipeline calls the stages around a cell, in the order of their slots."""

import re
from pathlib import Path

import pytest
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

import labkit
from labkit.lessons.cells.pipeline import Slot, Stage, pipeline_of
from labkit.lessons.cells.rejection import NotRunError


@pytest.fixture
def shell(tmp_path, monkeypatch):
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    InteractiveShell.clear_instance()
    shell = InteractiveShell.instance(config=Config(HistoryManager={"enabled": False}))
    shell.user_ns["log"] = []
    yield shell
    InteractiveShell.clear_instance()


class Logger(Stage):
    def __init__(self, shell, slot, action=lambda cell: None):
        self.slot, self.log, self.action = slot, shell.user_ns["log"], action
        pipeline_of(shell).add(self)

    def start_cell(self, cell):
        self.log.append(f"start {self.slot.name}")
        self.action(cell)

    def finish_cell(self, cell):
        self.log.append(f"finish {self.slot.name}")


@pytest.mark.parametrize("prefix", ["", "%%capture\n", "get_ipython().run_cell('')\n"])
def test_each_stage_sees_a_cell_once_and_in_order_whenever_it_was_added(shell, prefix):
    log = Logger(shell, Slot.CHAPTER).log
    Logger(shell, Slot.EXAM, lambda cell: cell.cleanup.callback(log.append, "cleanup"))
    shell.run_cell(f"{prefix}log.append('cell')")
    assert ", ".join(log) == "start EXAM, start CHAPTER, cell, finish EXAM, finish CHAPTER, cleanup"


def test_a_stage_that_raises_is_reported_and_stops_no_other(shell, capsys):
    Logger(shell, Slot.EXAM, lambda cell: 1 / 0)
    log = Logger(shell, Slot.CHAPTER).log
    assert shell.run_cell("pass").success
    assert "start CHAPTER" in log
    assert "ZeroDivisionError" in capsys.readouterr().out


def test_a_rejection_stops_only_its_own_cell(shell):
    log = Logger(shell, Slot.EXAM, lambda cell: setattr(cell, "rejection", NotRunError("no"))).log
    assert not shell.run_cell("log.append('first')").success
    pipeline_of(shell).remove(Slot.EXAM)
    shell.run_cell("log.append('second')")
    assert log == ["start EXAM", "finish EXAM", "second"]


def test_only_the_pipeline_and_the_views_hook_into_ipython():
    root = Path(labkit.__file__).parent
    hook = re.compile(rb'_run_cell"|events\.callbacks|(?:ast|input)_transformers')
    users = [
        path.relative_to(root) for path in root.rglob("*.py") if hook.search(path.read_bytes())
    ]
    assert [str(path) for path in users if path.parts[0] != "views"] == [
        "lessons/cells/pipeline.py"
    ]
