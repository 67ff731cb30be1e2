"""`cp` with the real client and with ours: the same files at the same places, whatever is spelt."""

from __future__ import annotations

import io
import os
import shutil
from pathlib import Path

import pytest

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker_cli import main
from labkit.commands.surface import BufferSurface
from tests.lab.conftest import Lab

pytestmark = pytest.mark.skipif(shutil.which("docker") is None, reason="no docker client here")

IN_THE_BOX = """
rm -rf /t; mkdir -p /t/old /t/d/s; cd /t; echo 1 > d/f; ln -s d ld; ln -s nowhere dead
echo file > file; ln -s file lfile; ln -s old lold
"""
OUT = """
c1:/t/. new
c1:/t/. old
c1:/t/d/. new
c1:/t/d/. .
c1:/t/d new
c1:/t/d/ old
c1:/t/ld new
c1:/t/ld/ new
-L c1:/t/ld old
-L c1:/t/ld new
c1:/t/d/f old
c1:/t/d/f lreg
c1:/t/d/f no/where
c1:/t/d reg
c1:/t/d/f pipe
"""
IN = """
src c1:/t/new
src c1:/t/old
src/. c1:/t/src
src/. c1:/t/old
src/ c1:/t/lold
. c1:/t/old
. c1:/t/new
link c1:/t/old
link/ c1:/t/old
link/. c1:/t/old
-L link c1:/t/old
reg c1:/t/dead
reg c1:/t/lfile
reg c1:/t/new/
reg c1:t/old/
reg c1:/t/file
- c1:/t/file
"""


def _fresh(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    (folder / "old").mkdir(parents=True)
    (folder / "src/sub").mkdir(parents=True)
    (folder / "src/a").write_text("a")
    (folder / "reg").write_text("reg")
    (folder / "link").symlink_to("src")
    (folder / "lreg").symlink_to("reg")


def _tree(folder: Path) -> list[tuple[str, str]]:
    """Every name with what it is."""
    entries = []
    for path in sorted(folder.rglob("*")):
        if path.is_symlink():
            description = f"-> {os.readlink(path)}"
        else:
            description = path.read_text() if path.is_file() else oct(path.stat().st_mode)
        entries.append((str(path.relative_to(folder)), description))
    return entries


def _ours(lab: Lab, folder: Path, args: list[str]) -> int:
    client = Client.of_lab(Selection(lab.paths))
    try:
        surface = BufferSurface(stdin=io.BytesIO(b""))
        return main(["cp", *args], client=client, surface=surface, cwd=folder)
    finally:
        client.close()


def _theirs(lab: Lab, folder: Path, args: list[str], monkeypatch: pytest.MonkeyPatch) -> int:
    with monkeypatch.context() as patch:
        patch.chdir(folder)
        return lab.docker("cp", *args).returncode


def test_both_clients_copy_the_same_files_out_of_a_container(
    clean_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clean_lab.ok("run", "--name", "c1", "busybox", "sh", "-c", IN_THE_BOX)
    folder = tmp_path / "here"
    for line in OUT.strip().splitlines():
        outcomes = []
        for is_ours in (False, True):
            _fresh(folder)
            os.mkfifo(folder / "pipe")
            if line.endswith("pipe") and not is_ours:
                outcomes.append((1, _tree(folder)))  # the real client puts a file in its place
                continue
            tokens = line.split()
            code = (
                _ours(clean_lab, folder, tokens)
                if is_ours
                else _theirs(clean_lab, folder, tokens, monkeypatch)
            )
            outcomes.append((code, _tree(folder)))
        assert outcomes[1] == outcomes[0], line


def test_both_clients_copy_the_same_files_into_a_container(
    clean_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clean_lab.ok("run", "-d", "--name", "c1", "busybox", "sleep", "1d")
    _fresh(tmp_path)
    look = "cd /t; find . | sort | xargs ls -ld | awk '{print $1, $9, $10, $11}'; cat file"
    for line in IN.strip().splitlines():
        outcomes = []
        for is_ours in (False, True):
            clean_lab.ok("exec", "c1", "sh", "-c", IN_THE_BOX)
            tokens = line.split()
            code = (
                _ours(clean_lab, tmp_path, tokens)
                if is_ours
                else _theirs(clean_lab, tmp_path, tokens, monkeypatch)
            )
            outcomes.append((code, clean_lab.ok("exec", "c1", "sh", "-c", look)))
        assert outcomes[1] == outcomes[0], line


def test_copying_a_containers_root_fills_a_new_directory(clean_lab: Lab, tmp_path: Path) -> None:
    clean_lab.ok("create", "--name", "c1", "busybox", "true")
    for number, source in enumerate(("c1:/", "c1:/.")):
        folder = tmp_path / str(number)
        folder.mkdir()
        clean_lab.ok("cp", source, str(folder / "theirs"))
        assert _ours(clean_lab, folder, [source, "ours"]) == 0
        assert sorted(path.name for path in folder.iterdir()) == ["ours", "theirs"]
        for name in ("ours", "theirs"):
            assert (folder / name / "etc/passwd").is_file()


@pytest.mark.parametrize("command", ["export", "save"])
def test_export_and_save_do_not_replace_a_special_file(
    clean_lab: Lab, tmp_path: Path, command: str
) -> None:
    clean_lab.ok("create", "--name", "c1", "busybox", "true")
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "link").symlink_to("/dev/null")
    client = Client.of_lab(Selection(clean_lab.paths))
    actual_name = "c1" if command == "export" else "busybox"
    for name, kind in (("pipe", "named pipe"), ("link", "symbolic link"), (".", "directory")):
        surface = BufferSurface(stdin=io.BytesIO(b""))
        args = [command, "-o", name, actual_name]
        assert main(args, client=client, surface=surface, cwd=tmp_path) == 1
        assert f"cannot write to a {kind}" in surface.stderr
    client.close()
    assert (tmp_path / "pipe").is_fifo()
    assert (tmp_path / "link").is_symlink()
