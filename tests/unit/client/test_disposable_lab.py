"""A disposable lab inherits nothing. It is deleted when its owner is done, and no other lab is."""

import io
import sys
from types import SimpleNamespace

import pytest

from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.client import disposable_lab, shutdown
from labkit.client.disposable_lab import DisposableLab, remove_abandoned_labs
from labkit.client.inherited import for_lesson
from labkit.client.selection import TARGET_VARIABLES, Selection
from labkit.records.labs.labs import all_labs, lab_of

ELSEWHERE = "elsewhere"


@pytest.fixture
def own(short_tmp):
    return LabPaths(short_tmp / "home", short_tmp / "run")


@pytest.fixture
def watch(monkeypatch, short_tmp):
    """Return a function that runs the watcher, and returns the labs that it has stopped."""
    pipe, stopped = io.BytesIO(b"until the owner ends"), []

    def take_down(paths, *, remove_data):
        assert (pipe.read(), remove_data) == (b"", True)
        stopped.append(paths)

    def run(paths, directory=short_tmp):
        disposable_lab._watch(paths, directory)
        return stopped

    monkeypatch.setattr(sys, "stdin", SimpleNamespace(buffer=pipe))
    monkeypatch.setattr(shutdown, "take_down", take_down)
    return run


@pytest.mark.parametrize("is_lesson", [False, True])
def test_no_setting_leads_out_of_the_lab(own, monkeypatch, tmp_path, is_lesson):
    for name in (*TARGET_VARIABLES, "SET_ASIDE_KUBECONFIG", "COMPOSE_FILE", "DOCKER_BUILDKIT"):
        monkeypatch.setenv(name, ELSEWHERE)
    user = Selection.from_environment().in_lab(own)
    with DisposableLab.for_lesson(user, "x", tmp_path) if is_lesson else DisposableLab() as lab:
        environment = lab.environment()
    assert ELSEWHERE not in environment.values()
    assert environment["DOCKER_HOST"] == f"unix://{lab.paths.docker_socket}"
    assert environment["KUBECONFIG"] == str(lab.paths.kubeconfig)
    assert Selection.from_environment(environment) == lab.selection
    has_logins = lab.selection.engine.config_dir == user.engine.config_dir
    assert has_logins == is_lesson


def test_no_lesson_brings_back_the_users_defaults(monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_ENGINE", "inherit")
    with DisposableLab() as lab:
        selection = Selection.from_environment(lab.environment())
    assert for_lesson(selection) == (selection, "")
    assert selection.outside_lesson() == selection


def test_a_lab_is_stopped_with_its_lessons_after_its_owner_ends(own, watch, short_tmp):
    lesson = lab_of("chapter:05", short_tmp, own)
    assert watch(own) == [lesson.paths, own.separate, own]
    assert not own.home.parent.exists()


def test_a_lessons_lab_goes_without_the_users_others(own, short_tmp):
    kept = lab_of("chapter:05", short_tmp, own)
    with DisposableLab.for_lesson(Selection(own), "chapter:05", short_tmp) as lab:
        assert lab_of("chapter:05", short_tmp, lab.paths).paths == lab.paths
    assert all_labs(own) == [kept]
    assert not lab.paths.home.exists()


def test_a_lab_that_cannot_be_stopped_keeps_its_records(own, watch, monkeypatch):
    def take_down(_paths, **_):
        raise SystemFailure("a process remains")

    own.prepare()
    monkeypatch.setattr(shutdown, "take_down", take_down)
    with pytest.raises(SystemExit, match="a process remains"):
        watch(own)
    assert own.home.exists()


def test_a_lab_is_gone_when_its_block_ends(capsys):
    with DisposableLab() as lab:
        assert lab.directory.is_dir()
    assert not lab.directory.exists()
    assert not capsys.readouterr().err


def test_a_lab_is_removed_later_only_if_its_watcher_is_gone_too(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    (tmp_path / "labkit-nb-0-killed").mkdir()  # no process has the ID 0
    with DisposableLab() as lab:
        # An owner in another PID namespace seems to have ended, but its watcher has the lock.
        watched = lab.directory.rename(tmp_path / "labkit-nb-0-watched")
        assert remove_abandoned_labs() == []
        assert list(tmp_path.iterdir()) == [watched]
        watched.rename(lab.directory)
