"""A command that runs in a Git hook leaves the hook's repository alone."""

import shutil
import subprocess

import pytest

from labkit.lessons.copy.git_commands import ignored_files


@pytest.mark.skipif(not shutil.which("git"), reason="needs git")
def test_publishing_from_a_hook_does_not_change_its_repository(tmp_path, monkeypatch):
    repository, out = tmp_path / "course", tmp_path / "out"
    subprocess.run(
        ["git", "init", "-q", "--separate-git-dir=git", repository], cwd=tmp_path, check=True
    )
    config = (tmp_path / "git/config").read_text()
    out.mkdir()
    (out / ".gitignore").write_text("*.csv\n")
    monkeypatch.setenv("GIT_DIR", str(tmp_path / "git"))
    assert ignored_files(out, ["a.csv", "a.md"]) == ["a.csv"]
    assert (tmp_path / "git/config").read_text() == config
