"""Recognizing the reference solutions that earlier releases wrote into a learner's project."""

from __future__ import annotations

import json
from pathlib import Path

from labkit.base.files.written_files import WrittenFiles
from labkit.load.application import FILE
from labkit.records.course.course_directory import builtin_course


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
