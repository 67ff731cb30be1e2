"""Preparing the images of the next part in the background, while the learner reads.

A process of its own fetches them in a temporary lab, from which they enter the learner's image
cache. The lesson's lab stays as it is, because its list of images may be what the lesson is about.
"""

from __future__ import annotations

import os
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.disk_space import is_nearly_full
from labkit.base.files.stored_file import locked
from labkit.base.packages.uml_modules import build_percent
from labkit.client import Client, LabClient, ensure_daemon
from labkit.client.disposable_lab import DisposableLab
from labkit.client.selection import Selection
from labkit.commands.lab.locked_images import fetch_locked, is_cached
from labkit.commands.surface import BufferSurface
from labkit.jupyter.magics.course_images import fetch_into_lab
from labkit.records.course.image_lock import course_lock, find_locked, read_lock

_SETTING = "LABKIT_PREFETCH"
_DELAY_S = 15
"""The part's first cells get the processor and the connection first."""


def start_prefetch(names: Sequence[str], directory: Path) -> None:
    """Start a process that caches images of the course in `directory`, and ends with this one."""
    if not names or os.getenv(_SETTING) == "off":
        return
    with suppress(OSError):  # the next part then fetches its images itself
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", __name__, *names],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd=directory,
            start_new_session=True,  # interrupting a cell must not reach it
        )
        threading.Thread(target=_reap, args=[process], name="labkit-prefetch", daemon=True).start()


def _reap(process: subprocess.Popen[bytes]) -> None:
    process.wait()
    process.communicate()  # closes the pipe, which would have ended the process


def prefetch_images(names: Sequence[str], selection: Selection) -> None:
    """Add the images that the cache lacks, in another lab. Raises LabkitError.

    The selected lab must be running. An image that fails is left to the part that needs it.
    """
    lock = read_lock(course_lock())
    with closing(LabClient(selection)) as lab:
        status = lab.json("GET", "/v1/status")
        missing = [name for name in names if not is_cached(lab, name, find_locked(lock, name))]
    is_offline = status["images"]["source"] == "stand-in"
    # Labs in a kernel of their own share only downloads.
    is_useless = status["mode"] == "hollow" or (is_offline and status.get("kernel") == "own")
    if not missing or is_useless or is_nearly_full(selection.paths.home):
        return
    with DisposableLab.for_lesson(selection, "prefetch", Path.cwd()) as temporary:
        ensure_daemon(temporary.paths)
        with closing(Client.of_lab(temporary.selection)) as client:
            for name in missing:
                image = find_locked(lock, name)
                with suppress(LabkitError):
                    # A connection that fails for a moment must leave no stand-in in the cache.
                    if image and not is_offline:
                        fetch_locked(client, name, image, BufferSurface())
                    if image or is_offline:
                        fetch_into_lab(temporary.selection, name, BufferSurface())


def _exit_with_kernel() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(0)  # the temporary lab has a process that deletes it


if __name__ == "__main__":
    threading.Thread(target=_exit_with_kernel, daemon=True).start()
    os.nice(10)
    time.sleep(_DELAY_S)
    while build_percent() is not None:  # the lesson needs the kernel's modules sooner
        time.sleep(1)
    kernels_selection = Selection.from_environment()  # noqa: TID251 - an entrance
    with locked(kernels_selection.paths.image_cache / "prefetch"):
        prefetch_images(sys.argv[1:], kernels_selection)
