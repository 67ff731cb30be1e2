"""An earlier edition's exercises in one file, EDITION.zip, which has a directory for each.

`python -m labkit.records.course.edition_archive ARCHIVE DIRECTORY...` adds exercises to it.
"""

from __future__ import annotations

import atexit
import io
import shutil
import stat
import sys
import tempfile
import threading
import zipfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, SystemFailure
from labkit.base.files.stored_file import replace_file
from labkit.base.files.written_files import WrittenFiles

ORIGIN_LINK = ".packed-in"
"""In a temporary stand-in for `exercises`: a link to the real one, with the current edition."""
_CACHES = frozenset({"__pycache__", ".ipynb_checkpoints"})
_UNIX = 3

_lock = threading.Lock()
_copies: dict[tuple[Path, int, str], Path] = {}


@contextmanager
def _opened(archive: Path) -> Iterator[zipfile.ZipFile]:
    try:
        with zipfile.ZipFile(archive) as opened:
            yield opened
    except (OSError, KeyError, zipfile.BadZipFile) as error:
        raise InvalidParameter(
            f"cannot read the earlier edition {archive}: {error}",
            hint="restore that file, or reinstall labkit if it came with labkit",
        ) from error


def packed_names(archive: Path) -> list[str]:
    """Return the paths of the files in an archive. Raises InvalidParameter."""
    with _opened(archive) as opened:
        return opened.namelist()


def packed_exercises(archive: Path) -> list[str]:
    """Return the names of the exercises in an archive. Raises InvalidParameter."""
    paths = [name.partition("/") for name in packed_names(archive)]
    return [exercise for exercise, _, file in paths if file == "checks.py"]


def read_packed(archive: Path, path: str) -> bytes:
    """Return one file of an archive. Raises InvalidParameter."""
    with _opened(archive) as opened:
        return opened.read(path)


def unpacked(archive: Path, exercise: str) -> Path:
    """Return a copy of a packed exercise that lasts until this process ends. Raises LabkitError.

    The copy is temporary because the installation may be read-only. Its path ends as that of an
    edition that is not packed: earlier-editions/EDITION/NAME.
    """
    key = (archive.resolve(), archive.stat().st_mtime_ns, exercise)
    edition = Path(archive.parent.name, archive.stem)
    with _lock:
        copy = _copies.get(key)
        # A kernel can outlive the system's cleaning of temporary files.
        if copy is None or not (copy / edition / exercise / "checks.py").is_file():
            files = _files(archive, f"{exercise}/")
            try:
                copy = Path(tempfile.mkdtemp(prefix="labkit-edition-")).resolve()
                atexit.register(shutil.rmtree, copy, ignore_errors=True)
                (copy / ORIGIN_LINK).symlink_to(archive.absolute().parents[1])
                written = WrittenFiles(copy / edition)
                for name, (data, mode) in files.items():
                    written.write(name, data, mode=mode)
            except OSError as error:
                raise SystemFailure(
                    f"cannot unpack {exercise} from {archive}: {error.strerror}",
                    hint="set TMPDIR to a directory with free space",
                ) from error
            _copies[key] = copy
    return copy / edition / exercise


def _files(archive: Path, prefix: str = "") -> dict[str, tuple[bytes, int]]:
    """Return the content and the mode of each file whose path begins with `prefix`."""
    files = {}
    with _opened(archive) as opened:
        for entry in opened.infolist():
            name = entry.filename
            if name.startswith(prefix) and not entry.is_dir() and ".." not in name.split("/"):
                files[name] = opened.read(entry), _mode(entry.external_attr >> 16)
    return files


def _mode(mode: int) -> int:
    return 0o755 if mode & stat.S_IXUSR else 0o644


def pack(archive: Path, folders: Sequence[Path]) -> None:
    """Add exercises to an archive, which is created if needed. Raises LabkitError and OSError.

    The same files always give the same bytes: they are sorted, undated and not compressed.
    """
    files = _files(archive) if archive.exists() else {}
    for folder in map(Path.resolve, folders):
        if not (folder / "checks.py").is_file():
            raise InvalidParameter(
                f"cannot pack {folder}: it has no checks.py", hint="name an exercise's directory"
            )
        if f"{folder.name}/checks.py" in files:
            raise Conflict(
                f"cannot pack {folder.name}: {archive} has it already, and marks depend on that",
                hint="name another edition",
            )
        for path in folder.rglob("*"):
            name = path.relative_to(folder.parent)
            if path.is_file() and _CACHES.isdisjoint(name.parts):
                files[name.as_posix()] = path.read_bytes(), _mode(path.stat().st_mode)
    replace_file(archive, _zipped(files), mode=0o644)


def _zipped(files: dict[str, tuple[bytes, int]]) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, (data, mode) in sorted(files.items()):
            entry = zipfile.ZipInfo(name)
            entry.create_system, entry.external_attr = _UNIX, (stat.S_IFREG | mode) << 16
            archive.writestr(entry, data)
    return buffer.getvalue()


if __name__ == "__main__":
    if len(sys.argv) < 3 or not sys.argv[1].endswith(".zip"):
        sys.exit("usage: python -m labkit.records.course.edition_archive EDITION.zip DIRECTORY...")
    try:
        pack(Path(sys.argv[1]), [Path(argument) for argument in sys.argv[2:]])
    except (LabkitError, OSError) as failure:
        sys.exit(str(failure))
