"""Upgrading a course.toml, whose version is its key `part_numbers`.

A route in course.toml names a part by its position, which a new part in front of it changes. That
key records which release's positions the file means.
"""

from __future__ import annotations

import re
from typing import Any

from labkit.base.version import __version__

Version = tuple[int, int]
THIS_VERSION = ".".join(__version__.split(".")[:2])
UPGRADE_NOTICE = "this course needs a newer labkit than 0.4.0; upgrade labkit"
"""A key of a published course.toml. 0.4.0 compares no versions, and would replace a student's
course with one that it cannot read. An unknown key stops it before that, and is printed."""
_UNSTATED_VERSION = "0.8"
"""The last release whose courses had no key `part_numbers`."""
_RENUMBERED: dict[Version, dict[str, dict[int, list[int]]]] = {
    (0, 9): {"08": {1: [1], 2: [3], 3: [4]}, "15": {1: [1], 2: [2], 3: [4]}},
    (0, 10): {"20": {1: [1], 2: [2], 3: [3, 4, 5], 4: [6], 5: [7]}},
}
"""By release and chapter, oldest first: the parts that each earlier part has become."""


def upgrade_settings(stored: dict[str, Any]) -> dict[str, Any]:
    """Return the keys of a course.toml with its version. `current_parts` translates its routes."""
    settings = {key: value for key, value in stored.items() if key != UPGRADE_NOTICE}
    if settings.get("part_numbers", "") == "":
        settings["part_numbers"] = _UNSTATED_VERSION
    return settings


def parse_version(text: str) -> Version | None:
    """Return the first two numbers of a version such as 0.9 or 0.9.1, or None if it is none."""
    match = re.fullmatch(r"(\d{1,3})\.(\d{1,3})(\.\d+)?", text)
    return (int(match[1]), int(match[2])) if match else None


def current_parts(chapter: str, part: int, version: Version) -> list[int]:
    """Return today's numbers of a part of that version: several if it was split, or none."""
    parts = [part]
    for release, chapters in _RENUMBERED.items():
        if release > version and chapter in chapters:
            parts = [new for old in parts for new in chapters[chapter].get(old, ())]
    return parts
