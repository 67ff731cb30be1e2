"""The files that were handed in, listed alike for a directory and an archive."""

from __future__ import annotations

import io
import os
import stat
import tempfile
import unicodedata
import weakref
import zipfile
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path, PurePosixPath
from typing import IO

from labkit.base.errors import InvalidParameter
from labkit.base.files.trees import is_inner_link, walk_tree
from labkit.grading.submissions.file_kinds import (
    ARCHIVE_SUFFIX,
    CLOSED_ARCHIVES,
    EXPORTS,
    HEAD_BYTES,
    is_litter,
    looks_like_notebook,
)
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.tar_files import MAX_FILES, is_tar, repack
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import (
    MAX_NOTEBOOK_BYTES,
    Attachment,
    read_file,
)

_UTF8_FLAG = 0x800
_MAX_NAMES = 5
_MAX_TARGET_BYTES = 4096


@dataclass(frozen=True)
class FileLimits:
    """The number and the total size of the files that a replay gets beside its notebook."""

    files: int
    size: int

    def __str__(self) -> str:
        return f"{self.files:,} files or {self.size >> 20} MiB"


EXERCISE_LIMITS = FileLimits(1000, 8 << 20)
PROJECT_LIMITS = FileLimits(128_000, 500 << 20)
"""Those of a milestone's check, which counts each file as at least 4 KiB."""


def file_limits(exercise: Exercise) -> FileLimits:
    """Return the limits of an exercise's hand-in, for packing it and for reading it."""
    return PROJECT_LIMITS if exercise.files_only else EXERCISE_LIMITS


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
    has_cells: bool = False
    """Whether its content begins like a notebook's."""
    read_up_to: Callable[[int], bytes] | None = None
    """Like `read`, but with another limit than a notebook's, and for a link its target."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "source", self.source or self.parts)

    @property
    def parents(self) -> list[tuple[str, ...]]:
        """The directories and archives of the download that hold it."""
        return [self.source[:length] for length in range(1, len(self.source))]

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
        is_named = ARCHIVE_SUFFIX.search(self.parts[-1]) is not None
        return is_named and not (self.is_folder or self.is_hidden or self.has_cells)

    @property
    def is_folder(self) -> bool:
        return stat.S_ISDIR(self.mode)

    @property
    def is_link(self) -> bool:
        return stat.S_ISLNK(self.mode)

    def content(self, limit: int) -> bytes:
        """Return at most `limit` bytes of a file, or a link's target. Raises InvalidParameter."""
        return self.read_up_to(limit) if self.read_up_to else self.read()

    @property
    def is_hidden(self) -> bool:
        return any(part.startswith(".") for part in self.parts)

    @property
    def is_receipt(self) -> bool:
        """Whether it is Blackboard's record of an attempt, whose path is only the student."""
        return self.origin.platform == "blackboard" and len(self.parts) == 1

    @property
    def is_notebook(self) -> bool:
        return self.has_cells or (not self.is_folder and self.parts[-1].lower().endswith(".ipynb"))

    @property
    def is_document(self) -> bool:
        """Whether it is made for reading, so that a replay can usually do without it."""
        return self.is_notebook or self.parts[-1].lower().endswith(EXPORTS)


def names_of(files: Sequence[Upload]) -> str:
    """Return the first few names of files, for a message."""
    names = sorted({upload.source[-1] for upload in files})
    more = f" and {len(names) - _MAX_NAMES} more" if len(names) > _MAX_NAMES else ""
    return ", ".join(names[:_MAX_NAMES]) + more


def list_folder(source: Path) -> Iterator[Upload]:
    """Yield everything below `source`, without following symbolic links."""
    for count, path in enumerate(_walk(source)):
        if count > MAX_FILES:
            raise InvalidParameter(f"{source.name} holds more than {MAX_FILES} files")
        try:
            status = path.lstat()
        except OSError:
            continue  # removed while we looked
        is_regular = stat.S_ISREG(status.st_mode)
        yield Upload(
            _normalize(path.relative_to(source).parts),
            status.st_mtime,
            status.st_mode,
            status.st_size,
            partial(read_file, path),
            path if is_regular else None,
            has_cells=is_regular and _has_cells(partial(io.FileIO, path)),
            read_up_to=partial(_read_path, path),
        )


def _read_path(path: Path, limit: int) -> bytes:
    with suppress(OSError):  # it is no link
        return os.fsencode(os.readlink(path))
    return read_file(path, limit=limit)


def _walk(source: Path) -> Iterator[Path]:
    for parent, directories, files in walk_tree(source):
        directories[:] = sorted(name for name in directories if not is_litter([name]))
        names = directories + [name for name in files if not is_litter([name])]
        yield from (Path(parent, name) for name in sorted(names))


def _has_cells(open_file: Callable[[], IO[bytes]]) -> bool:
    # Each archive format raises its own exceptions. Whoever reads the file reports them.
    with suppress(Exception), open_file() as file:
        return looks_like_notebook(file.read(HEAD_BYTES))
    return False


def open_archive(source: Path | bytes, name: str) -> zipfile.ZipFile:
    """Open a zip or tar file, whichever it is. Raises InvalidParameter if it is neither."""
    with ExitStack() as stack:
        try:
            file: IO[bytes] = (
                stack.enter_context(source.open("rb"))
                if isinstance(source, Path)
                else io.BytesIO(source)
            )
            if is_tar(file):
                tar, file = file, stack.enter_context(tempfile.TemporaryFile())
                repack(tar, file)
            archive = zipfile.ZipFile(file)
        except Exception as error:  # each archive format raises its own exceptions
            reason = str(error)
            if isinstance(error, zipfile.BadZipFile) and not name.lower().endswith(".zip"):
                reason = "it is damaged, or neither a zip nor a tar file"
            if name.lower().endswith(CLOSED_ARCHIVES):
                reason = "labkit opens only zip and tar files, so unpack it first"
            raise InvalidParameter(f"cannot read {name}: {reason}") from error
        # It stays open while an entry is in use. Nested archives form a reference cycle, in which
        # the garbage collector could reach the open file before the archive that closes it.
        weakref.finalize(archive, stack.pop_all().close)
    return archive


def list_archive(path: Path) -> Iterator[Upload]:
    """Yield the entries of a zip or tar file. Raises InvalidParameter if it is damaged."""
    # It stays open for its entries: opening it again would read its whole index for each.
    archive = open_archive(path, path.name)
    yield from list_entries(lambda: archive, path.name)


def list_entries(archive: Callable[[], zipfile.ZipFile], label: str) -> Iterator[Upload]:
    """Yield the entries of the zip file that `archive` returns. Raises InvalidParameter."""
    opened = archive()
    if len(opened.infolist()) > MAX_FILES:
        raise InvalidParameter(f"{label} holds more than {MAX_FILES} files")
    for entry in opened.infolist():
        name = _entry_name(entry).replace("\\", "/").lstrip("/")
        parts = tuple(part for part in PurePosixPath(name).parts if part != "..")  # as unzip does
        try:
            when = datetime(*entry.date_time).timestamp()  # noqa: DTZ001 - zip has local time only
        except ValueError:
            when = 0.0
        mode = stat.S_IFDIR if name.endswith("/") else entry.external_attr >> 16
        if parts and not is_litter(parts):
            yield Upload(
                _normalize(parts),
                when,
                mode,
                entry.file_size,
                partial(_read_regular_entry, archive, entry),
                has_cells=_has_cells(partial(opened.open, entry)),
                read_up_to=partial(_read_entry, archive, entry),
            )


@dataclass
class Attached:
    """The files that a replay gets, why it lacks each other one, and what that may cost."""

    files: list[Attachment] = field(default_factory=list)
    left_out: dict[str, str] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)


def read_attachments(files: Mapping[str, Upload], limits: FileLimits) -> Attached:
    """Read files by their paths, up to the limits: the smallest first, and documents last."""
    attached, too_large = Attached(), []
    remaining = limits.size
    directories = {str(parent) for path in files for parent in PurePosixPath(path).parents}
    for path in sorted(files, key=lambda path: (files[path].is_document, files[path].size, path)):
        upload = files[path]
        if upload.size > remaining or len(attached.files) == limits.files:
            attached.left_out[path] = f"a replay gets no more than {limits}"
            if not upload.is_document:
                too_large.append(path)
            continue
        try:
            data = (
                _link_target(path, upload, directories)
                if upload.is_link
                else upload.content(limits.size)
            )
        except InvalidParameter as error:
            attached.left_out[path] = error.message
            attached.problems.append(f"the notebook runs without {path}: {error.message}")
            continue
        remaining -= len(data)
        is_executable = bool(upload.mode & stat.S_IXUSR) and not upload.is_link
        attached.files.append(Attachment(path, data, is_executable, upload.is_link))
    if too_large:
        attached.problems.append(
            f"more than {limits} came with the notebook, which runs without {len(too_large)} of "
            f"them, such as {too_large[-1]}"
        )
    return attached


def _link_target(path: str, link: Upload, directories: Container[str]) -> bytes:
    """Return a link's target. Raises InvalidParameter unless it stays among the student's files."""
    if link.size <= _MAX_TARGET_BYTES and path not in directories:
        target = unicodedata.normalize("NFC", os.fsdecode(link.content(_MAX_TARGET_BYTES)))
        if is_inner_link(path, target):
            return os.fsencode(target)
    raise InvalidParameter("it is a symbolic link that may lead out of the notebook's directory")


def _entry_name(entry: zipfile.ZipInfo) -> str:
    """Return an entry's name. Many programs write UTF-8 without the flag that declares it."""
    if not entry.flag_bits & _UTF8_FLAG:
        with suppress(UnicodeError):
            return entry.filename.encode("cp437").decode()
    return entry.filename


def _read_regular_entry(archive: Callable[[], zipfile.ZipFile], entry: zipfile.ZipInfo) -> bytes:
    if stat.S_ISLNK(entry.external_attr >> 16):
        raise InvalidParameter(f"cannot read {entry.filename}: it is a link, or no regular file")
    return _read_entry(archive, entry, MAX_NOTEBOOK_BYTES)


def _read_entry(
    archive: Callable[[], zipfile.ZipFile], entry: zipfile.ZipInfo, limit: int
) -> bytes:
    """Read an archive entry up to `limit` bytes, without trusting its declared size."""
    try:
        with archive().open(entry) as file:
            data = file.read(limit + 1)
    except Exception as error:  # each archive format raises its own exceptions
        raise InvalidParameter(f"cannot unpack {entry.filename}: {error}") from error
    if len(data) > limit:
        raise InvalidParameter(f"{entry.filename} is larger than {limit >> 20} MiB")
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
