"""Small stores lose nothing to concurrent writers, oversized values, damage or a full disk."""

import errno
import json
import os
import stat
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from labkit import cli
from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.stored_file import lock_file, replace_file, replacing
from labkit.base.lab.paths import LabPaths
from labkit.client.kubeconfig import read_config
from labkit.client.selection import Selection
from labkit.commands import kubectl
from labkit.commands.docker.registry import credentials
from labkit.commands.surface import BufferSurface
from labkit.lessons.progress.store import (
    change_state,
    load_state,
    record_step,
    save_state,
    steps_done,
)
from labkit.practice.drills import session
from labkit.records.course.answers import MAX_BYTES, read_answers, record

pytestmark = pytest.mark.long


@pytest.fixture
def answers(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_ANSWERS", str(tmp_path / "answers.json"))
    return tmp_path / "answers.json"


def concurrently(function, count=24):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, map(str, range(count))))


def test_concurrent_processes_lose_no_answers(answers):
    code = "import labkit, sys\nfor n in range(60): labkit.answer(f'{sys.argv[1]}{n}', n)"
    writers = [subprocess.Popen([sys.executable, "-c", code, name]) for name in "ab"]
    assert [writer.wait() for writer in writers] == [0, 0]
    assert len(read_answers(answers)) == 120
    assert os.listdir(answers.parent) == [answers.name]


@pytest.mark.usefixtures("answers")
def test_concurrent_steps_are_all_recorded():
    concurrently(lambda step: record_step("01", step))
    assert len(steps_done("01")) == 24


@pytest.mark.usefixtures("answers")
def test_a_late_change_of_a_drill_keeps_other_changes_and_does_not_revive_it():
    loaded = {"seed": 1, "names": ["fault"], "hints": 0}
    save_state("drill", loaded)
    change_state("drill", loaded, recorded=True)
    change_state("drill", loaded, hints=1)
    assert load_state("drill") == {**loaded, "recorded": True, "hints": 1}
    save_state("drill", None)
    change_state("drill", loaded, hints=2)
    assert load_state("drill") == {}


@pytest.mark.parametrize("command", ["submit", "finish"])
def test_one_command_at_a_time_changes_the_exam(command, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    with session.build_lock(LabPaths.from_environment()):
        assert cli.main(["exam", command]) != 0
    assert "working on the exam" in capsys.readouterr().err


def test_concurrent_logins_are_all_stored(tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    concurrently(
        lambda n: credentials.store(
            credentials.Credentials(f"r{n}.invalid", "u", "p"), Selection.from_environment()
        )
    )
    assert len(json.loads((tmp_path / "config.json").read_text())["auths"]) == 24


def test_concurrent_changes_reach_a_linked_kubeconfig(tmp_path, lab_paths):
    link = tmp_path / "config"
    link.symlink_to("in-dotfiles")
    statuses = concurrently(
        lambda name: kubectl.main(
            ["config", "set-context", name],
            surface=BufferSurface(),
            cwd=tmp_path,
            selection=Selection(lab_paths, cluster={"KUBECONFIG": str(link)}),
        )
    )
    assert set(statuses) == {0}
    assert len(read_config(link)["contexts"]) == 24
    assert link.is_symlink()


def test_an_oversized_answer_is_refused_and_loses_nothing(answers):
    record("first", 1)
    with pytest.raises(InvalidParameter, match="1 MiB"):
        record("log", "x" * MAX_BYTES)
    record("third", 3)
    assert read_answers(answers) == {"first": 1, "third": 3}


def test_an_oversized_file_of_an_earlier_release_is_read_and_can_be_shortened(answers):
    answers.write_text(json.dumps({"first": 1, "log": "x" * MAX_BYTES}))
    assert read_answers(answers)["first"] == 1
    with pytest.raises(InvalidParameter) as refusal:
        record("third", 3)
    assert "'log'" in refusal.value.hint
    record("log", "short")
    assert read_answers(answers) == {"first": 1, "log": "short"}


def test_a_damaged_file_is_set_aside(answers):
    answers.write_text('{"first": 1,')
    record("second", 2)
    assert read_answers(answers) == {"second": 2}
    assert [path.read_text() for path in answers.parent.glob("*.damaged-*")] == ['{"first": 1,']


def test_a_full_disk_is_named_and_loses_nothing(answers, monkeypatch):
    def fail(descriptor):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    record("first", 1)
    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(SystemFailure, match="No space left"):
        record("second", 2)
    assert read_answers(answers) == {"first": 1}
    assert os.listdir(answers.parent) == [answers.name]


def test_a_replaced_file_keeps_its_permissions(tmp_path):
    path = tmp_path / "file"
    replace_file(path, "one")
    assert path.stat().st_mode & 0o777 == 0o600
    path.chmod(0o640)
    replace_file(path, "two")
    assert (path.read_text(), path.stat().st_mode & 0o777) == ("two", 0o640)


@pytest.mark.parametrize("target", ["other", "missing"])
def test_a_link_that_is_not_followed_is_replaced(tmp_path, target):
    path, other = tmp_path / "record", tmp_path / "other"
    other.write_text("theirs")
    path.symlink_to(target)
    replace_file(path, "ours", follow_symlinks=False)
    assert not path.is_symlink()
    assert (path.read_text(), other.read_text()) == ("ours", "theirs")
    assert sorted(os.listdir(tmp_path)) == ["other", "record"]


@pytest.mark.parametrize("create", [os.mkfifo, Path.touch])
def test_without_following_links_the_result_is_a_file_with_the_given_mode(tmp_path, create):
    path = tmp_path / "key"
    create(path)
    path.chmod(0o666)
    replace_file(path, "secret", follow_symlinks=False)
    assert path.lstat().st_mode == stat.S_IFREG | 0o600


def test_the_oci_runtime_starts_without_pathlib():
    code = (
        "import sys; sys.modules['pathlib'] = None; "
        "import labkit.host.isolation.oci.command, labkit.base.files.stored_file"
    )
    subprocess.run([sys.executable, "-c", code], check=True)


def test_a_lock_excludes_others_until_its_file_is_closed(tmp_path):
    with open(tmp_path / "lock", "a") as holder, open(tmp_path / "lock", "a") as other:
        assert lock_file(holder, on_wait=pytest.fail)
        assert not lock_file(other, timeout_s=0, on_wait=pytest.fail)
        assert not lock_file(other.fileno(), shared=True, timeout_s=0.02)
        assert lock_file(other, on_wait=holder.close)


def test_shared_locks_exclude_only_an_exclusive_one(tmp_path):
    with open(tmp_path / "lock", "a+") as first, open(tmp_path / "lock", "a+") as second:
        assert lock_file(first, shared=True)
        assert lock_file(second, shared=True, timeout_s=0)
        assert not lock_file(second, timeout_s=0)
        assert lock_file(second, timeout_s=30, on_wait=first.close)


@pytest.mark.parametrize("durable", [True, False])
def test_a_file_is_replaced_only_when_its_block_ends_well(tmp_path, durable):
    path = tmp_path / "record"
    replace_file(path, "old", mode=0o640, durable=durable)

    def interrupted():
        with replacing(path, durable=durable) as file:
            file.write(b"half")
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupted()
    with replacing(path, durable=durable) as file:
        file.write(b"new")
        file.flush()
        assert path.read_text() == "old"
    assert (path.read_text(), path.stat().st_mode & 0o777) == ("new", 0o640)
    assert os.listdir(tmp_path) == ["record"]
