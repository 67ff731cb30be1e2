#!/usr/bin/env python3
"""The image's entrypoint: update the course copy, start the lab, and run the command.

Usage: labkit-start [--down] COMMAND... With --down, the lab stops when the command ends.

Jupyter starts even if the lab does not. A Binder visitor cannot read the container's log, so the
reason is also on the start page.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

from shared_folder import use_shared_folder

from labkit.base.lab.paths import LabPaths
from labkit.lessons.copy.open_course import start_lab

COURSE = Path.home() / "labkit-course"
SHARED = Path("/mnt/course")
OWNER = Path("/mnt/owner")
# A Codespace's full rebuild deletes all volumes, and keeps only /workspaces.
CODESPACE_FOLDER = Path("/workspaces/labkit-student-work")


def run(command):
    """Run a command, pass SIGTERM on to it, and return its exit status."""
    process = subprocess.Popen(command)
    signal.signal(signal.SIGTERM, lambda *_: process.terminate())
    # A terminal sends Ctrl+C to the command too.
    signal.signal(signal.SIGINT, lambda *_: os.isatty(0) or process.terminate())
    status = process.wait()
    return status if status >= 0 else 128 - status


def mount_course():
    """Mount the course copy from where it outlasts the volume, if there is such a place."""
    folder = SHARED
    if os.environ.get("CODESPACES") == "true" and not SHARED.is_dir():
        folder = CODESPACE_FOLDER
        folder.mkdir(exist_ok=True)
    if not folder.is_dir() or os.path.ismount(COURSE):
        return
    # ismount() misses a bind mount from the same file system.
    if not (COURSE.exists() and COURSE.samefile(folder)):
        use_shared_folder(folder, COURSE, OWNER)


def main(args):
    stops_lab = args[:1] == ["--down"]
    command = (args[1:] if stops_lab else args) or ["true"]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    try:
        mount_course()
    except (OSError, subprocess.CalledProcessError) as error:
        return (
            f"labkit: cannot use your course folder: {error}\nNothing was lost. Check that its "
            "disk has room and that Docker may write there. Outside a Codespace, LABKIT_FOLDER "
            "can name another."
        )
    copy = ["labkit", "course", "copy", COURSE]
    # Nothing can ask here, so naming a course is the consent to run it.
    if origin := os.environ.get("LABKIT_TRUSTED_COURSE"):
        copy += [f"--from={origin}", "--trust"]
    if subprocess.call(copy, stdout=subprocess.DEVNULL):
        return (
            "labkit: check LABKIT_FOLDER and LABKIT_TRUSTED_COURSE in the .env beside compose.yaml"
        )
    os.chdir(COURSE)
    try:
        start_lab(LabPaths.from_environment(), COURSE)
        return run(command)
    except OSError as error:
        return f"labkit: cannot run {command[0]}: {error.strerror}"
    finally:
        if stops_lab:
            subprocess.call(["labkit", "down"])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
