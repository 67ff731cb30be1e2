"""The conditions under which a release runs each lesson.

Every lesson runs once behind the mock Docker Hub and once on stand-ins, and some a third time, so
that every pair of conditions meets in a chapter and in an exercise.
`python -m tests.tools.settings` prints the plan.
"""

from __future__ import annotations

from pathlib import Path
from typing import Literal, NamedTuple

from tests.support.seed import SEED

ROOT = Path(__file__).resolve().parents[2]
VARIABLE = "LABKIT_TEST_SETTING"
LESSONS = [
    *sorted(f"notebooks/{path.stem}" for path in ROOT.glob("notebooks/*.ipynb")),
    *sorted(f"exercises/{path.parent.name}" for path in ROOT.glob("exercises/*/checks.py")),
]


class Setting(NamedTuple):
    user: Literal["root", "user"]
    kernel: Literal["machine", "own"]
    """A lab uses its own kernel in an ordinary container, where a user also has only one ID."""
    network: Literal["direct", "proxy"]
    """Both have a search domain. The proxy comes with the rest of plugins/used_home.py."""
    images: Literal["hub", "stand-ins"]
    client: Literal["labkit", "real"]
    """Whether the real docker and kubectl are installed. The magics always use labkit's."""
    typing: Literal["cells", "terminal"]


WITH_MISTAKES = "lessons"
"""The setting of the tests with the mark `online`. The others give only the model answers."""
SETTINGS = {
    WITH_MISTAKES: Setting("root", "machine", "proxy", "hub", "real", "cells"),
    "laptop": Setting("user", "machine", "direct", "hub", "real", "terminal"),
    "firewall": Setting("user", "machine", "proxy", "stand-ins", "labkit", "cells"),
    "server": Setting("root", "machine", "direct", "stand-ins", "labkit", "terminal"),
    "campus": Setting("user", "machine", "proxy", "hub", "labkit", "cells"),
    "container-user": Setting("user", "own", "proxy", "hub", "labkit", "terminal"),
    "container-root": Setting("root", "own", "direct", "stand-ins", "real", "cells"),
}
# A lesson takes about five times as long in the lab's own kernel, so that runs a sample of the
# subjects: building, Compose, Swarm, Kubernetes, and a runtime that makes its own namespaces.
AS_CONTAINER_USER = ("notebooks/05", "notebooks/13", "exercises/09", "exercises/15")
AS_CONTAINER_ROOT = ("notebooks/03", "exercises/build-runtime")
THIRD_RUNS = ("laptop", None, None, None, None, "campus", None, None, None)
"""Every lesson has run behind the mock Docker Hub already, so a user tries only some there."""


def settings_of(lesson: str) -> list[str]:
    """Return a lesson's settings. Outside the container, they alternate with the seed."""
    turn = LESSONS.index(lesson) + SEED
    on_stand_ins = "firewall" if turn % 2 else "server"
    if lesson.startswith(AS_CONTAINER_ROOT):
        on_stand_ins = "container-root"
    third = THIRD_RUNS[turn % len(THIRD_RUNS)]
    if lesson.startswith(AS_CONTAINER_USER):
        third = "container-user"
    return [WITH_MISTAKES, on_stand_ins, *filter(None, [third])]


def lessons_in(setting: str) -> list[str]:
    return [lesson for lesson in LESSONS if setting in settings_of(lesson)]


if __name__ == "__main__":
    for name, conditions in SETTINGS.items():
        print(f"{name}: {', '.join(conditions)}", *lessons_in(name), sep="\n  ")
