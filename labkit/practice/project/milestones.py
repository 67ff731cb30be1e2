"""The milestones and their requirements. notebooks/project.md states them for the learner."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

from labkit.lessons.checks.checks import Check, check_of
from labkit.lessons.checks.exercise import Limits
from labkit.practice.project import image_checks as image
from labkit.practice.project import kubernetes_checks as kube
from labkit.practice.project import release
from labkit.practice.project import service_checks as service
from labkit.practice.project.compose import ComposeTrial, StackTrial
from labkit.practice.project.kubernetes import ChartTrial, KubeTrial
from labkit.practice.project.trial import Trial

LIMITS = Limits(cell_s=900, total_s=1000, memory_bytes=3 << 30, disk_bytes=2 << 30)
"""The limits of the disposable lab, for the learner's check and for the grader."""


@dataclass(frozen=True)
class Milestone:
    """A step of the project, which applies one chapter."""

    number: int
    chapter: str
    title: str
    trial: type[Trial]
    checks: tuple[Check, ...]
    added_after: Mapping[Callable[..., object], str] = field(default_factory=dict, compare=False)
    """The last release that lacked a requirement, by the requirement's function."""

    @property
    def tool_images(self) -> list[str]:
        """The images that the check itself needs."""
        if any(check.function is kube.routes for check in self.checks):
            return ["busybox", kube.GATEWAY_IMAGE]
        return ["busybox"]

    @property
    def new_checks(self) -> list[Check]:
        """The checks that the previous milestone does not meet already."""
        earlier = [m for m in MILESTONES[: self.number - 1] if m.trial is self.trial]
        known = {check.function for milestone in earlier for check in milestone.checks}
        if self.number > 1:
            known.add(image.builds)
        return [check for check in self.checks if check.function not in known]


_GATES = {
    *(image.builds, image.serves, image.votes_with_volume),
    *(service.has_compose_file, service.has_stack_file, service.publishes, service.uses_redis),
    *(kube.has_manifests, kube.has_chart, kube.service_answers, kube.routes),
    release.releases_commit,
}


def _requirements(*functions: Callable[..., object]) -> tuple[Check, ...]:
    return tuple(replace(check_of(function), is_gate=function in _GATES) for function in functions)


_IMAGE = _requirements(image.builds, image.serves)
_COMPOSE = _requirements(
    image.builds, service.has_compose_file, service.publishes, service.uses_redis
)
_STACK = _requirements(image.builds, service.has_stack_file, service.publishes, service.uses_redis)
_MANIFESTS = _requirements(
    image.builds, kube.has_manifests, kube.service_answers, service.uses_redis
)
_CHART = _requirements(image.builds, kube.has_chart, kube.service_answers, service.uses_redis)

_GOOD_IMAGE = _requirements(
    image.is_not_root, image.stops, image.caches_dependencies, image.has_no_secret
)
_VOLUME = _requirements(image.is_not_root, image.votes_with_volume, image.volume_keeps_votes)
_STORE = _requirements(
    service.is_redis_private, service.redis_keeps_votes, service.has_no_bound_data
)
_HEALTH = _requirements(
    service.waits_for_redis, service.tests_redis, service.restarts, service.notices_outage
)
_UPDATE = _requirements(service.is_replicated, service.updates_stack, service.redis_keeps_votes)
_ROLLOUT = _requirements(kube.drains, kube.rolls_out, kube.holds_back_bad_release)
_ROUTE = _requirements(kube.routes, kube.routes_one_host)
_CONFINEMENT = _requirements(
    image.is_not_root,
    kube.is_read_only,
    kube.is_unprivileged,
    kube.has_no_token,
    kube.is_redis_isolated,
    service.redis_keeps_votes,
)
_VALUES = _requirements(kube.has_replicas_value, kube.has_greeting_value, kube.has_image_value)
_PIPELINE = _requirements(
    image.builds,
    release.releases_commit,
    release.releases_revert,
    release.holds_back_broken_commit,
)

MILESTONES = (
    Milestone(1, "00", "Your first image", Trial, _IMAGE + _requirements(image.has_own_greeting)),
    Milestone(2, "05", "A good Dockerfile", Trial, _IMAGE + _GOOD_IMAGE),
    Milestone(3, "07", "Data that survives", Trial, _IMAGE + _VOLUME),
    Milestone(
        4,
        "09",
        "Compose",
        ComposeTrial,
        _COMPOSE + _STORE,
        added_after={service.has_no_bound_data: "0.9.0"},
    ),
    Milestone(
        5,
        "10",
        "Health",
        ComposeTrial,
        _COMPOSE + _HEALTH,
        added_after={service.tests_redis: "0.9.0"},
    ),
    Milestone(6, "14", "A stack", StackTrial, _STACK + _UPDATE),
    Milestone(7, "16", "Manifests", KubeTrial, _MANIFESTS + _requirements(service.is_replicated)),
    Milestone(8, "16", "A rollout without failed requests", KubeTrial, _MANIFESTS + _ROLLOUT),
    Milestone(9, "17", "A route", KubeTrial, _MANIFESTS + _ROUTE),
    Milestone(
        10, "18", "A claim", KubeTrial, _MANIFESTS + _requirements(service.redis_keeps_votes)
    ),
    Milestone(
        11,
        "21",
        "Least privilege",
        KubeTrial,
        _MANIFESTS + _CONFINEMENT,
        added_after={service.redis_keeps_votes: "0.9.0"},
    ),
    Milestone(12, "23", "A chart", ChartTrial, _CHART + _VALUES),
    Milestone(13, "26", "Shipping with Git", release.ReleaseTrial, _PIPELINE),
)
