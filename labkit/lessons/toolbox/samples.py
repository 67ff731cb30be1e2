"""`labkit.sample()`: the source of the applications that the lessons work on.

They are part of the package because the grader's sandbox hides the course's own directories.
Published exercises build them, so their settings and paths must stay compatible.
"""

from __future__ import annotations

from pathlib import Path

from labkit.base.errors import NotFound, SystemFailure
from labkit.base.files.written_files import WrittenFiles

SAMPLES = Path(__file__).with_name("sample-apps")


def sample(name: str) -> None:
    """Copy a sample application, such as `shop`, to ./NAME. Files that are there already stay."""
    names = sorted(path.name for path in SAMPLES.iterdir())
    if name not in names:
        raise NotFound(f"there is no sample {name!r}", hint=f"choose one of {', '.join(names)}")
    files = WrittenFiles(Path(name))
    try:
        for source in sorted((SAMPLES / name).rglob("*")):
            if source.is_file() and "__pycache__" not in source.parts:
                files.copy(str(source.relative_to(SAMPLES / name)), source)
    except OSError as error:
        raise SystemFailure(
            f"cannot copy the sample to ./{name}: {error.strerror}",
            hint="check that no file has that name, and that the disk is not full",
        ) from error
