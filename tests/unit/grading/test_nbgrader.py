"""Under nbgrader, each notebook runs in a temporary lab (docs/grading.md)."""

import os
import subprocess
import tempfile
from pathlib import Path
from unittest.mock import MagicMock, patch

import pytest

from labkit.grading import nbgrader


@pytest.fixture
def start_watcher(tmp_path, monkeypatch):
    """Replace the process that removes a lab, and give the test an environment of its own."""
    monkeypatch.setenv("DOCKER_HOST", "unix:///users/own.sock")
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(nbgrader, "_labs", [])
    monkeypatch.setattr(subprocess, "Popen", popen := MagicMock())
    popen.return_value.communicate.return_value = (None, b"")
    with patch.dict(os.environ):
        yield popen


def test_neither_a_notebook_nor_its_cleanup_reaches_the_users_own_lab(start_watcher):
    folder = nbgrader.own_lab()
    assert os.environ["DOCKER_HOST"] == f"unix://{folder}/run/docker.sock"
    assert Path(os.environ["LABKIT_ANSWERS"]).parent == folder
    for environment in (os.environ, start_watcher.call_args.kwargs["env"]):
        assert "own.sock" not in environment["DOCKER_HOST"]
        for name in ("LABKIT_HOME", "LABKIT_RUN"):
            assert Path(environment[name]).parent == folder


@pytest.mark.usefixtures("start_watcher")
def test_a_new_lab_waits_for_that_of_a_finished_notebook(tmp_path, monkeypatch):
    finished = tmp_path / "labkit-nb-0-x"  # no process has the ID 0
    finished.mkdir()
    monkeypatch.setattr("labkit.base.polling.time.sleep", lambda _: finished.rmdir())
    nbgrader.own_lab()
    assert not finished.exists()
