"""The scripts that stand for labkit's clients in a shell line."""

import subprocess

from labkit.base.lab.paths import LabPaths
from labkit.commands.lab import shell


def test_an_interrupt_during_startup_prints_no_traceback(lab_paths, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(lab_paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab_paths.run))
    monkeypatch.setattr(shell, "_PROGRAMS", {"stopped": "raise KeyboardInterrupt", "buggy": "1/0"})
    directory = shell.wrappers_without((), LabPaths.from_environment())
    stopped, buggy = (
        subprocess.run([directory / name], capture_output=True, text=True, check=False)
        for name in ("stopped", "buggy")
    )
    assert stopped.returncode != 0
    assert stopped.stderr == ""
    assert "ZeroDivisionError" in buggy.stderr
