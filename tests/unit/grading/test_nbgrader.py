"""Under nbgrader "each notebook gets an empty lab that goes when it ends" (docs/grading.md)."""

import io
import os
import runpy
import subprocess
import sys
import tempfile
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from labkit.grading import nbgrader


@pytest.fixture
def start_watcher(tmp_path, monkeypatch):
    """Replace the process that removes a lab, and give the test an environment of its own."""
    monkeypatch.setattr(os, "environ", {"DOCKER_HOST": "unix:///users/own.sock"})
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(nbgrader, "_watchers", [])
    monkeypatch.setattr(subprocess, "Popen", popen := MagicMock())
    return popen


def test_neither_a_notebook_nor_its_cleanup_reaches_the_users_own_lab(start_watcher):
    folder = nbgrader.own_lab()
    for environment in (os.environ, start_watcher.call_args.kwargs["env"]):
        assert "DOCKER_HOST" not in environment
        for name in ("LABKIT_HOME", "LABKIT_RUN", "LABKIT_ANSWERS"):
            assert Path(environment[name]).parent == folder


@pytest.mark.usefixtures("start_watcher")
def test_a_new_lab_waits_for_that_of_a_finished_notebook(tmp_path, monkeypatch):
    finished = tmp_path / "labkit-nb-0-x"  # no process has the ID 0
    finished.mkdir()
    monkeypatch.setattr("labkit.base.polling.time.sleep", lambda _: finished.rmdir())
    nbgrader.own_lab()
    assert not finished.exists()


@pytest.mark.parametrize("was_used", [True, False])
def test_a_lab_is_stopped_and_removed_after_its_notebook_ends(tmp_path, monkeypatch, was_used):
    def run(command, **_):
        assert pipe.read() == b""
        commands.append(command[-1])

    folder, pipe, commands = tmp_path / "lab", io.BytesIO(b"until the notebook ends"), []
    (folder / "home" if was_used else folder).mkdir(parents=True)
    monkeypatch.setattr(sys, "argv", ["watcher", str(folder)])
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(buffer=pipe))
    monkeypatch.setattr(subprocess, "run", run)
    runpy.run_path(nbgrader.__file__, run_name="__main__")
    assert (commands, folder.exists()) == (["down"] if was_used else [], False)
