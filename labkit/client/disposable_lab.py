"""An empty lab that inherits no engine and no cluster, and is deleted with its owner.

It is for trusted code: unlike the grader's sandbox, it confines nothing. Its owner may be killed,
so a watcher process, which runs this module, deletes it. The watcher locks the lab's directory,
which tells a later process whether it was killed too.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Self

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import lock_file
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.base.variables import ENVIRONMENT
from labkit.client.selection import Selection
from labkit.client.spawn import daemon_environment
from labkit.records.labs.labs import LessonLab, all_labs, lab_name

_PREFIX = "labkit-nb-"
_CLEANUP_TIMEOUT_S = 20.0


class DisposableLab:
    """A lab that starts on first use. It is deleted by `close`, or with this object or process.

    By default it is a new learner's, in `directory`, and its lessons get labs below it.
    """

    def __init__(self, paths: LabPaths | None = None, *, waits_at_exit: bool = True) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix=f"{_PREFIX}{os.getpid()}-"))
        self.paths = paths or _paths_in(self.directory)
        self.selection = Selection.isolated(self.paths).with_variables(
            {"DOCKER_CONFIG": str(self.directory / "docker")}
        )
        self._finalizer = weakref.finalize(self, _request_deletion, self._start_watcher())
        self._finalizer.atexit = waits_at_exit

    @classmethod
    def for_lesson(cls, user: Selection, owner: str, notebook_directory: Path) -> Self:
        """Return a lab beside those of the user's lessons. Raises OSError, LabkitError.

        Like them, it has the user's image cache, daemon settings and registry logins.
        """
        own = user.paths.own
        lab = cls(own.lesson(f"{lab_name(owner)}.run-{os.urandom(3).hex()}"))
        LessonLab(owner, lab.paths, own, notebook_directory.absolute(), is_temporary=True).save()
        lab.selection = lab.selection.with_variables(
            {"DOCKER_CONFIG": os.path.abspath(user.engine.config_dir)}
        )
        return lab

    def _start_watcher(self) -> subprocess.Popen[bytes]:
        with _opened(self.directory) as lock:
            with suppress(OSError):  # a file system without locks
                lock_file(lock)
            return subprocess.Popen(
                [sys.executable, "-P", "-m", __name__, str(self.directory)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                start_new_session=True,
                pass_fds=[lock],
                cwd="/",
                env=daemon_environment(self.paths, self.environment()),
            )

    def environment(self) -> dict[str, str]:
        """Return the environment of a process that works in this lab, and has its own answers."""
        answers = {"LABKIT_ANSWERS": str(self.directory / "answers.json")}
        return isolated_environment(self.selection) | answers

    def copy_settings(self, own: LabPaths) -> None:
        """Give the lab the mirrors, certificates and other daemon settings of the user's own."""
        if os.path.isdir(own.home / "etc"):
            shutil.copytree(
                own.home / "etc", self.paths.home / "etc", ignore_dangling_symlinks=True
            )

    def close(self) -> None:
        """Delete the lab, and wait until it is gone."""
        self._finalizer()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()


def isolated_environment(selection: Selection) -> dict[str, str]:
    """Return a child's environment without the user's other settings for Docker and Compose."""
    prefixes = ("DOCKER_", "COMPOSE_")
    return selection.environment(
        {name: value for name, value in ENVIRONMENT.items() if not name.startswith(prefixes)}
    )


def wait_for_abandoned_labs() -> None:
    """Wait until the labs of processes that have ended are gone, because they hold host ports."""
    wait_until(lambda: not _abandoned_directories(), _CLEANUP_TIMEOUT_S, every_s=0.1)


def remove_abandoned_labs() -> list[str]:
    """Delete the labs whose owner and watcher were both killed. Return any error messages."""
    errors = []
    for directory in _abandoned_directories():
        with suppress(OSError), _opened(directory) as lock:
            if lock_file(lock, timeout_s=0) and (error := _delete(_paths_in(directory), directory)):
                errors.append(error)
    return errors


def _paths_in(directory: Path) -> LabPaths:
    return LabPaths(directory / "home", directory / "run")


@contextmanager
def _opened(directory: Path) -> Iterator[int]:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _abandoned_directories() -> list[Path]:
    return list(filter(_is_abandoned, Path(tempfile.gettempdir()).glob(f"{_PREFIX}*")))


def _is_abandoned(directory: Path) -> bool:
    owner = directory.name.removeprefix(_PREFIX).partition("-")[0]
    try:
        is_ours = directory.stat().st_uid == os.geteuid()
    except OSError:  # gone meanwhile
        return False
    return is_ours and not Path("/proc", owner).exists()


def _request_deletion(watcher: subprocess.Popen[bytes]) -> None:
    # Closing the pipe is not enough while a forked child holds it too.
    sys.stderr.write(watcher.communicate(b"\n")[1].decode(errors="replace"))


def _delete(paths: LabPaths, directory: Path) -> str:
    """Stop and delete a lab with those that it has made. Return the error, or "" if it is gone."""
    from labkit.client.shutdown import remove_lab, take_down

    # For a lesson's lab, `all_labs` would return the user's other lessons.
    lessons = all_labs(paths) if paths == paths.own else []
    try:
        for lab in (*(lesson.paths for lesson in lessons), paths.separate, paths):
            take_down(lab, remove_data=True)
            remove_lab(lab)  # unlike rmtree, it can remove the files of a container's users
    except (LabkitError, OSError) as error:
        return f"cannot delete the temporary lab in {paths.home}: {error}"
    shutil.rmtree(directory, ignore_errors=True)
    return ""


def _watch(paths: LabPaths, directory: Path) -> None:
    """Delete the lab when its owner asks or ends."""
    sys.stdin.buffer.readline()
    if error := _delete(paths, directory):
        sys.exit(f"labkit: {error}")


# Jupyter kills a kernel's children with the kernel, so the watcher is a grandchild.
if __name__ == "__main__" and not os.fork():
    _watch(LabPaths.from_environment(), Path(sys.argv[1]))  # noqa: TID251 - an entrance
