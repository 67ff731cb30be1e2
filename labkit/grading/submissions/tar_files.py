"""Tar files, repacked as zip files: those have an index, so an entry can be read by itself."""

from __future__ import annotations

import shutil
import stat
import tarfile
import time
import zipfile
from typing import IO

MAX_FILES = 200_000
MAX_UNPACKED_BYTES = 2 << 30
_MAX_HEADER_BYTES = 1 << 20
_ZIP_TIMES = (315_619_200, 1 << 32)
"""A zip file holds the years from 1980 to 2107."""


class _Member(tarfile.TarInfo):
    def _proc_member(self, archive: tarfile.TarFile) -> tarfile.TarInfo:
        # tarfile reads an extended header into memory at whatever size it declares.
        if not self.isreg() and self.size > _MAX_HEADER_BYTES:
            raise tarfile.ReadError("a header is too large")
        member: tarfile.TarInfo = super()._proc_member(archive)  # type: ignore[misc]
        return member


def is_tar(file: IO[bytes]) -> bool:
    """Return whether a file begins with a member of a tar file, compressed or not."""
    try:
        with tarfile.open(fileobj=file, tarinfo=_Member) as tar:
            return tar.next() is not None
    except tarfile.TarError:
        return False
    finally:
        file.seek(0)


def repack(source: IO[bytes], target: IO[bytes]) -> None:
    """Write the members of a tar file to `target` as a zip file. No path of theirs is opened.

    Raises whatever tarfile and the decompressors raise for damaged data.
    """
    with tarfile.open(fileobj=source, tarinfo=_Member) as tar, zipfile.ZipFile(target, "w") as out:
        unpacked = 0
        for count, member in enumerate(tar, 1):
            unpacked += member.size
            if count > MAX_FILES or unpacked > MAX_UNPACKED_BYTES:
                limit = f"{MAX_FILES} files or {MAX_UNPACKED_BYTES >> 30} GiB"
                raise tarfile.ReadError(f"it unpacks to more than {limit}")
            with out.open(_entry(member), "w") as entry:
                if member.isreg() and (content := tar.extractfile(member)):
                    shutil.copyfileobj(content, entry)
                elif member.issym():  # a zip file has the target as the content
                    entry.write(member.linkname.encode(errors="surrogateescape"))


def _entry(member: tarfile.TarInfo) -> zipfile.ZipInfo:
    name = member.name.encode(errors="surrogateescape").decode(errors="replace")
    modified = min(max(member.mtime, _ZIP_TIMES[0]), _ZIP_TIMES[1])
    entry = zipfile.ZipInfo(f"{name}/" if member.isdir() else name, time.localtime(modified)[:6])
    kind = stat.S_IFREG if member.isreg() else stat.S_IFLNK
    entry.external_attr = (kind | member.mode & 0o777) << 16
    return entry
