"""A temporary lab is deleted when its owner is done with it, and no other lab is."""

import io
import os
import runpy
import subprocess
import sys
from types import SimpleNamespace

import pytest

from labkit.grading.sandbox import temporary_lab


def run_watcher(monkeypatch, directory, status=0):
    """Run the watcher, and return each command's arguments and LABKIT_HOME."""
    pipe, commands = io.BytesIO(b"until the owner ends"), []

    def run(command, env, **_):
        assert pipe.read() == b""
        commands.append((command[-2:], env["LABKIT_HOME"]))
        return SimpleNamespace(returncode=status, stderr="a process remains")

    monkeypatch.setattr(sys, "argv", ["watcher", str(directory)])
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(buffer=pipe))
    monkeypatch.setattr(subprocess, "run", run)
    runpy.run_path(temporary_lab.__file__, run_name="__main__")
    return commands


@pytest.mark.parametrize("was_used", [True, False])
def test_a_lab_is_stopped_and_removed_after_its_owner_ends(tmp_path, monkeypatch, was_used):
    directory = tmp_path / "lab"
    (directory / "home" if was_used else directory).mkdir(parents=True)
    reset = (["reset", "--force"], str(directory / "home"))
    assert run_watcher(monkeypatch, directory) == ([reset] if was_used else [])
    assert not directory.exists()


def test_a_lab_that_cannot_be_stopped_keeps_its_records(tmp_path, monkeypatch):
    (tmp_path / "home").mkdir()
    with pytest.raises(SystemExit, match="a process remains"):
        run_watcher(monkeypatch, tmp_path, status=1)
    assert (tmp_path / "home").exists()


def test_a_lab_is_gone_when_its_block_ends():
    with temporary_lab.temporary_lab() as environment:
        directory = os.path.dirname(environment["LABKIT_HOME"])
        assert os.path.isdir(directory)
    assert not os.path.exists(directory)


def test_a_lab_is_removed_later_only_if_its_watcher_is_gone_too(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    (tmp_path / "labkit-nb-0-killed").mkdir()  # no process has the ID 0
    lab = temporary_lab.TemporaryLab()
    # An owner in another PID namespace seems to have ended, but its watcher has the lock.
    watched = lab.directory.rename(tmp_path / "labkit-nb-0-watched")
    assert temporary_lab.remove_abandoned_labs() == []
    assert list(tmp_path.iterdir()) == [watched]
    watched.rename(lab.directory)
    lab.close()
