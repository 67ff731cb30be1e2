"""The commit over which a project is released."""

import subprocess

import pytest

from labkit.base.files.git_environment import git_environment
from labkit.practice.project.assessment.history import History, export, history_of


def commit(repository, files):
    """Commit files, and return the commit's short name."""
    for name, text in files.items():
        (repository / name).parent.mkdir(exist_ok=True)
        (repository / name).write_text(text)
    author = "-c user.name=A -c user.email=a@b.test -c commit.gpgSign=false"
    script = f"git init -q && git add -A && git {author} commit -qm c && git rev-parse --short HEAD"
    command = ["sh", "-c", script]
    return subprocess.check_output(
        command, cwd=repository, env=git_environment(), text=True
    ).strip()


@pytest.fixture
def project(tmp_path):
    (tmp_path / "repository/api").mkdir(parents=True)
    return tmp_path / "repository/api"


def test_the_earlier_version_is_the_last_one_that_differs(project):
    assert "no commit" in history_of(project, "").obstacle
    first = commit(project.parent, {"api/app": "1"})
    assert "no earlier commit" in history_of(project, "").obstacle
    commit(project.parent, {"api/app": "2"})
    last = commit(project.parent, {"other/app": "3", "api/labkit.toml": ""})
    assert history_of(project, "") == History(last, first)
    (project / "report.html").touch()
    assert history_of(project, "") == History(last, first)
    (project / "app").write_text("4")
    assert history_of(project, "") == History(f"{last} with uncommitted changes", last)
    assert history_of(project, "HEAD~2").earlier == first


def test_a_shallow_clone_is_told_from_a_first_commit(project, tmp_path):
    commit(project.parent, {"api/app": "1"})
    assert not history_of(project, "").is_cut_off
    commit(project.parent, {"api/app": "2"})
    command = ["git", "clone", "-q", "--depth=1", project.parent.as_uri(), tmp_path / "clone"]
    subprocess.run(command, env=git_environment(), check=True)
    history = history_of(tmp_path / "clone/api", "")
    assert history.is_cut_off
    assert "git fetch --unshallow" in history.obstacle


def test_the_export_has_the_commit_with_todays_description_and_ignored_files(project, tmp_path):
    (project / "link").symlink_to("/etc/passwd")
    files = {".gitignore": "db.env", "api/app": "1", "api/labkit.toml": "old"}
    first = commit(project.parent, files)
    commit(project.parent, {"api/app": "2", "api/new.sql": "", "api/labkit.toml": "new"})
    (project / "db.env").write_text("A=1")
    export(project, first, project, tmp_path / "earlier")
    exported = {path.name: path.read_text() for path in (tmp_path / "earlier").iterdir()}
    assert exported == {"app": "1", "labkit.toml": "new", "db.env": "A=1"}
