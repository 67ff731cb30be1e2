"""The files that were handed in, listed alike for a directory and a zip file."""

from __future__ import annotations

import os
import stat
import unicodedata
import weakref
import zipfile
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path, PurePosixPath
from typing import IO

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.origin import Origin
from labkit.records.course.notebook_file import (
    MAX_NOTEBOOK_BYTES,
    Attachment,
    read_file,
)

_UTF8_FLAG = 0x800
_MAX_FILES = 100_000
MAX_ATTACHMENTS = 1000
MAX_ATTACHED_BYTES = 8 << 20


@dataclass(frozen=True)
class Upload:
    """A file or directory. `parts` is its path below the submissions."""

    parts: tuple[str, ...]
    modified: float
    mode: int
    size: int
    read: Callable[[], bytes]
    path: Path | None = None
    """The location of a regular file that is not in an archive."""
    origin: Origin = field(default_factory=Origin)
    source: tuple[str, ...] = ()
    """Its path in the download. It stays when `parts` is rewritten in a student's own terms."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "source", self.source or self.parts)

    @property
    def attempt(self) -> tuple[str, bool]:
        """What a platform tells the student's attempts apart by, as a sort key."""
        return self.origin.submitted, bool(self.origin.late)

    @property
    def order(self) -> tuple[str, bool, int, float]:
        """The sort key from old to new. A platform's word counts before the file's own time."""
        return *self.attempt, self.origin.sequence, self.modified

    @property
    def is_archive(self) -> bool:
        return not self.is_folder and not self.is_hidden and self.parts[-1].lower().endswith(".zip")

    @property
    def is_folder(self) -> bool:
        return stat.S_ISDIR(self.mode)

    @property
    def is_hidden(self) -> bool:
        return any(part.startswith(".") for part in self.parts)

    @property
    def is_receipt(self) -> bool:
        """Whether it is Blackboard's record of an attempt, whose path is only the student."""
        return self.origin.platform == "blackboard" and len(self.parts) == 1

    @property
    def is_notebook(self) -> bool:
        return not self.is_folder and self.parts[-1].lower().endswith(".ipynb")


def list_folder(source: Path) -> Iterator[Upload]:
    """Yield everything below `source`, without following symbolic links."""
    for count, path in enumerate(_walk(source)):
        if count > _MAX_FILES:
            raise InvalidParameter(f"{source.name} holds more than {_MAX_FILES} files")
        parts = path.relative_to(source).parts
        try:
            status = path.lstat()
        except OSError:
            continue  # removed while we looked
        if _is_listed(parts):
            read = partial(read_file, path)
            location = path if stat.S_ISREG(status.st_mode) else None
            yield Upload(
                _normalize(parts), status.st_mtime, status.st_mode, status.st_size, read, location
            )


def _walk(source: Path) -> Iterator[Path]:
    """Yield the paths below `source`, without entering hidden directories such as .git."""
    for parent, directories, files in os.walk(source):
        yield from (Path(parent, name) for name in sorted(directories + files))
        directories[:] = sorted(name for name in directories if not name.startswith("."))


def open_zip(source: Path | IO[bytes], name: str) -> zipfile.ZipFile:
    """Open a zip file for reading. Raises InvalidParameter if it is damaged."""
    try:
        archive = zipfile.ZipFile(source)
    except (OSError, ValueError, zipfile.BadZipFile, NotImplementedError) as error:
        raise InvalidParameter(f"cannot read {name}: {error}") from error
    if isinstance(source, Path) and archive.fp is not None:
        # It stays open while an entry is in use. Nested archives form a reference cycle, in which
        # the garbage collector could reach the open file before the archive that closes it.
        weakref.finalize(archive, archive.fp.close)
    return archive


def list_zip(path: Path) -> Iterator[Upload]:
    """Yield the entries of a zip file. Raises InvalidParameter if it is damaged."""
    # It stays open for its entries: opening it again would read its whole index for each.
    archive = open_zip(path, path.name)
    yield from list_entries(lambda: archive, path.name)


def list_entries(archive: Callable[[], zipfile.ZipFile], label: str) -> Iterator[Upload]:
    """Yield the entries of the zip file that `archive` returns. Raises InvalidParameter."""
    entries = archive().infolist()
    if len(entries) > _MAX_FILES:
        raise InvalidParameter(f"{label} holds more than {_MAX_FILES} files")
    for entry in entries:
        name = _entry_name(entry).replace("\\", "/").lstrip("/")
        parts = PurePosixPath(name).parts
        try:
            when = datetime(*entry.date_time).timestamp()  # noqa: DTZ001 - zip has local time only
        except ValueError:
            when = 0.0
        mode = stat.S_IFDIR if name.endswith("/") else entry.external_attr >> 16
        if _is_listed(parts):
            read = partial(_read_entry, archive, entry)
            yield Upload(_normalize(parts), when, mode, entry.file_size, read)


def read_attachments(
    files: Collection[tuple[str, Upload]],
) -> tuple[tuple[Attachment, ...], list[str]]:
    """Read (path, file) pairs, the smallest first. Also return why any were left out."""
    attachments: list[Attachment] = []
    problems, too_large = [], []
    remaining = MAX_ATTACHED_BYTES
    for path, upload in sorted(files, key=lambda file: (file[1].size, file[0])):
        if upload.size > remaining or len(attachments) == MAX_ATTACHMENTS:
            too_large.append(path)
            continue
        try:
            data = upload.read()
        except InvalidParameter as error:
            problems.append(f"the notebook runs without {path}: {error.message}")
            continue
        remaining -= len(data)
        attachments.append(Attachment(path, data, bool(upload.mode & stat.S_IXUSR)))
    if too_large:
        problems.append(
            f"more than {MAX_ATTACHMENTS} files or {MAX_ATTACHED_BYTES >> 20} MiB came with the "
            f"notebook, which runs without {len(too_large)} of them, such as {too_large[-1]}"
        )
    return tuple(attachments), problems


def _is_listed(parts: tuple[str, ...]) -> bool:
    """Return whether a path may be a student's work, and not a tool's data or outside the root."""
    return (
        bool(parts)
        and parts[-1] not in ("..", ".DS_Store")
        and not any(part.startswith(".") for part in parts[:-1])
        and not {"__MACOSX", "__pycache__"}.intersection(parts)
    )


def _entry_name(entry: zipfile.ZipInfo) -> str:
    """Return an entry's name. Many programs write UTF-8 without the flag that declares it."""
    if not entry.flag_bits & _UTF8_FLAG:
        with suppress(UnicodeError):
            return entry.filename.encode("cp437").decode()
    return entry.filename


def _read_entry(archive: Callable[[], zipfile.ZipFile], entry: zipfile.ZipInfo) -> bytes:
    """Read an archive entry up to the size limit, without trusting its declared size."""
    try:
        with archive().open(entry) as file:
            data = file.read(MAX_NOTEBOOK_BYTES + 1)
    except Exception as error:  # each archive format raises its own exceptions
        raise InvalidParameter(f"cannot unpack {entry.filename}: {error}") from error
    if len(data) > MAX_NOTEBOOK_BYTES:
        raise InvalidParameter(f"{entry.filename} is larger than {MAX_NOTEBOOK_BYTES >> 20} MiB")
    return data


def _normalize(parts: tuple[str, ...]) -> tuple[str, ...]:
    """Normalize a path, so that one student's files are not attributed to two students.

    Older systems store Latin-1, and macOS decomposes accents.
    """
    names = []
    for name in parts:
        try:
            name.encode()
        except UnicodeEncodeError:
            name = os.fsencode(name).decode("cp1252", "replace")
        names.append(unicodedata.normalize("NFC", name))
    return tuple(names)
