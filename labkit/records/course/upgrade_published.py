"""The release that published a course, which published.json names. The oldest have no such file.

A published course is compared with that list, and so is never rewritten.
"""

from __future__ import annotations

import json

from labkit.base.errors import CommandError
from labkit.records.course.course_directory import SOURCE, course_files
from labkit.records.course.published_list import LIST_FILE, minor_version


def is_published_before(version: str) -> bool:
    """Return whether a release before `version` published the current course.

    Its text and its checks are frozen, and read our commands' output as that release printed it.
    """
    try:
        course = course_files()
    except CommandError:  # the grader's sandbox has no course, which would show the solutions
        return False
    if course.name != SOURCE:
        return False
    try:
        publisher = json.loads((course / LIST_FILE).read_bytes())["labkit"]
        return minor_version(publisher) < minor_version(version)
    except FileNotFoundError:
        return True
    except (OSError, ValueError, KeyError, TypeError):
        return False  # opening the course reports the damage
