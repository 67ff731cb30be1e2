"""The functions with which a transcript's notebook gives each step the surroundings that it had.

They overwrite and delete files, so `begin` refuses to run outside the grader's sandbox. Paths are
relative to the directory that it names.
"""

from __future__ import annotations

import os
import shutil
import signal
import sys
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from labkit.base.errors import Conflict
from labkit.base.variables import ENVIRONMENT
from labkit.lessons.cells.kernel_selection import set_variables
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.lessons.recording.folder import read_version
from labkit.records.grader_mode import is_grading


@dataclass
class _Replay:
    root: Path
    environment: dict[str, str]
    watched: dict[str, str] = field(default_factory=dict)
    """The digest of each path before the step that may change it."""
    keeps_changes: bool = False


_replays: list[_Replay] = []


def _replay() -> _Replay:
    if not _replays:
        raise Conflict(
            "cannot run a transcript here: it would overwrite the files in this directory",
            hint="papermill --engine labkit labkit-transcript.ipynb executed.ipynb",
        )
    return _replays[-1]


def begin(root: str = ".") -> None:
    """Load labkit, and begin a replay in the directory `root`. Raises Conflict."""
    from IPython import get_ipython

    if not is_grading():
        _replay()
    if shell := get_ipython():
        shell.extension_manager.load_extension("labkit")
        shell.ask_exit = lambda: None  # after `exit`, the student went on in a new kernel
    set_variables({"KUBE_EDITOR": "true"})  # a later patch repeats the change of `kubectl edit`
    _replays[:] = [_Replay(Path(os.path.abspath(root)), dict(ENVIRONMENT))]


def enter(directory: str) -> None:
    """Change to the directory in which a step ran."""
    path = _replay().root / directory
    with suppress(OSError):  # the sandbox lacks most directories outside the exercise's
        os.makedirs(path, exist_ok=True)
        os.chdir(path)


def _digest(name: str) -> str:
    with suppress(OSError):
        return read_version(_replay().root, name).digest
    return ""


def watch(*names: str) -> None:
    """Note the state of the files that changed while the next step ran, for `unless_changed`."""
    _replay().watched.update({name: _digest(name) for name in names})


@contextmanager
def unless_changed() -> Iterator[None]:
    """Let the block skip each watched file that the replayed step has changed itself.

    No record tells whether a step wrote a file, or the student saved it meanwhile. The replay does:
    `docker swarm join-token > token` writes this lab's token, which must stay.
    """
    _replay().keeps_changes = True
    try:
        yield
    finally:
        _replay().keeps_changes = False


def _change(name: str, change: Callable[[Path], object]) -> None:
    replay = _replay()
    if replay.keeps_changes and replay.watched.get(name) != _digest(name):
        return
    try:
        (replay.root / name).parent.mkdir(parents=True, exist_ok=True)
        change(replay.root / name)
    except OSError as error:  # a container may own it, and the other files must still arrive
        print(f"cannot restore {name}: {error.strerror}", file=sys.stderr)
    replay.watched[name] = _digest(name)


def _clear(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def remove(name: str) -> None:
    """Delete a file, a link or a directory."""
    if os.path.lexists(_replay().root / name):
        _change(name, _clear)


def write(name: str, content: str | bytes, mode: int = 0o644) -> None:
    """Write a file in place, so that a container which mounts it sees the change."""

    def change(path: Path) -> None:
        if path.is_symlink() or not path.is_file() or not os.access(path, os.W_OK):
            _clear(path)
        path.write_bytes(os.fsencode(content))
        path.chmod(mode)

    _change(name, change)


def mkdir(name: str, mode: int = 0o755) -> None:
    """Create a directory, or set its mode."""

    def change(path: Path) -> None:
        if path.is_symlink() or not path.is_dir():
            _clear(path)
            path.mkdir()
        path.chmod(mode)

    _change(name, change)


def link(name: str, target: str) -> None:
    """Create a symbolic link."""

    def change(path: Path) -> None:
        _clear(path)
        path.symlink_to(target)

    _change(name, change)


class _Interrupts(Stage):
    """The stage that interrupts one cell."""

    slot = Slot.INTERRUPTS

    def __init__(self, after_s: Sequence[float]) -> None:
        self._after_s = after_s

    def start_cell(self, cell: CellRun) -> None:
        for seconds in self._after_s:
            arguments = (threading.get_ident(), signal.SIGINT)
            timer = threading.Timer(seconds, signal.pthread_kill, arguments)
            timer.start()
            cell.cleanup.callback(timer.cancel)
        self._after_s = ()


def interrupt_next_cell(after_s: Sequence[float]) -> None:
    """Interrupt the next cell at each of these times from its start, unless it has ended."""
    from IPython import get_ipython

    pipeline_of(get_ipython()).add(_Interrupts(after_s))


def restart_kernel(
    names: Collection[str], variables: Collection[str] = (), engine: Mapping[str, str] | None = None
) -> None:
    """Forget what cells have defined, except the `names` and `variables` that a new kernel had.

    `engine` has that kernel's variables which select an engine, if it is not the lab host's.
    """
    from IPython import get_ipython

    shell, initial = get_ipython(), _replay().environment
    # The rest of the calling cell needs `repeat`.
    for name in shell.user_ns.keys() - {*names, *shell.user_ns_hidden, "repeat"}:
        if not name.startswith("_"):
            del shell.user_ns[name]
    own = {*initial, *ENVIRONMENT} - {*variables, "PATH", "KUBECONFIG"}
    set_variables({name: initial.get(name) for name in own if not name.startswith("LABKIT_")})
    set_variables(engine or {})
