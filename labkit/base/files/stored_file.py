"""File locks, and the atomic replacement of files.

Read, change and write a file that several processes update inside `locked`, or one of two
concurrent updates is lost. Readers need no lock, because `replacing` never exposes a partial file.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import stat
import time
from collections.abc import Callable, Iterator
from typing import IO, TYPE_CHECKING, Any

if TYPE_CHECKING:  # pathlib would add 5 ms to each command of `labkit-oci`
    from pathlib import Path

_LOCK_POLL_S = 0.01
UNFINISHED = ".writing-" + "[0-9a-f]" * 12
"""The pattern of what `replacing` leaves if its process is killed."""


def lock_file(
    file: int | IO[Any],
    *,
    shared: bool = False,
    timeout_s: float | None = None,
    on_wait: Callable[[], object] | None = None,
) -> bool:
    """Lock an open file until it is closed, and return whether that succeeded. Raises OSError.

    A `timeout_s` of 0 tries once, and None waits for ever. `on_wait` is called once if another
    holder makes this one wait.
    """
    kind = fcntl.LOCK_SH if shared else fcntl.LOCK_EX
    if _try_lock(file, kind):
        return True
    if timeout_s is not None and timeout_s <= 0:
        return False
    if on_wait is not None:
        on_wait()
    if timeout_s is None:
        fcntl.flock(file, kind)  # noqa: TID251
        return True
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:  # flock(2) has no timeout
        time.sleep(_LOCK_POLL_S)
        if _try_lock(file, kind):
            return True
    return False


def _try_lock(file: int | IO[Any], kind: int) -> bool:
    try:
        fcntl.flock(file, kind | fcntl.LOCK_NB)  # noqa: TID251
    except BlockingIOError:
        return False
    return True


@contextlib.contextmanager
def locked(path: Path) -> Iterator[None]:
    """Exclude other threads and processes that lock `path`. Not reentrant. Raises OSError.

    The lock is on a separate file, because `path` itself is replaced and NFS cannot lock a
    directory. The kernel releases it if the process dies.
    """
    from pathlib import Path

    path = Path(os.path.realpath(path))
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    lock_path = path.with_name(f".{path.name}.flock")
    while True:
        descriptor = os.open(lock_path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            lock_file(descriptor)
            if _is_same_file(descriptor, lock_path):  # else the previous holder has removed it
                try:
                    yield
                finally:
                    lock_path.unlink(missing_ok=True)
                return
        finally:
            os.close(descriptor)


def _is_same_file(descriptor: int, path: Path) -> bool:
    try:
        return os.path.samestat(os.fstat(descriptor), path.lstat())
    except FileNotFoundError:
        return False


def temporary_beside(path: Path | str) -> str:
    """Return a free name beside `path`, with this process's ID for `remove_abandoned`."""
    return os.path.join(os.path.dirname(path), f".writing-{os.getpid():06x}{os.urandom(3).hex()}")


def remove_abandoned(directory: Path) -> None:
    """Delete the temporary files that killed processes have left in a directory. Raises OSError."""
    for path in directory.glob(UNFINISHED):
        if not _is_running(int(path.name[-12:-6], 16)):
            path.unlink(missing_ok=True)


def _is_running(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, PermissionError)
    return True


@contextlib.contextmanager
def replacing(
    path: Path | str, *, mode: int = 0o600, durable: bool = True, follow_symlinks: bool = True
) -> Iterator[IO[bytes]]:
    """Yield a file that replaces `path` if the block does not raise. Raises OSError.

    A symbolic link stays, and its target is replaced. An existing file keeps its permissions, and a
    new one gets `mode`. A pipe or a device is written to, never replaced. A file that is not
    `durable` saves the wait for the disk: it survives a kill, but may be empty after a power cut.

    Without `follow_symlinks`, a link, a pipe or a device is itself replaced, and the file always
    gets `mode`. That is for the lab's own files, where a container could have planted a link.
    """
    if follow_symlinks:
        try:
            mode = os.stat(path).st_mode
        except FileNotFoundError:
            mode |= stat.S_IFREG
        if not stat.S_ISREG(mode):
            with open(path, "wb") as file:
                yield file
            return
        path = os.path.realpath(path)
    temporary = temporary_beside(path)
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with open(descriptor, "wb") as file:
            yield file
            file.flush()
            with contextlib.suppress(PermissionError):  # a shared folder may have no modes
                os.fchmod(descriptor, stat.S_IMODE(mode))
            if durable:
                os.fsync(descriptor)
        os.replace(temporary, path)
    except BaseException:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(temporary)
        raise


def replace_file(
    path: Path | str,
    content: str | bytes,
    *,
    mode: int = 0o600,
    durable: bool = True,
    follow_symlinks: bool = True,
) -> None:
    """Write a whole file or nothing, as `replacing` does. Raises OSError."""
    with replacing(path, mode=mode, durable=durable, follow_symlinks=follow_symlinks) as file:
        file.write(content.encode(errors="replace") if isinstance(content, str) else content)


def append_json_line(path: Path, value: object) -> None:
    """Add a line to a file that only grows, and wait until it is on the disk. Raises OSError."""
    with open(path, "ab") as file:
        # The newline comes first, to end a line that a power failure has cut off.
        file.write(b"\n" + json.dumps(value).encode())
        file.flush()
        os.fsync(file.fileno())


def read_json_lines(path: Path) -> list[Any]:
    """Return the complete lines that `append_json_line` has written. Raises OSError."""
    values = []
    with contextlib.suppress(FileNotFoundError):
        for line in path.read_bytes().splitlines():
            with contextlib.suppress(ValueError):
                values.append(json.loads(line.rstrip(b"\0")))
    return values
