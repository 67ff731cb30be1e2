"""The weeks into which `labkit course new` divides a route."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import accumulate, pairwise
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.lessons.outline.index import exercise_minutes, lesson_of
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.outline.project import MilestoneStep
from labkit.records.course.course_config import Course


@dataclass(frozen=True, slots=True)
class Week:
    """The numbers of a week's chapters and exercises, and what students can do afterwards."""

    chapters: tuple[str, ...]
    exercises: tuple[str, ...]
    outcome: str = ""

    def notebooks(self, course: Course) -> list[Path]:
        """Return those of the week's chapters that the course has."""
        return [course.chapters[number] for number in self.chapters if number in course.chapters]

    def exercise_folders(self, course: Course) -> list[Path]:
        """Return those of the week's exercises that the course has."""
        names = [path.stem for number, path in course.chapters.items() if number in self.exercises]
        return [course.exercises[name] for name in names if name in course.exercises]

    def milestones(self, navigation: Navigation) -> list[MilestoneStep]:
        """Return the milestones that follow the week's chapters on a route."""
        return [step for step in navigation.milestones if step.chapter in self.chapters]


# Where a week's chapters are too long for all their exercises, the last ones come a week later.
TERM_PLAN = (
    Week(("00", "01", "02"), ("01", "02"), "run containers, and explain namespaces and cgroups"),
    Week(("03", "04"), ("03", "04"), "confine a container, and explain its layers"),
    Week(("05", "06"), ("05", "06"), "build and publish images"),
    Week(("07", "08"), ("07", "08"), "keep data in volumes, and connect containers"),
    Week(("09", "10"), ("09",), "compose and monitor an application"),
    Week(("25",), ("10", "25"), "containerize an existing application"),
    Week(("11", "12"), ("11", "12"), "explain Raft, and operate a swarm"),
    Week(("13", "14", "90"), ("13", "14"), "update a service without downtime"),
    Week(("15", "16"), ("15",), "deploy on Kubernetes"),
    Week(("17", "18"), ("16", "17"), "expose and configure an application"),
    Week(("19", "20"), ("18", "19"), "troubleshoot it, and meet a service level"),
    Week(("21", "22", "23"), ("20", "21"), "control access, scale and package"),
    Week(("26",), ("22", "23"), "ship a change, with a database"),
    Week(("24", "27"), ("24", "26", "27"), "explain the control plane, and repair a cluster"),
)
SHORT_TERM_PLAN = (
    Week(("00", "02", "05"), ("02", "05"), "run containers, and build images"),
    Week(("07", "08"), ("07", "08"), "keep data in volumes, and connect containers"),
    Week(("09", "10"), ("09", "10"), "compose and monitor an application"),
    Week(("15", "16"), ("15",), "deploy on Kubernetes"),
    Week(("17",), ("16", "17"), "expose an application"),
    Week(("18", "19"), ("18", "19"), "configure and troubleshoot it"),
    Week(("20",), ("20",), "meet a service level"),
    Week(("21", "23"), ("21", "23"), "control access, and package an application"),
    Week(("25", "26"), (), "containerize an existing application, and ship a change"),
    Week(("27",), ("25", "26", "27"), "repair a cluster unaided"),
)
_PLANS = {"full": TERM_PLAN, "short": SHORT_TERM_PLAN}
_MINUTES_IN_A_WEEK = 240


def plan_term(navigation: Navigation, count: int | None = None) -> list[Week]:
    """Return a route in `count` weeks, or else in those of its plan. Raises InvalidParameter.

    A route without a plan gets weeks of about four hours.
    """
    route, numbers = navigation.route, navigation.numbers
    plan = _PLANS.get(route.name, ())
    planned = [number for week in plan for number in week.chapters]
    added = tuple(number for number in numbers if number not in planned)
    if plan and count in (None, len(plan)):
        # In a clone of labkit, an instructor's own chapters are in no plan.
        return [*plan, Week(added, added)] if added else list(plan)
    order = [*planned, *added]
    if count is not None and not 1 <= count <= len(order):
        raise InvalidParameter(
            f"cannot divide the route {route.name} into {count} weeks",
            hint=f"it has {len(order)} chapters, so give a number from 1 to {len(order)}",
        )

    def week(chapters: list[str]) -> Week:
        return Week(tuple(chapters), tuple(chapters) if route.has_exercises else ())

    minutes = [week_minutes(navigation, week([number])) for number in order]
    count = count or min(len(order), max(1, round(sum(minutes) / _MINUTES_IN_A_WEEK)))
    return [week(order[start:end]) for start, end in pairwise(_even_cuts(minutes, count))]


def _even_cuts(minutes: list[int], count: int) -> list[int]:
    """Return the bounds of `count` runs of `minutes` whose sums have the least sum of squares.

    `[3, 1, 1, 1]` in two runs gives `[0, 1, 4]`.
    """
    elapsed = [0, *accumulate(minutes)]
    best = {0: (0, [0])}  # by the end of the last run: the cost so far, and the bounds
    for _ in range(count):
        previous, best = best, {}
        for start, (cost, cuts) in previous.items():
            for end in range(start + 1, len(elapsed)):
                candidate = (cost + (elapsed[end] - elapsed[start]) ** 2, [*cuts, end])
                best[end] = min(candidate, best.get(end, candidate))
    return best[len(minutes)][1]


def week_minutes(navigation: Navigation, week: Week) -> int:
    """Return the estimated time for a week's required parts, milestones and exercises."""
    minutes = sum(map(exercise_minutes, week.exercise_folders(navigation.course)))
    minutes += sum(step.minutes for step in week.milestones(navigation))
    for number, chapter in navigation.chapters.items():
        if number in week.chapters:
            minutes += sum(part.minutes for part in navigation.required_parts(lesson_of(chapter)))
    return minutes
