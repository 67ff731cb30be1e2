"""A course opens from the repositories that instructors make without a hosting service."""

import functools
import os
import shutil
import subprocess
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from labkit.base.errors import CommandError
from labkit.lessons.copy.git_commands import clone, newer_remote

pytestmark = [pytest.mark.long, pytest.mark.skipif(not shutil.which("git"), reason="needs git")]


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True, capture_output=True)


def push(branch, text):
    shell(f"""
        cd work; echo {text} >week; git add -A
        git -c user.name=a -c user.email=a@a.test commit -m a
        git push ../course.git HEAD:refs/heads/{branch}; git -C ../course.git update-server-info
    """)


@pytest.fixture(params=["path", "web"])
def url(request, tmp_path, monkeypatch):
    """The address of an empty bare repository whose default branch is `master`."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    shell("git init work; git init --bare -b master course.git")
    if request.param == "path":
        yield str(tmp_path / "course.git")
        return
    handler = functools.partial(SimpleHTTPRequestHandler, directory=tmp_path)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}/course.git"
        server.shutdown()


@pytest.mark.parametrize("branches", ["master", "main", "term", "draft main", "main master"])
def test_the_default_branch_or_else_main_or_the_only_one_is_opened(url, tmp_path, branches):
    for branch in branches.split():
        push(branch, branch)
    clone(url, tmp_path / "copy")
    assert (tmp_path / "copy/week").read_text() == f"{branch}\n"
    assert newer_remote(tmp_path / "copy") == ""
    push(branch, "later")
    assert newer_remote(tmp_path / "copy") == url


def test_a_repository_without_a_branch_to_open_is_explained(url, tmp_path):
    with pytest.raises(CommandError) as empty:
        clone(url, tmp_path / "first")
    expected = "update-server-info" if url.startswith("http") else "no commits"
    assert expected in f"{empty.value.message} {empty.value.hint}"
    push("spring", "1")
    push("autumn", "2")
    with pytest.raises(CommandError, match="several branches"):
        clone(url, tmp_path / "second")


@pytest.mark.chown
@pytest.mark.parametrize("url", ["path"], indirect=True)
@pytest.mark.parametrize("scheme", ["", "file://"])
def test_another_users_repository_opens_and_runs_none_of_its_code(url, tmp_path, scheme):
    push("main", "1")
    shell(f"""
        git -C course.git config uploadpack.packObjectsHook 'touch {tmp_path}/ran;'
        git -C course.git config core.fsmonitor 'touch {tmp_path}/ran;'
        chown -R 65534 course.git
    """)
    clone(scheme + url, tmp_path / "copy")
    assert (tmp_path / "copy/week").exists()
    assert newer_remote(tmp_path / "copy") == ""
    assert not (tmp_path / "ran").exists()
