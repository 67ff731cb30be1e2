"""The grader's own folder: gone at the end, and gone after a killed grader's next run."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from labkit.grading.sandbox.work_directory import WorkFolder

_MAKER = """
import pathlib, sys, time
from labkit.grading.sandbox.work_directory import WorkFolder
work = WorkFolder(pathlib.Path(sys.argv[1]))
print(work.path, flush=True)
time.sleep(600)
"""


def test_a_folder_is_gone_when_it_is_closed(tmp_path: Path) -> None:
    work = WorkFolder(tmp_path)
    (work.path / "1").mkdir()
    work.close()
    assert not list(tmp_path.iterdir())


def test_a_killed_graders_folder_goes_and_a_living_ones_stays(tmp_path: Path) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", _MAKER, str(tmp_path)], stdout=subprocess.PIPE, text=True
    ) as maker:
        assert maker.stdout is not None
        theirs = Path(maker.stdout.readline().strip())
        folder = WorkFolder(tmp_path)
        assert theirs.is_dir()
        folder.close()
        maker.kill()
        maker.wait()
    folder = WorkFolder(tmp_path)
    assert not theirs.exists()
    folder.close()


def test_a_link_with_the_name_of_a_leftover_is_not_followed(tmp_path: Path) -> None:
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    (elsewhere / "lock").touch()
    (tmp_path / "labkit-grade-link").symlink_to(elsewhere)
    WorkFolder(tmp_path).close()
    assert elsewhere.is_dir()


def test_no_lock_stays_open(tmp_path: Path) -> None:
    (tmp_path / "labkit-grade-killed").mkdir()
    (tmp_path / "labkit-grade-killed" / "lock").touch()
    descriptors = os.listdir("/proc/self/fd")
    for folder in (WorkFolder(tmp_path), WorkFolder(tmp_path)):
        folder.close()
    assert os.listdir("/proc/self/fd") == descriptors
