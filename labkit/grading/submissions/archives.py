"""Zip files among the submissions, listed as directories of the same name."""

from __future__ import annotations

import io
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from zipfile import ZipFile

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.uploads import Upload, list_entries, open_zip

_MAX_DEPTH = 3
_MAX_ENTRIES = 100_000
_MAX_BYTES = 2 << 30
"""The limit on the notebooks and zip files in one archive, at all depths."""


@dataclass
class _Budget:
    """The remaining limits on unpacking one archive."""

    entries: int = _MAX_ENTRIES
    size: int = _MAX_BYTES


class _Opener:
    """A cache of the archive last used at each depth, so that a class is never all in memory."""

    def __init__(self) -> None:
        self._open: dict[int, tuple[Upload, ZipFile]] = {}

    def open(self, archive: Upload, depth: int) -> ZipFile:
        cached = self._open.get(depth)
        if cached is None or cached[0] is not archive:
            source = archive.path or io.BytesIO(archive.read())
            cached = self._open[depth] = archive, open_zip(source, archive.parts[-1])
        return cached[1]


def expand_archives(uploads: Iterable[Upload], *, every: bool = False) -> list[Upload]:
    """Return `uploads`, with each zip file that holds a notebook followed by its entries.

    With `every`, all zip files are expanded. An archive that is damaged or too large gets one
    unreadable notebook, which gives the reason.
    """
    opener, expanded = _Opener(), []
    for upload in uploads:
        expanded.append(upload)
        if upload.is_archive:
            try:
                entries = list(_entries(upload, opener, _Budget(), 1))
            except InvalidParameter as error:
                entries = [_unreadable(upload, error)]
            if every or any(entry.is_notebook for entry in entries) or len(upload.parts) == 1:
                expanded += entries
    return expanded


def _entries(archive: Upload, opener: _Opener, budget: _Budget, depth: int) -> Iterator[Upload]:
    name = archive.parts[-1]
    if depth > _MAX_DEPTH:
        raise InvalidParameter(f"{name} is nested in more than {_MAX_DEPTH} zip files")
    for entry in list_entries(partial(opener.open, archive, depth), name):
        budget.entries -= 1
        budget.size -= entry.size if entry.is_notebook or entry.is_archive else 0
        if budget.entries < 0 or budget.size < 0:
            raise InvalidParameter(
                f"{name} unpacks to more than {_MAX_ENTRIES} files or {_MAX_BYTES >> 30} GiB"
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

    name = f"{archive.parts[-1][:-4]}.ipynb"
    return Upload((*archive.parts, name), archive.modified, 0, 0, read, source=archive.source)
