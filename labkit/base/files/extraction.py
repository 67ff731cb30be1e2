"""Writing the entries of an untrusted archive below one directory.

Every name is resolved one component at a time from the directory's descriptor, and no symbolic link
is followed, whether this archive, an earlier one or another process made it. Only POSIX calls are
used, because clients also run on macOS.
"""

from __future__ import annotations

import errno
import os
import shutil
import stat
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import IO, TYPE_CHECKING

from labkit.base.files.directories import open_directory

if TYPE_CHECKING:
    from tarfile import TarFile, TarInfo


_NEW_FILE = os.O_WRONLY | os.O_CREAT | os.O_EXCL
_BUFFER_BYTES = 1 << 13  # without a size, `open` asks the kernel whether it is a terminal
_SAFE_MODE = 0o755  # neither set-ID nor writable by others


@contextmanager
def extracting_to(directory: Path) -> Iterator[Extractor]:
    """Yield an extractor for a directory that the user chose, creating it. Raises OSError."""
    directory.mkdir(parents=True, exist_ok=True)
    root = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        with closing(Extractor(root)) as extractor:
            yield extractor
    finally:
        os.close(root)


class Extractor:
    """A writer of entries below the directory `root_fd`, to be closed after use.

    A file or link replaces an existing file or link once it is complete. A directory never replaces
    anything, and is never replaced. The methods raise OSError.
    """

    def __init__(self, root_fd: int) -> None:
        self._root = root_fd
        # An archive lists a directory's entries together, so the latest directory stays open.
        self._components: Sequence[str] = []
        self._current = os.dup(root_fd)

    def close(self) -> None:
        os.close(self._current)

    def write(self, name: str, data: bytes, mode: int) -> None:
        """Write a regular file."""
        with self.new_file(name) as file:
            file.write(data)
            os.fchmod(file.fileno(), mode)

    @contextmanager
    def new_file(self, name: str) -> Iterator[IO[bytes]]:
        """Yield an empty file with mode 0600, which gets its name if the block succeeds."""
        with (
            self._replacing(name) as (parent, draft),
            open(os.open(draft, _NEW_FILE, 0o600, dir_fd=parent), "wb", _BUFFER_BYTES) as file,
        ):
            yield file

    def symlink(self, name: str, target: str, owner: tuple[int, int] | None = None) -> None:
        """Create a symbolic link. Any target is allowed, because nothing is written through it."""
        with self._replacing(name) as (parent, draft):
            os.symlink(target, draft, dir_fd=parent)
            if owner is not None:
                os.chown(draft, *owner, dir_fd=parent, follow_symlinks=False)

    def add_member(self, archive: TarFile, member: TarInfo, *, keep_owner: bool = False) -> None:
        """Write one member of a tar archive. Devices and pipes are skipped."""
        owner = (member.uid, member.gid) if keep_owner else None
        if member.issym():
            self.symlink(member.name, member.linkname, owner)
        elif member.islnk():
            self._hard_link(member.name, member.linkname)
        elif member.isdir() and _components(member.name):  # the root keeps its own mode
            _set_metadata(self._enter(_components(member.name)), member, owner)
        elif member.isfile():
            content = archive.extractfile(member)
            assert content is not None
            with self.new_file(member.name) as file:
                shutil.copyfileobj(content, file)
                file.flush()
                _set_metadata(file.fileno(), member, owner)

    def _hard_link(self, name: str, source: str) -> None:
        *directories, leaf = _components(source) or ["."]
        origin = os.dup(self._enter(directories))
        try:
            with self._replacing(name) as (parent, draft):
                os.link(leaf, draft, src_dir_fd=origin, dst_dir_fd=parent, follow_symlinks=False)
            # It remains after a rename onto another name of the same file.
            with suppress(FileNotFoundError):
                os.unlink(draft, dir_fd=parent)
        finally:
            os.close(origin)

    @contextmanager
    def _replacing(self, name: str) -> Iterator[tuple[int, str]]:
        """Yield a directory and an unused name in it, and then rename that entry to `name`."""
        *directories, leaf = _components(name) or ["."]
        # Not `replacing`: the entry may be a link, and no path is resolved outside the directory.
        draft = f".extracting-{os.urandom(6).hex()}"
        parent = self._enter(directories)
        try:
            yield parent, draft
            os.rename(draft, leaf, src_dir_fd=parent, dst_dir_fd=parent)
        except BaseException:
            with suppress(FileNotFoundError):
                os.unlink(draft, dir_fd=parent)
            raise

    def _enter(self, components: Sequence[str]) -> int:
        """Return a descriptor of a directory, which is valid until the next call."""
        depth = len(self._components)
        if components[:depth] != self._components:
            self._change_to(os.dup(self._root), [])
        for name in components[len(self._components) :]:
            self._change_to(_open_or_create(self._current, name), [*self._components, name])
        return self._current

    def _change_to(self, directory: int, components: Sequence[str]) -> None:
        os.close(self._current)
        self._current, self._components = directory, components


def _components(name: str) -> list[str]:
    components = [part for part in name.split("/") if part not in ("", ".")]
    if name.startswith("/") or ".." in components or "\0" in name:
        raise OSError(errno.EXDEV, f"{name!r} is outside the destination")
    return components


def _open_or_create(parent: int, name: str) -> int:
    try:
        with suppress(FileNotFoundError):
            return open_directory(name, dir_fd=parent)
        with suppress(FileExistsError):
            os.mkdir(name, 0o755, dir_fd=parent)
        return open_directory(name, dir_fd=parent)
    except OSError:
        # Linux and macOS report a link with different errors.
        with suppress(FileNotFoundError):
            if stat.S_ISLNK(os.lstat(name, dir_fd=parent).st_mode):
                raise OSError(errno.ELOOP, f"{name!r} is a symbolic link") from None
        raise


def _set_metadata(fd: int, member: TarInfo, owner: tuple[int, int] | None) -> None:
    mode = member.mode & _SAFE_MODE
    if owner is None:
        mode |= 0o700 if member.isdir() else 0o600
    # As in tar, the content matters more: FAT and shared folders refuse owners and modes.
    with suppress(OSError, OverflowError, ValueError):
        os.fchmod(fd, mode)
        os.utime(fd, (member.mtime, member.mtime))
        if owner is not None:
            os.fchown(fd, *owner)
