"""Upgrading a course.toml, whose version is its key `part_numbers`.

A route in course.toml names a part by its position, which a new part in front of it changes. That
key records which release's positions the file means.
"""

from __future__ import annotations

import re
from collections.abc import Container, Mapping
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.version import __version__

THIS_VERSION = ".".join(__version__.split(".")[:2])
UPGRADE_NOTICE = "this course needs a newer labkit than 0.4.0; upgrade labkit"
"""A key of a published course.toml. 0.4.0 compares no versions, and would replace a student's
course with one that it cannot read. An unknown key stops it before that, and is printed."""
_UNSTATED_VERSION = "0.8"
"""The last release whose courses had no key `part_numbers`."""
_RENUMBERED: dict[tuple[int, int], dict[str, dict[int, list[int]]]] = {
    (0, 9): {"08": {1: [1], 2: [3], 3: [4]}, "15": {1: [1], 2: [2], 3: [4]}},
    (0, 10): {"20": {1: [1], 2: [2], 3: [3, 4, 5], 4: [6], 5: [7]}},
}
"""By release and chapter, oldest first: the parts that each earlier part has become."""
_TODAYS_NUMBERS = (
    f'to use the numbers of today, begin the file with: part_numbers = "{THIS_VERSION}"'
)
Places = dict[str, list[int]]
"""The numbers of a route's chapters, each with its listed parts."""


def upgrade_routes(
    routes: Mapping[str, Places], part_numbers: str | None, builtin: Container[str], file: Path
) -> dict[str, Places]:
    """Return routes with today's numbers for the parts of the chapters that are `builtin`.

    Raises InvalidParameter for a part that cannot be translated.
    """
    version = _parse_version(part_numbers or _UNSTATED_VERSION)
    if version is None:
        cause = "part_numbers: must be a version of labkit"
        raise InvalidParameter(f"{file}: {cause}", hint=_TODAYS_NUMBERS)
    upgraded = {}
    for name, places in routes.items():
        upgraded[name], where = dict(places), f"{file}: routes.{name}.chapters"
        for number, parts in places.items():
            if parts and number in builtin:
                upgraded[name][number] = _current_parts(number, parts, version, where)
    return upgraded


def _parse_version(text: str) -> tuple[int, int] | None:
    """Return the first two numbers of a version such as 0.9 or 0.9.1, or None if it is none."""
    match = re.fullmatch(r"(\d{1,3})\.(\d{1,3})(\.\d+)?", text)
    return (int(match[1]), int(match[2])) if match else None


def _current_parts(
    number: str, parts: list[int], version: tuple[int, int], where: str
) -> list[int]:
    """Return today's numbers of a chapter's parts. One that was split becomes several."""
    name = f"labkit {version[0]}.{version[1]}"
    if version > tuple(map(int, THIS_VERSION.split("."))):
        raise InvalidParameter(
            f"{where}: its parts have the numbers of {name}, and this is labkit {__version__}",
            hint=f"upgrade labkit; or, {_TODAYS_NUMBERS}",
        )
    current = []
    for part in parts:
        successors = [part]
        for release, chapters in _RENUMBERED.items():
            if release > version and number in chapters:
                successors = [new for old in successors for new in chapters[number].get(old, ())]
        if not successors:
            cause = f"{name} had no part {number}.{part}"
            raise InvalidParameter(f"{where}: {cause}", hint=_TODAYS_NUMBERS)
        current += successors
    return current
