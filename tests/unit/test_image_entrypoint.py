"""The entrypoint of the container image, run without a container."""

from __future__ import annotations

import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path
from unittest.mock import patch

import pytest

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[2]
bring_over = runpy.run_path(str(ROOT / "binder/shared_folder.py"))["bring_over"]


def test_failed_start_is_on_the_first_page_and_the_command_still_runs(tmp_path):
    env = {
        "HOME": str(tmp_path),
        "LABKIT_HOME": str(tmp_path / "home"),
        "LABKIT_RUN": str(tmp_path / ("long" * 30)),
        "PATH": f"{Path(sys.executable).parent}:{os.defpath}",
    }
    command = [ROOT / "binder/start.py", "cat", "start.md"]
    process = subprocess.run(command, env=env, capture_output=True, text=True, check=True)
    notice, _, contents = process.stdout.partition("\n---\n")
    assert notice.startswith("# The lab did not start")
    assert "too long" in notice
    assert "too long" in process.stderr
    assert "(notebooks/01-" in contents


@pytest.fixture
def folders(tmp_path):
    """Return a course copy in the volume, and a shared folder that looks empty."""
    course, shared = tmp_path / "labkit-course", tmp_path / "My Course"
    (course / ".labkit").mkdir(parents=True)
    (course / ".labkit/progress").write_text("done")
    (course / "notes.txt").write_text("from the volume")
    shared.mkdir()
    (shared / ".DS_Store").touch()
    return course, shared


def test_work_in_the_volume_is_brought_over_also_after_a_full_disk(folders):
    course, shared = folders
    with (
        patch("shutil.copyfile", side_effect=OSError("full")),
        pytest.raises(OSError, match="full"),
    ):
        bring_over(course, shared)
    assert bring_over(course, shared) == shared
    assert sorted(os.listdir(shared)) == [".DS_Store", ".labkit", "notes.txt"]
    for folder in (shared, course.with_name("labkit-course.copied")):
        assert (folder / ".labkit/progress").read_text() == "done"


def test_files_of_the_shared_folder_are_not_overwritten(folders):
    course, shared = folders
    (shared / "notes.txt").write_text("from the computer")
    bring_over(course, shared)
    assert (shared / "notes.txt").read_text() == "from the computer"
    assert (shared / "from-volume/notes.txt").read_text() == "from the volume"


@pytest.mark.parametrize("is_rebuilt", [False, True])
@pytest.mark.parametrize("renames", [1, 2, 3])
def test_an_interrupted_move_is_completed(folders, renames, is_rebuilt):
    course, shared = folders
    rename, allowed = Path.rename, iter(range(renames))

    def interruptible(source, target):
        if next(allowed, None) is None:
            raise KeyboardInterrupt
        return rename(source, target)

    with patch.object(Path, "rename", interruptible), pytest.raises(KeyboardInterrupt):
        bring_over(course, shared)
    if is_rebuilt:
        shutil.rmtree(course.with_name("labkit-course.copied"))
    assert bring_over(course, shared) == shared
    assert sorted(os.listdir(shared)) == [".DS_Store", ".labkit", "notes.txt"]
    assert (shared / ".labkit/progress").read_text() == "done"
    assert bring_over(course, shared) is None


@pytest.mark.root
@pytest.mark.namespaces
def test_a_codespaces_work_survives_the_loss_of_its_volume(folders, tmp_path):
    course, _ = folders
    program = f"""
import start
start.SHARED, start.OWNER = start.Path("absent"), start.Path("absent")
start.CODESPACE_FOLDER = start.Path({str(tmp_path / "persistent")!r})
start.mount_course()
start.mount_course()
with open(start.COURSE / "notes.txt", "a") as file:
    file.write("!")
"""
    command = ["unshare", "--mount", sys.executable, "-B", "-c", program]
    env = os.environ | {"HOME": str(tmp_path), "CODESPACES": "true"}
    subprocess.run(command, env=env, cwd=ROOT / "binder", check=True)
    shutil.rmtree(course.with_name("labkit-course.copied"))
    subprocess.run(command, env=env, cwd=ROOT / "binder", check=True)
    assert sorted(os.listdir(tmp_path / "persistent")) == [".labkit", "notes.txt"]
    assert (tmp_path / "persistent/notes.txt").read_text() == "from the volume!!"
