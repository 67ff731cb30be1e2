"""The polls and the reference solutions that earlier releases wrote for a learner."""

from __future__ import annotations

import json
import os
import re
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.files.written_files import WrittenFiles
from labkit.load.application import FILE
from labkit.records.course.course_directory import builtin_course

_POLL_SIGNS = {
    "README.md": (rb"\A# Poll\r?\n",),
    "app.py": (b'"/votes"', b"DATA_DIR", b"REDIS_HOST"),
}
"""A learner may have rewritten either file. Another application for voting has neither."""


def is_undescribed_poll(directory: Path) -> bool:
    """Return whether a folder was started as the poll by a release up to 0.11.0."""
    if os.path.lexists(directory / FILE):
        return False
    for name, signs in _POLL_SIGNS.items():
        with suppress(OSError):
            data = (directory / name).read_bytes() if (directory / name).is_file() else b""
            if all(re.search(sign, data) for sign in signs):
                return True
    return False


def upgrade_poll(directory: Path) -> None:
    """Give such a poll its description, and leave any other folder alone. Raises SystemFailure."""
    try:
        if is_undescribed_poll(directory):
            describe_poll(directory)
    except OSError as error:
        raise SystemFailure(
            f"cannot add {FILE} to the poll in {directory}: {error.strerror}",
            hint="check the folder's permissions, and the disk's free space",
        ) from error


def describe_poll(directory: Path) -> None:
    """Give a poll the description that it lacked up to 0.11.0. Raises OSError."""
    files = WrittenFiles(directory)
    if directory.is_dir() and files.is_replaceable(FILE):
        files.write(FILE, (builtin_course() / "notebooks/project/start" / FILE).read_bytes())


def earlier_versions(number: int) -> list[tuple[str, str]]:
    """Return the name and `content_hash` of earlier releases' solutions, up to a milestone."""
    record = json.loads((builtin_course() / "notebooks/project/earlier-versions.json").read_bytes())
    versions = []
    for path, digests in record.items():
        milestone, _, name = path.partition("/")
        if int(milestone) <= number:
            versions += [(name, digest) for digest in digests]
    return versions
