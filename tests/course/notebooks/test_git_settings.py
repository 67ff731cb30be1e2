"""Chapter 26 releases through Git, whatever its user has configured, and changes none of that."""

import subprocess

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.progress.store import parts_done
from tests.support.learners.learner import Learner
from tests.support.learners.terminal_learner import TerminalLearner

# There is no identity, and each of these would break a commit, a push or the hook.
SETTINGS = """\
[user]
useConfigOnly = true
[init]
defaultBranch = trunk
[core]
hooksPath = {hooks}
autocrlf = true
editor = false
[commit]
gpgSign = true
[push]
gpgSign = true
[protocol "file"]
allow = never
[safe]
bareRepository = explicit
"""


def files_in(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.parametrize("kind", [Learner, TerminalLearner])
def test_the_users_settings_and_repository_play_no_part(kind, lab, tmp_path, monkeypatch):
    settings = tmp_path / "config/git"
    (settings / "hooks").mkdir(parents=True)
    hook = settings / "hooks/pre-commit"
    hook.write_text(f"#!/bin/sh\ntouch {settings}/has-run\nexit 1\n")
    hook.chmod(0o700)
    (settings / "config").write_text(SETTINGS.format(hooks=hook.parent))
    (settings / "ignore").write_text("*.sh\n")
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    folder = copy_course(tmp_path / "course").folder
    monkeypatch.setenv("XDG_CONFIG_HOME", str(settings.parent))
    if kind is Learner:  # a terminal keeps what its user has exported
        monkeypatch.setenv("GIT_DIR", str(tmp_path / ".git"))
    before = files_in(settings) | files_in(tmp_path / ".git")

    learner = kind(lab, folder / "notebooks", "26", plain=True)
    learner.only_model_answers = True
    assert learner.walk(3) == [], learner.report()
    assert learner.lesson.parts[2].id in parts_done("26")
    assert files_in(settings) | files_in(tmp_path / ".git") == before
