"""A move that is killed leaves the lab as it was or as it was meant to be, never a mixture."""

import io
import itertools
import os

import pytest

from labkit import cli
from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.lab import lab_state, move_error
from labkit.daemon.uml import migration_commit, state_stream

pytestmark = pytest.mark.long

OLD = {"hosts/default/old": "", "swarm-2/control.json": "", "nodes.json": "old", "disk": "old"}
NEW = {"hosts/default/new": "", "nodes.json": "new", "any-name/control.json": ""}
OTHERS = {"etc/daemon.json": "{}", "answers/01.json": "[]", "registry/blob": "", "swarming": ""}


def make(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def read_tree(folder):
    return {str(f.relative_to(folder)): f.read_text() for f in folder.rglob("*") if f.is_file()}


def test_a_move_killed_at_any_step_is_whole_or_undone(tmp_path, monkeypatch):
    rename = os.rename
    for allowed in itertools.count():
        home = tmp_path / str(allowed)
        make(home, OLD | OTHERS)
        make(home / migration_commit.ARRIVING, NEW)
        left = iter(range(allowed))
        with monkeypatch.context() as patched:
            patched.setattr(os, "rename", lambda *both, left=left: (next(left), rename(*both)))
            try:
                migration_commit.commit(home)
                migration_commit.finish(home)
                break
            except StopIteration:
                pass
        migration_commit.finish(home)
        assert read_tree(home) == (NEW if allowed else OLD) | OTHERS
    assert allowed > len(OLD) + len(NEW)
    assert read_tree(home) == NEW | OTHERS


def test_only_lab_state_is_sent(tmp_path):
    make(tmp_path / "old", NEW | OTHERS | {"hosts/default/anchor.json": "{}"})
    (tmp_path / "new").mkdir()
    stream = io.BytesIO()
    state_stream.send(tmp_path / "old", stream)
    state_stream.receive(io.BytesIO(stream.getvalue()), tmp_path / "new")
    assert read_tree(tmp_path / "new") == NEW


def test_files_that_are_not_lab_state_are_refused_on_receipt(tmp_path, monkeypatch):
    make(tmp_path / "old", {"etc/daemon.json": "{}"})
    (tmp_path / "new").mkdir()
    stream = io.BytesIO()
    with monkeypatch.context() as patched:
        patched.setattr(state_stream, "is_state", lambda home, name: True)
        state_stream.send(tmp_path / "old", stream)
    with pytest.raises(InvalidParameter, match="etc is nothing"):
        state_stream.receive(io.BytesIO(stream.getvalue()), tmp_path / "new")


def test_a_lab_that_was_only_started_has_nothing_to_move(tmp_path):
    make(tmp_path, {"hosts/default/engine.sqlite": "", "hosts/default/docker/image.db": ""})
    assert not lab_state.has_state(tmp_path)
    make(tmp_path, {"hosts/default/docker/volumes/data/_data/file": ""})
    assert lab_state.has_state(tmp_path)


def test_a_failure_reason_reaches_the_waiting_process(capsys):
    move_error.write_move_error(Conflict("in use", hint="labkit down"))
    parsed = move_error.parse_move_error(b"a warning\n" + capsys.readouterr().err.encode())
    assert (parsed.message, parsed.hint) == ("in use", "labkit down")
    assert move_error.parse_move_error(b"Traceback\nMemoryError\n").message == "MemoryError"
    assert move_error.parse_move_error(b"").message == "it was interrupted"


@pytest.mark.parametrize("name", ["catalog/2026/photo.jpg", "robot/control.json", "hosts/list.txt"])
def test_a_move_takes_no_file_of_the_user_along(tmp_path, short_tmp, monkeypatch, capsys, name):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp))
    for path in (tmp_path / "hosts/default/docker/volumes/data", tmp_path / name):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    assert cli.main(["move", "--force", "own"]) == 1
    assert f"{name} along" in capsys.readouterr().err
    assert (tmp_path / name).exists()
