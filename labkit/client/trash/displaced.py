"""Making room for files that must be replaced, whoever wrote what is there."""

from __future__ import annotations

from collections.abc import Iterable

from labkit.base.written_files import WrittenFiles
from labkit.client.trash.files import FileTrash, move

__all__ = ["trash_unrecorded"]


def trash_unrecorded(
    files: WrittenFiles, names: Iterable[str], trash: FileTrash, title: str
) -> list[str]:
    """Move those of `names` that are not replaceable to the trash, and return them.

    Raises OSError.
    """
    unrecorded = [name for name in names if not files.is_replaceable(name)]
    if unrecorded:
        item = trash.create_for(files.root.absolute(), title, "")
        for name in unrecorded:
            target = trash.data(item) / name
            target.parent.mkdir(parents=True, exist_ok=True)
            move(files.root / name, target)
        trash.close(item)
    return unrecorded
