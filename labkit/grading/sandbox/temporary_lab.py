"""An empty lab beside the user's own, for trusted code: unlike the sandbox, it confines nothing.

Its owner may be killed, so a watcher process, which runs this module, deletes it. The watcher
locks the lab's directory, which tells a later process whether it was killed too.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import weakref
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from labkit.base.files.stored_file import lock_file
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client import inherited

_PREFIX = "labkit-nb-"
_CLEANUP_TIMEOUT_S = 20.0


class TemporaryLab:
    """A lab that starts on first use. It is deleted by `close`, or with this object or process."""

    def __init__(self, *, waits_at_exit: bool = True) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix=f"{_PREFIX}{os.getpid()}-"))
        self.paths = _paths_in(self.directory)
        self.environment = os.environ | {
            "LABKIT_HOME": str(self.paths.home),
            "LABKIT_RUN": str(self.paths.run),
            "LABKIT_ANSWERS": str(self.directory / "answers.json"),
        }
        self.environment.pop("DOCKER_HOST", None)
        with _opened(self.directory) as lock:
            with suppress(OSError):  # a file system without locks
                lock_file(lock)
            watcher = subprocess.Popen(
                [sys.executable, "-m", __name__, str(self.directory)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                start_new_session=True,
                pass_fds=[lock],
                cwd="/",
                env=self.environment,
            )
        self._finalizer = weakref.finalize(self, _request_deletion, watcher)
        self._finalizer.atexit = waits_at_exit

    def copy_settings(self, own: LabPaths) -> None:
        """Give the lab the mirrors, certificates and other daemon settings of the user's own."""
        if os.path.isdir(own.home / "etc"):
            shutil.copytree(
                own.home / "etc", self.paths.home / "etc", ignore_dangling_symlinks=True
            )

    def close(self) -> None:
        """Delete the lab, and wait until it is gone."""
        self._finalizer()


@contextmanager
def temporary_lab() -> Iterator[dict[str, str]]:
    """Provide the environment of a new, empty lab, which is removed afterwards."""
    with closing(TemporaryLab()) as lab:
        yield lab.environment


def wait_for_abandoned_labs() -> None:
    """Wait until the labs of processes that have ended are gone, because they hold host ports."""
    parent = Path(tempfile.gettempdir())
    wait_until(
        lambda: not any(map(_is_abandoned, parent.glob(f"{_PREFIX}*"))),
        _CLEANUP_TIMEOUT_S,
        every_s=0.1,
    )


def remove_abandoned_labs() -> list[str]:
    """Delete the labs whose owner and watcher were both killed. Return any error messages."""
    errors = []
    for directory in filter(_is_abandoned, Path(tempfile.gettempdir()).glob(f"{_PREFIX}*")):
        with suppress(OSError), _opened(directory) as lock:
            if lock_file(lock, timeout_s=0) and (error := _delete(directory)):
                errors.append(error)
    return errors


def lab_environment(paths: LabPaths) -> dict[str, str]:
    """Return an environment for this lab, whatever engine or cluster the user has selected."""
    env = {k: v for k, v in os.environ.items() if not k.startswith(("DOCKER_", "COMPOSE_"))}
    for name in inherited.VARIABLES:
        env.pop(name, None)
    env["LABKIT_HOME"] = str(paths.home)
    env["LABKIT_RUN"] = str(paths.run)
    env["DOCKER_HOST"] = f"unix://{paths.docker_socket}"
    env["KUBECONFIG"] = str(paths.kubeconfig)
    return env


def run_labkit(paths: LabPaths, *arguments: str, **variables: str) -> str:
    """Run a labkit command, and return its error, or "" if it succeeds."""
    process = subprocess.run(
        [sys.executable, "-P", "-m", "labkit.cli", *arguments],
        env=lab_environment(paths) | variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        errors="replace",
        check=False,
    )
    if not process.returncode:
        return ""
    return process.stderr.strip() or f"exit status {process.returncode}"


def _paths_in(directory: Path) -> LabPaths:
    return LabPaths(directory / "home", directory / "run")


@contextmanager
def _opened(directory: Path) -> Iterator[int]:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _is_abandoned(directory: Path) -> bool:
    owner = directory.name.removeprefix(_PREFIX).partition("-")[0]
    try:
        is_ours = directory.stat().st_uid == os.geteuid()
    except OSError:  # gone meanwhile
        return False
    return is_ours and not Path("/proc", owner).exists()


def _request_deletion(watcher: subprocess.Popen[bytes]) -> None:
    # Closing the pipe is not enough while a forked child holds it too.
    _, error = watcher.communicate(b"\n")
    if watcher.returncode:
        sys.stderr.write(error.decode(errors="replace"))


def _watch(directory: Path) -> None:
    """Delete the lab when its owner asks or ends."""
    sys.stdin.buffer.readline()
    if error := _delete(directory):
        sys.exit(f"labkit: {error}")


def _delete(directory: Path) -> str:
    """Stop and delete a lab. Return the error, or "" if it is gone."""
    was_used = any(directory.iterdir())
    # Without root, only a reset can remove the files of a container's users.
    if was_used and (error := run_labkit(_paths_in(directory), "reset", "--force")):
        return f"cannot delete the temporary lab in {directory}: {error}"
    shutil.rmtree(directory, ignore_errors=True)
    return ""


if __name__ == "__main__":
    _watch(Path(sys.argv[1]))
