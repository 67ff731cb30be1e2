"""Making room for files that must be replaced, by moving unrecorded ones to the trash."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from labkit.base.files.written_files import WrittenFiles
from labkit.client.trash.files import FileTrash
from labkit.records.labs.trash import TrashItem


def trash_files(
    directory: Path, names: Iterable[str], trash: FileTrash, title: str, owner: str = ""
) -> list[TrashItem]:
    """Move files of `directory` into one item, and return it unless it is empty. Raises OSError."""
    item = trash.create_for(directory, title, owner)
    for name in names:
        trash.put(item, name, directory / name)
    return trash.close(item)


def trash_unrecorded(
    files: WrittenFiles, names: Iterable[str], trash: FileTrash, title: str
) -> list[str]:
    """Move those of `names` that are not replaceable to the trash, and return them.

    Raises OSError.
    """
    unrecorded = [name for name in names if not files.is_replaceable(name)]
    if unrecorded:
        trash_files(files.root.absolute(), unrecorded, trash, title)
    return unrecorded
