"""The tags that cannot exist upstream, so that a wrong tag fails without a network too.

A stand-in serves every plausible tag. The limits are exact for finished release series and leave
years of room for those that go on.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

_LAST_MINOR: Mapping[str, Mapping[int, int]] = {
    "alpine": {2: 7, 3: 40},
    "busybox": {1: 45},
    "httpd": {2: 6},
    "nginx": {1: 45},
    "perl": {5: 60},
    "postgres": {8: 4, 9: 6, **dict.fromkeys(range(10, 26), 30)},
    "python": {2: 7, 3: 22},
    "redis": {2: 8, 3: 2, 4: 0, 5: 0, 6: 2, 7: 4, **dict.fromkeys(range(8, 13), 20)},
}
"""The highest minor version of each major version."""
_NAMED = re.compile(
    r"latest|(un)?stable|mainline|edge|rc|slim|threaded|devel|perl|otel|musl|glibc|uclibc|32bit"
    r"|alpine[\d.]*|20\d{6}|wheezy|jessie|stretch|buster|bullseye|bookworm|trixie|forky|duke"
)
"""The first word of a tag that is not a version."""
_VERSION = re.compile(
    r"(\d{1,3})(?:\.(\d{1,3})(?:\.(\d{1,2})(?:(?:a|b|rc)\d+)?)?)?(?:(?:beta|rc)\d+)?"
)


def is_plausible_tag(image: str, tag: str) -> bool:
    """Return whether an official image may have this tag; true if nothing is known of its tags."""
    first_word = tag.partition("-")[0]
    if image not in _LAST_MINOR or _NAMED.fullmatch(first_word):
        return True
    version = _VERSION.fullmatch(first_word)
    return version is not None and int(version[2] or 0) <= _LAST_MINOR[image].get(
        int(version[1]), -1
    )
