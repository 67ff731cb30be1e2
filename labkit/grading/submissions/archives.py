"""Zip and tar files among the submissions, listed as directories of the same name."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from zipfile import ZipFile

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.file_kinds import ARCHIVE_SUFFIX
from labkit.grading.submissions.tar_files import MAX_FILES, MAX_UNPACKED_BYTES
from labkit.grading.submissions.uploads import PROJECT_LIMITS, Upload, list_entries, open_archive
from labkit.records.course.notebook_file import MAX_NOTEBOOK_BYTES

_MAX_DEPTH = 3


@dataclass
class _Budget:
    """The remaining limits on unpacking one archive, at all depths."""

    entries: int = MAX_FILES
    size: int = MAX_UNPACKED_BYTES


class _Opener:
    """A cache of the archive last used at each depth, so that a class is never all in memory."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._open: dict[int, tuple[Upload, ZipFile]] = {}

    def open(self, archive: Upload, depth: int) -> ZipFile:
        cached = self._open.get(depth)
        if cached is None or cached[0] is not archive:
            read = archive.read if archive.is_link else partial(archive.content, self._limit)
            source = archive.path or read()
            cached = self._open[depth] = archive, open_archive(source, archive.parts[-1])
        return cached[1]


def expand_archives(uploads: Iterable[Upload], *, is_project: bool = False) -> list[Upload]:
    """Return `uploads`, with each archive that holds a notebook followed by its entries.

    For a project, all archives are expanded, and one within another may be as large as a project.
    An archive that is damaged or too large gets one unreadable notebook, which gives the reason.
    """
    opener = _Opener(MAX_NOTEBOOK_BYTES + (PROJECT_LIMITS.size if is_project else 0))
    expanded = []
    for upload in uploads:
        expanded.append(upload)
        if upload.is_archive:
            try:
                entries = list(_entries(upload, opener, _Budget(), 1))
            except InvalidParameter as error:
                entries = [_unreadable(upload, error)]
            if is_project or any(entry.is_notebook for entry in entries) or len(upload.parts) == 1:
                expanded += entries
    return expanded


def _entries(archive: Upload, opener: _Opener, budget: _Budget, depth: int) -> Iterator[Upload]:
    name = archive.parts[-1]
    if depth > _MAX_DEPTH:
        raise InvalidParameter(f"{name} is nested in more than {_MAX_DEPTH} archives")
    for entry in list_entries(partial(opener.open, archive, depth), name):
        budget.entries -= 1
        # A tar file was unpacked as a whole, and of a zip file only these entries are.
        is_unpacked = entry.is_notebook or entry.is_archive or not name.lower().endswith(".zip")
        budget.size -= entry.size if is_unpacked else 0
        if budget.entries < 0 or budget.size < 0:
            raise InvalidParameter(
                f"{name} unpacks to more than {MAX_FILES} files or {MAX_UNPACKED_BYTES >> 30} GiB"
            )
        path = (*archive.parts, *entry.parts)
        upload = replace(entry, parts=path, source=path)
        yield upload
        if upload.is_archive:
            try:
                yield from list(_entries(upload, opener, budget, depth + 1))
            except InvalidParameter as error:  # it may be one student's, in the zip of a class
                yield _unreadable(upload, error)


def _unreadable(archive: Upload, error: InvalidParameter) -> Upload:
    def read() -> bytes:
        raise error

    name = ARCHIVE_SUFFIX.sub(".ipynb", archive.parts[-1])
    return Upload((*archive.parts, name), archive.modified, 0, 0, read, source=archive.source)
