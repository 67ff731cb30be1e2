"""The features that an exercise can require of the machine that grades it."""

from __future__ import annotations

from labkit.base.kubeapi.programs import UPSTREAM_NEED, installed_programs
from labkit.grading.sandbox.interface import BaseLabFactory
from labkit.grading.sandbox.outer_index import PACKAGES_NEED
from labkit.lessons.checks.exercise import Exercise

LIMIT_NEEDS = frozenset({"memory", "pids", "cpu", "blkio", "cpuset", "freezer"})
USER_IDS_NEED = "user-ids"
# Every sandbox can run a box, so that need is always met.
KNOWN_NEEDS = LIMIT_NEEDS | {USER_IDS_NEED, PACKAGES_NEED, UPSTREAM_NEED, "box"}


def unmet_needs(exercise: Exercise, factory: BaseLabFactory) -> tuple[str, ...]:
    """Return the exercise's needs that this host cannot meet."""
    limits = [need for need in exercise.needs if need in LIMIT_NEEDS]
    unmet = [need for need in limits if need not in factory.controllers]
    if UPSTREAM_NEED in exercise.needs and not installed_programs():
        unmet.append(UPSTREAM_NEED)
    if USER_IDS_NEED in exercise.needs and not factory.has_user_ids:
        unmet.append(USER_IDS_NEED)
    return tuple(unmet)
