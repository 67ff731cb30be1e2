"""Selecting, resuming and discarding the lab of a lesson."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from labkit.base.lesson_labs import LessonLab, lab_name
from labkit.base.paths import LabPaths
from labkit.client.spawn import daemon_environment, ensure_daemon


def select(lab: LessonLab | None) -> None:
    """Switch this process and its future children to a lesson's lab, or to the learner's.

    An engine or a cluster outside the previous lab stays selected.
    """
    previous = LabPaths.from_environment()
    paths = lab.paths if lab else previous.own
    if paths == previous:
        return
    for name in ("DOCKER_HOST", "KUBECONFIG"):
        if Path(os.environ.get(name, "").removeprefix("unix://")).is_relative_to(previous.run):
            del os.environ[name]
    context = os.environ.get("DOCKER_CONTEXT")
    if context and os.path.isdir(previous.run / "nodes" / context):
        del os.environ["DOCKER_CONTEXT"]
    os.environ.update(LABKIT_HOME=str(paths.home), LABKIT_RUN=str(paths.run))


def use(lab: LessonLab) -> None:
    """Make `lab` the lesson in use, and resume it if it has stopped. Raises LabkitError."""
    lab.mark_used()
    ensure_daemon(lab.paths)


def discard(lab: LessonLab) -> None:
    """Stop a lab and move it to the trash, which leaves it empty. Raises LabkitError.

    The lesson keeps its work directory, with the files in it.
    """
    from labkit.client.trash.labs import LabTrash

    LabTrash(lab.own).take(lab)


@contextmanager
def temporary_lab(owner: str, directory: Path) -> Iterator[LessonLab]:
    """Provide an empty lab, which is deleted when the block or this process ends."""
    import subprocess

    own = LabPaths.from_environment().own
    paths = own.lesson(f"{lab_name(owner)}.run-{os.urandom(3).hex()}")
    lab = LessonLab(owner, paths, own, directory.absolute(), is_temporary=True)
    lab.save()
    watcher = subprocess.Popen(
        [sys.executable, "-P", "-m", __name__],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        start_new_session=True,
        cwd="/",
        env=daemon_environment(paths),
    )
    try:
        yield lab
    finally:
        # Closing the pipe is not enough while a forked child holds it too.
        sys.stderr.write(watcher.communicate(b"\n")[1].decode(errors="replace"))


def _delete_when_input_ends() -> None:
    from labkit.client.shutdown import remove_lab, take_down

    # Jupyter kills a kernel's children with the kernel.
    if os.fork():
        return
    paths = LabPaths.from_environment()
    sys.stdin.buffer.readline()
    take_down(paths, remove_data=True)
    remove_lab(paths)


if __name__ == "__main__":
    _delete_when_input_ends()
