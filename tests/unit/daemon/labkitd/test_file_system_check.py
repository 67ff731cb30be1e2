"""A home that lacks what images need is named, with a directory that has it."""

import errno
import os
from unittest.mock import Mock

import pytest

from labkit.daemon.labkitd import file_system_check
from labkit.daemon.labkitd.status import file_system_warnings

pytestmark = pytest.mark.root


@pytest.fixture
def paths(lab_paths, tmp_path, monkeypatch):
    monkeypatch.setattr(file_system_check, "_LOCAL_DIRECTORIES", [tmp_path / "absent", tmp_path])
    lesson = lab_paths.lesson("chapter-09")
    lesson.host_data().mkdir(parents=True)
    return lesson


def refuse_in_home(monkeypatch, paths, name):
    original = getattr(os, name)

    def call(fd, *arguments):
        if os.readlink(f"/proc/self/fd/{fd}").startswith(str(paths.home)):
            raise PermissionError(errno.EPERM, "Operation not permitted")
        return original(fd, *arguments)

    monkeypatch.setattr(os, name, call)


def test_a_local_disk_has_everything_and_keeps_no_trace(paths):
    assert file_system_check.examine_file_system(paths).ok
    assert os.listdir(paths.host_data()) == []


def test_a_home_without_owners_counts_as_one_id(paths, tmp_path, monkeypatch):
    refuse_in_home(monkeypatch, paths, "fchown")
    problem, effect = file_system_warnings(paths, Mock())
    assert f"{paths.own.home} does not support file owners:" in problem
    assert f"LABKIT_HOME={tmp_path}/labkit-$USER" in problem
    assert effect.startswith("one user id only: a container's non-root user runs as ID 0")


def test_a_home_without_extended_attributes_cannot_mark_deletions(paths, monkeypatch):
    refuse_in_home(monkeypatch, paths, "setxattr")
    (problem,) = file_system_warnings(paths, Mock())
    assert "does not support markers for deleted files:" in problem
