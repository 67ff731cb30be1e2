"""nbgrader support: a separate lab for each notebook, and `%check` results as points.

nbgrader runs notebooks sequentially in ordinary kernels and sets NBGRADER_EXECUTION. In a shared
lab, a notebook would be graded on what the previous one left.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from labkit.base.polling import wait_until

__all__ = ["is_running", "own_lab", "temporary_lab"]

_PREFIX = "labkit-nb-"
_CLEANUP_TIMEOUT_S = 20.0


def is_running() -> bool:
    """Return whether nbgrader started this kernel, to grade or to validate."""
    return bool(os.environ.get("NBGRADER_EXECUTION"))


def own_lab() -> Path:
    """Point this process at a new, empty lab, which is removed when the process ends."""
    _wait_for_previous_labs()
    folder, environment, watcher = _new_lab()
    os.environ |= environment
    os.environ.pop("DOCKER_HOST", None)
    _watchers.append(watcher)
    return folder


@contextmanager
def temporary_lab() -> Iterator[dict[str, str]]:
    """Provide the environment of a new, empty lab, which is removed afterwards."""
    _, environment, watcher = _new_lab()
    with watcher:
        yield environment


def _new_lab() -> tuple[Path, dict[str, str], subprocess.Popen[bytes]]:
    """Return a new lab's directory and environment, and the process that will remove it."""
    folder = Path(tempfile.mkdtemp(prefix=f"{_PREFIX}{os.getpid()}-"))
    environment = os.environ | {
        "LABKIT_HOME": str(folder / "home"),
        "LABKIT_RUN": str(folder / "run"),
        "LABKIT_ANSWERS": str(folder / "answers.json"),
    }
    environment.pop("DOCKER_HOST", None)
    # This process may be killed, so another one cleans up when its stdin closes.
    watcher = subprocess.Popen(
        [sys.executable, "-m", __name__, str(folder)],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
        cwd="/",
        env=environment,
    )
    return folder, environment, watcher


def _wait_for_previous_labs() -> None:
    """Wait until the labs of finished notebooks are gone, because they hold host ports."""
    wait_until(lambda: not any(map(_is_ending, _labs())), _CLEANUP_TIMEOUT_S, every_s=0.1)


def _labs() -> list[Path]:
    return list(Path(tempfile.gettempdir()).glob(f"{_PREFIX}*"))


def _is_ending(folder: Path) -> bool:
    owner = folder.name.removeprefix(_PREFIX).partition("-")[0]
    try:
        is_ours = folder.stat().st_uid == os.geteuid()
    except OSError:  # gone meanwhile
        return False
    return is_ours and not Path("/proc", owner).exists()


_watchers: list[subprocess.Popen[bytes]] = []


def _tidy_up(folder: str) -> None:
    sys.stdin.buffer.read()
    if any(Path(folder).iterdir()):  # otherwise the notebook never used its lab
        subprocess.run([sys.executable, "-m", "labkit.cli", "down"], check=False)
    shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    _tidy_up(sys.argv[1])
