"""The numbers that the parts of labkit's chapters had in earlier releases.

A route in course.toml names a part by its position, which a new part in front of it changes. The
key `part_numbers` records which release's positions the file means.
"""

from __future__ import annotations

import re

from labkit.base.version import __version__

__all__ = ["THIS_VERSION", "UNSTATED_VERSION", "Version", "current_part", "parse_version"]

Version = tuple[int, int]
THIS_VERSION = ".".join(__version__.split(".")[:2])
UNSTATED_VERSION = "0.8"
"""The last release whose courses had no key `part_numbers`."""
_RENUMBERED: dict[Version, dict[str, dict[int, int]]] = {
    (0, 9): {"08": {1: 1, 2: 3, 3: 4}, "15": {1: 1, 2: 2, 3: 4}},
}
"""By release and chapter, oldest first: the new number of each part that the chapter had before."""


def parse_version(text: str) -> Version | None:
    """Return the first two numbers of a version such as 0.9 or 0.9.1, or None if it is none."""
    match = re.fullmatch(r"(\d{1,3})\.(\d{1,3})(\.\d+)?", text)
    return (int(match[1]), int(match[2])) if match else None


def current_part(chapter: str, part: int, version: Version) -> int | None:
    """Return today's number of a part of that version, or None if it is known to have had none."""
    for release, chapters in _RENUMBERED.items():
        if release > version and chapter in chapters:
            if part not in chapters[chapter]:
                return None
            part = chapters[chapter][part]
    return part
