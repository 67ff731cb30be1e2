"""Machines and folders that do not let the lab be: each says what is wrong and what to try."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab


@pytest.fixture
def folder() -> Iterator[Path]:
    path = Path(tempfile.mkdtemp(prefix="lkw", dir="/tmp"))
    yield path
    shutil.rmtree(path, ignore_errors=True)


def _start(lab: Lab, *args: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "labkit.daemon", "--detach", *args],
        env=lab.env, capture_output=True, text=True, timeout=30, check=False,
    )  # fmt: skip


def test_a_hollow_lab_pulls_and_creates_but_starts_nothing(folder: Path) -> None:
    if shutil.which("docker") is None:
        pytest.skip("the docker client is not installed")
    lab = Lab(folder)
    assert _start(lab, "--mode", "hollow").returncode == 0
    try:
        lab.ok("pull", "-q", "busybox")
        before = set(os.listdir("/proc"))
        result = lab.docker("run", "--name", "husk", "busybox", "sleep", "1d")
        assert result.returncode == 125
        assert "cannot start a process: this lab runs without containers" in result.stderr
        assert lab.ok("ps", "-a", "--format", "{{.Names}} {{.State}}") == "husk created\n"
        status, answer = lab.request("POST", "/v1/boxes", {"name": "box"}, lab=True)
        assert (status, "without containers" in answer["message"]) == (501, True)
        _, status_body = lab.request("GET", "/v1/status", lab=True)
        assert status_body["mode"] == "hollow"
        assert not any(
            b"sleep\x001d" in _command_line(pid) for pid in set(os.listdir("/proc")) - before
        )
    finally:
        lab.request("POST", "/v1/shutdown", {"stop_containers": True}, lab=True)
    assert not [line for line in lab.leftovers() if not line.startswith(("process", "file"))]


def _command_line(pid: str) -> bytes:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""


def test_a_folder_that_is_not_ours_is_refused(folder: Path) -> None:
    lab = Lab(folder)
    lab.paths.run.mkdir(mode=0o755)
    if os.geteuid() == 0:
        os.chown(lab.paths.run, 65534, 65534)
    else:
        lab.paths.run.rmdir()
        lab.paths.run.symlink_to("/tmp")
    result = _start(lab)
    assert result.returncode != 0
    assert f"refusing {lab.paths.run}: it is not a directory owned by you" in result.stderr
    assert "try:" in result.stderr


def test_a_home_that_cannot_be_created_is_reported(folder: Path) -> None:
    (folder / "home").write_text("a file is in the way")
    result = _start(Lab(folder))
    assert result.returncode != 0
    assert "labkitd: " in result.stderr
    assert str(folder / "home") in result.stderr
    assert "Traceback" not in result.stderr


def test_too_long_socket_paths_are_refused_with_a_hint(folder: Path) -> None:
    lab = Lab(folder / ("x" * 100))
    result = _start(lab)
    assert result.returncode != 0
    assert "the path is too long for a unix socket" in result.stderr
    assert "LABKIT_RUN" in result.stderr


def test_a_mode_this_machine_does_not_have_is_refused(folder: Path) -> None:
    other = "rootless" if os.geteuid() == 0 else "rootful"
    lab = Lab(folder)
    result = subprocess.run(
        [sys.executable, "-m", "labkit.daemon", "--mode", other],
        env=lab.env, capture_output=True, text=True, timeout=30, check=False,
    )  # fmt: skip
    assert result.returncode != 0
    assert f"cannot run in {other} mode" in result.stderr
    assert not lab.leftovers()
