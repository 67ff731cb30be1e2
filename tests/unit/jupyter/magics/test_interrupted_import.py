"""The stop button never leaves a module half imported."""

import importlib
import signal
import sys
import time

import pytest

from labkit.client.selection import Selection
from labkit.commands.surface import Table
from labkit.jupyter.magics.line import Interrupted, NotebookKernel
from labkit.jupyter.magics.results import Rows
from labkit.jupyter.magics.session import KernelSession


def test_an_interrupt_acts_once_the_import_has_finished(tmp_path, monkeypatch):
    source = "import signal\nsignal.raise_signal(signal.SIGINT)\nis_complete = True\n"
    (tmp_path / "interrupted_module.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    reached = []

    def work(_surface):
        reached.append(importlib.import_module("interrupted_module").is_complete)
        time.sleep(30)
        reached.append("the end")
        return 0

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(Interrupted):
            NotebookKernel(None, KernelSession(), Selection.from_environment()).guard(
                work, keep=True
            )
    finally:
        signal.signal(signal.SIGINT, previous)
        sys.modules.pop("interrupted_module", None)
    assert reached == [True]


def test_an_interrupt_of_a_chart_acts_once_matplotlib_is_imported(tmp_path, monkeypatch):
    source = "import signal\nsignal.raise_signal(signal.SIGINT)\nis_complete = True\n"
    (tmp_path / "matplotlib.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(sys.modules, "matplotlib", None)  # restores or removes it afterwards
    del sys.modules["matplotlib"]
    rows = Rows(Table.aligned(("NAME", "SIZE"), [("a", "1MB")], []))
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            rows.plot()
    finally:
        signal.signal(signal.SIGINT, previous)
    assert sys.modules["matplotlib"].is_complete
