"""The base of a copy that a release up to 0.11.0 made, which recorded none.

`released-lessons.tar.xz` has the lessons of those releases, each below its version. It will not
grow, because later releases record the base. A release is ruled out if the copy has a cell or a
file exactly as another release had it, and as this one did not. If 0.10.0 says "Teh image", 0.11.0
says "The image", and the copy says "Teh image", it did not begin from 0.11.0. Only a version that
is left alone is used.
"""

from __future__ import annotations

import io
import lzma
import stat
import tarfile
from collections.abc import Callable, Iterable, Mapping
from functools import cache
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import replace_file
from labkit.instructor.authoring.course.corrections.file_version import FileVersion, cell_text
from labkit.instructor.authoring.course.corrections.lesson_copy import LessonCopy

_MIN_COPIED_LENGTH = 100
"""Of a text that shows a lesson to be a copy. Any exercise has the cell `%check`."""
_Files = Mapping[str, FileVersion]
_Piece = tuple[str, str, str]
"""A file's path, a cell's ID or "", and a text."""


@cache
def _releases() -> dict[str, dict[str, FileVersion]]:
    packed = Path(__file__).with_name("released-lessons.tar.xz").read_bytes()
    releases: dict[str, dict[str, FileVersion]] = {}
    with tarfile.open(fileobj=io.BytesIO(lzma.decompress(packed))) as archive:
        for member in archive:
            if file := archive.extractfile(member):
                version, _, name = member.name.partition("/")
                is_executable = bool(member.mode & stat.S_IXUSR)
                files = releases.setdefault(version, {})
                files[name] = FileVersion(name, file.read(), is_executable)
    return releases


def _released_versions(copy: LessonCopy) -> dict[str, _Files]:
    """Return the lesson's own files in each release that had it, oldest first."""
    versions: dict[str, _Files] = {}
    for release, files in _releases().items():
        names = [name for name in files if f"{name}/".startswith(f"{copy.name}/")]
        if names and copy.checks_name in files:
            versions[release] = {name: files[name] for name in (*names, copy.checks_name)}
    return versions


def _pieces(files: Iterable[FileVersion]) -> set[_Piece]:
    pieces = set()
    for file in files:
        if file.is_notebook:
            cells = file.document["cells"]
            pieces |= {(file.name, str(cell.get("id")), cell_text(cell)) for cell in cells}
        else:
            pieces.add((file.name, "", file.content.hex() if file.text is None else file.text))
    return pieces


def _lines(files: Iterable[FileVersion]) -> set[_Piece]:
    lines = set()
    for name, cell_id, text in _pieces(files):
        lines |= {(name, cell_id, line) for line in text.split("\n")}
    return lines


def _not_ruled_out(
    versions: Mapping[str, _Files],
    yours: list[FileVersion],
    split: Callable[[Iterable[FileVersion]], set[_Piece]],
) -> dict[str, _Files]:
    released = {release: split(files.values()) for release, files in versions.items()}
    unedited = split(yours) & set().union(*released.values())
    return {release: versions[release] for release in versions if unedited <= released[release]}


def _meaning(files: _Files) -> dict[str, object]:
    return {name: file.meaning for name, file in files.items()}


def find_base(copy: LessonCopy) -> str:
    """Record a copy's base, or that it is unknown. Return what to tell the instructor, or "".

    Raises LabkitError and OSError.
    """
    versions = _released_versions(copy)
    names = {name for files in versions.values() for name in files}
    yours = list(filter(None, map(copy.yours, names)))
    released = _pieces(file for files in versions.values() for file in files.values())
    if all(len(text) < _MIN_COPIED_LENGTH for _, _, text in _pieces(yours) & released):
        return ""
    possible = _not_ruled_out(versions, yours, _pieces)
    # Those may differ only in a cell or a file that was edited, which has unedited lines too.
    possible = _not_ruled_out(possible, yours, _lines) or possible
    if not copy.yours(copy.checks_name):  # those releases copied it, so a later one's base is lost
        possible = {}
    meanings = [_meaning(files) for files in possible.values()]
    if not meanings or any(meaning != meanings[0] for meaning in meanings):
        copy.unknown_base_record.parent.mkdir(parents=True, exist_ok=True)
        replace_file(copy.unknown_base_record, " ".join(possible or versions) + "\n", mode=0o644)
        return ""
    record_release(copy, list(possible)[-1])
    return (
        f"{copy.name}: its starting point was not recorded. What you left unedited matches only "
        f"the lesson of labkit {' and '.join(possible)}, which is recorded now."
    )


def record_release(copy: LessonCopy, release: str) -> None:
    """Record that a copy began from this release. Raises InvalidParameter and OSError."""
    versions = _released_versions(copy)
    if release not in versions:
        raise InvalidParameter(
            f"labkit {release} is no release that had {copy.name} and recorded no starting point",
            hint=f"one of: {', '.join(versions)}",
        )
    pictures = {name: _releases()[release].get(name) for name in copy.file_names}
    copy.record_base({**pictures, **versions[release]})
