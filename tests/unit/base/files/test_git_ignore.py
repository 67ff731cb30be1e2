"""Git's rules are read as Git reads them."""

import subprocess

from labkit.base.files.git_environment import git_environment
from labkit.base.files.git_ignore import IgnoreRules

RULES = {
    ".gitignore": "*.key\r\n!public.key\r\nbuild/\r\n!build/kept\r\n/top\r\nbad\\\n",
    ".git/info/exclude": "mine\n",
    "work/app/.gitignore": "\ufeff!a.key\n/local\ndata/*\n!data/.keep\n",
}
PATHS = "a.key public.key build/kept top mine app/a.key app/b.key app/local app/src/local app/build"


def test_the_verdicts_are_those_of_git(tmp_path):
    environment = git_environment() | {"HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path)}
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, env=environment, check=True)
    paths = [*PATHS.split(), "app/data/.keep", "app/data/db"]
    for name, text in (RULES | {f"work/{path}": "" for path in paths}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text, "utf-8")
    command = ["git", "check-ignore", *paths]
    expected = subprocess.check_output(command, cwd=tmp_path / "work", env=environment, text=True)
    rules = IgnoreRules(tmp_path / "work")
    assert list(filter(rules.ignored_as, paths)) == expected.split()
    assert rules.ignored_as("build/kept") == "build/"


def test_a_repository_that_ignores_the_whole_directory_singles_out_nothing(tmp_path):
    (tmp_path / ".git").mkdir()
    (tmp_path / ".gitignore").write_text("*")
    (tmp_path / "work").mkdir()
    (tmp_path / "work/.gitignore").write_text("password")
    rules = IgnoreRules(tmp_path / "work")
    assert (rules.ignored_as("app.py"), rules.ignored_as("password")) == ("", "password")
