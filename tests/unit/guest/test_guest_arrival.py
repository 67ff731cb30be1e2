"""A move that is killed leaves the lab as it was or as it was meant to be, never a mixture."""

import io
import itertools
import os

import pytest

from labkit.base import labstate, movefailure
from labkit.base.errors import Conflict, InvalidParameter
from labkit.daemon.guest import arrival, homestream

OLD = {"hosts/default/old": "", "swarm-2/control.json": "", "nodes.json": "old", "disk": "old"}
NEW = {"hosts/default/new": "", "nodes.json": "new", "any-name/control.json": ""}
OTHERS = {"etc/daemon.json": "{}", "answers/01.json": "[]", "registry/blob": "", "swarming": ""}


def make(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def found(folder):
    return {str(f.relative_to(folder)): f.read_text() for f in folder.rglob("*") if f.is_file()}


def test_a_move_killed_at_any_step_is_whole_or_undone(tmp_path, monkeypatch):
    rename = os.rename
    for allowed in itertools.count():
        home = tmp_path / str(allowed)
        make(home, OLD | OTHERS)
        make(home / arrival.ARRIVING, NEW)
        left = iter(range(allowed))
        with monkeypatch.context() as patched:
            patched.setattr(os, "rename", lambda *both, left=left: (next(left), rename(*both)))
            try:
                arrival.commit(home)
                arrival.finish(home)
                break
            except StopIteration:
                pass
        arrival.finish(home)
        assert found(home) == (NEW if allowed else OLD) | OTHERS
    assert allowed > len(OLD) + len(NEW)
    assert found(home) == NEW | OTHERS


def test_only_what_the_lab_has_made_is_sent(tmp_path):
    make(tmp_path / "old", NEW | OTHERS | {"hosts/default/anchor.json": "{}"})
    (tmp_path / "new").mkdir()
    stream = io.BytesIO()
    homestream.send(tmp_path / "old", stream)
    homestream.receive(io.BytesIO(stream.getvalue()), tmp_path / "new")
    assert found(tmp_path / "new") == NEW


def test_nothing_else_is_taken(tmp_path, monkeypatch):
    make(tmp_path / "old", {"etc/daemon.json": "{}"})
    (tmp_path / "new").mkdir()
    stream = io.BytesIO()
    with monkeypatch.context() as patched:
        patched.setattr(homestream, "is_state", lambda home, name: True)
        homestream.send(tmp_path / "old", stream)
    with pytest.raises(InvalidParameter, match="etc is nothing"):
        homestream.receive(io.BytesIO(stream.getvalue()), tmp_path / "new")


def test_a_lab_that_was_only_started_has_nothing_to_move(tmp_path):
    make(tmp_path, {"hosts/default/engine.sqlite": "", "hosts/default/docker/image.db": ""})
    assert not labstate.has_state(tmp_path)
    make(tmp_path, {"hosts/default/docker/volumes/data/_data/file": ""})
    assert labstate.has_state(tmp_path)


def test_the_reason_of_a_failure_reaches_who_waits(capsys):
    movefailure.tell(Conflict("in use", hint="labkit down"))
    heard = movefailure.heard(b"a warning\n" + capsys.readouterr().err.encode())
    assert (heard.message, heard.hint) == ("in use", "labkit down")
    assert movefailure.heard(b"Traceback\nMemoryError\n").message == "MemoryError"
    assert movefailure.heard(b"").message == "it was interrupted"
