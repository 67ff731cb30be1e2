"""Assembly of a root file system in memory, written as one reproducible tar archive."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO

from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.writer import TarWriter


@dataclass(slots=True)
class _Member:
    entry: TarEntry
    source: str | bytes = b""
    """The file's content, or its path on the host."""


class RootBuilder:
    """A root file system under construction. Missing parents are created with mode 0755."""

    def __init__(self) -> None:
        self._members: dict[str, _Member] = {}
        self._resolved_directories: dict[str, str] = {}
        """A cache of resolved directory paths, cleared when a symlink is added."""
        self.newest_ns = 0
        """The modification time of the newest host file, used as the image's creation time."""

    def __contains__(self, path: str) -> bool:
        return self._resolve(path) in self._members

    def paths(self) -> set[str]:
        """Return the paths of all members."""
        return set(self._members)

    def read(self, path: str) -> bytes:
        """Return the content of a file that was added to the root file system."""
        source = self._members[self._resolve(path)].source
        return source if isinstance(source, bytes) else Path(source).read_bytes()

    def folder(self, path: str, mode: int = 0o755, *, uid: int = 0, gid: int = 0) -> None:
        path = self._prepare_path(path)
        self._members[path] = _Member(TarEntry(path, "dir", mode, uid, gid))

    def text(self, path: str, content: str, mode: int = 0o644, *, gid: int = 0) -> None:
        """Add a file with the given text."""
        self.data(path, content.encode(), mode, gid=gid)

    def data(self, path: str, data: bytes, mode: int = 0o644, *, gid: int = 0) -> None:
        """Add a file with the given bytes."""
        path = self._prepare_path(path)
        self._members[path] = _Member(TarEntry(path, "file", mode, gid=gid, size=len(data)), data)

    def copy(
        self,
        source: Path | str,
        path: str,
        mode: int | None = None,
        *,
        gid: int = 0,
        found: os.stat_result | None = None,
        xattrs: Mapping[str, bytes] | None = None,
    ) -> None:
        """Add a host file, owned by root, with its own mode unless `mode` is given.

        `found` is its stat result, if the caller already has it.
        """
        found = found or os.stat(source)
        path = self._prepare_path(path)
        self.newest_ns = max(self.newest_ns, found.st_mtime_ns)
        bits = found.st_mode & 0o7777 if mode is None else mode
        self._members[path] = _Member(
            TarEntry(path, "file", bits, gid=gid, size=found.st_size, xattrs=xattrs or {}),
            str(source),
        )

    def symlink(self, path: str, target: str) -> None:
        path = self._prepare_path(path)
        self._members.setdefault(path, _Member(TarEntry(path, "symlink", 0o777, link=target)))
        self._resolved_directories.clear()

    def hard_link(self, path: str, target: str) -> None:
        """Add a hard link to the member `target`."""
        path = self._prepare_path(path)
        self._members.setdefault(
            path, _Member(TarEntry(path, "link", 0o755, link=self._resolve(target)))
        )

    def _prepare_path(self, path: str) -> str:
        """Resolve a member's path and create its parent directories."""
        path = self._resolve(path)
        self._add_parents(path)
        return path

    def _resolve(self, path: str) -> str:
        """Return the path under which a member is written, with directory symlinks resolved.

        A directory may be a symlink (Debian's /sbin to usr/sbin). Files below it must be written
        under its target, which comes later in the archive.
        """
        directory, _, name = path.strip("/").rpartition("/")
        if not directory:
            return name
        if (resolved := self._resolved_directories.get(directory)) is None:
            resolved = self._resolved_directories[directory] = self._follow_symlinks(
                [*directory.split("/"), ""]
            ).rstrip("/")
        return f"{resolved}/{name}"

    def _follow_symlinks(self, parts: list[str]) -> str:
        for depth in range(1, len(parts)):
            parent = self._members.get("/".join(parts[:depth]))
            if parent is not None and parent.entry.kind == "symlink":
                target = os.path.join("/", *parts[: depth - 1], parent.entry.link)
                resolved = os.path.normpath("/".join((target, *parts[depth:])))
                return self._follow_symlinks([*resolved.strip("/").split("/"), ""])
        return "/".join(parts)

    def _add_parents(self, path: str) -> None:
        parent = path.rpartition("/")[0]
        if parent and parent not in self._members:
            self.folder(parent)

    def content(self) -> str:
        """Return a hash of everything that determines the archive that `write` produces.

        Host files contribute their inode, size and timestamps instead of their content. Raises
        FileNotFoundError if one has been removed since it was added.
        """
        hasher = hashlib.sha256()
        for path in sorted(self._members, key=os.fsencode):
            member = self._members[path]
            hasher.update(repr(member.entry).encode("utf-8", "surrogateescape"))
            if isinstance(member.source, bytes):
                hasher.update(hashlib.sha256(member.source).digest())
            else:
                file_stat = os.stat(member.source)
                identity = (
                    file_stat.st_dev,
                    file_stat.st_ino,
                    file_stat.st_size,
                    file_stat.st_mtime_ns,
                    file_stat.st_ctime_ns,
                )
                hasher.update(repr(identity).encode())
        return hasher.hexdigest()

    def write(self, writer: TarWriter) -> None:
        """Write all members, sorted; hard links last, since a link needs its target."""
        # One time for all members, taken from the inputs, so that the archive is reproducible.
        created = self.newest_ns // 1_000_000_000 * 1_000_000_000
        ordered = sorted(self._members, key=os.fsencode)
        for links in (False, True):
            for path in ordered:
                member = self._members[path]
                if (member.entry.kind == "link") is not links:
                    continue
                entry = replace(member.entry, mtime_ns=created)
                if isinstance(member.source, bytes):
                    writer.add(entry, [(0, member.source)] if member.source else ())
                    continue
                with open(member.source, "rb") as file:
                    # The host may have been upgraded since the file was added, so use the size of
                    # the file that is actually open.
                    entry.size = os.fstat(file.fileno()).st_size
                    writer.add(entry, _content(file, entry.size))
        writer.close()


def _content(file: IO[bytes], size: int) -> Iterator[tuple[int, bytes]]:
    position = 0
    while position < size:
        data = file.read(min(1 << 20, size - position))
        if not data:
            return
        yield position, data
        position += len(data)
