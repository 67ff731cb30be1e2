"""The milestones and their requirements. The templates in pages/ state them for the learner."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from labkit.lessons.checks.exercise import Limits
from labkit.load.application import POLL_REQUIREMENTS, Application
from labkit.practice.project import chart_checks as chart
from labkit.practice.project import image_checks as image
from labkit.practice.project import kubernetes_checks as kube
from labkit.practice.project import poll, release
from labkit.practice.project import rollout_checks as rollout
from labkit.practice.project import route_checks as route
from labkit.practice.project import service_checks as service
from labkit.practice.project import survival_checks as survival
from labkit.practice.project.compose import ComposeTrial, StackTrial, image_trial
from labkit.practice.project.kubernetes import ChartTrial, KubeTrial
from labkit.practice.project.requirement import NotApplicable, Requirement
from labkit.practice.project.trial import Trial
from labkit.practice.project.writes import ledger_of

LIMITS = Limits(
    cell_s=900, total_s=1000, memory_bytes=3 << 30, disk_bytes=2 << 30, output_bytes=4 << 20
)
"""The limits of the disposable lab, for the learner's check and for the grader."""


@dataclass(frozen=True)
class Milestone:
    """A step of the project, which applies one chapter."""

    number: int
    chapter: str
    title: str
    trial: Callable[[Path, Application], Trial]
    preconditions: tuple[Requirement, ...]
    """What must hold too, but earns no points: an earlier milestone has asked for it."""
    goals: tuple[Requirement, ...]
    added_after: Mapping[str, str] = field(default_factory=dict, compare=False)
    """The last release in which this milestone lacked a requirement, by its name."""
    premise: Callable[[Trial], object] = bool
    """Raises NotApplicable if the milestone is not for an application of this design."""

    def requirements(self, application: Application) -> list[Requirement]:
        """Return what is checked for an application, in order."""
        return adapted(dict.fromkeys((*self.preconditions, *self.goals)), application)

    def goals_of(self, application: Application) -> list[Requirement]:
        """Return what earns points for an application, in order."""
        return adapted(self.goals, application)

    def release_without(self, requirement: Requirement) -> str:
        """Return the last release that lacked a requirement here, or ""."""
        return self.added_after.get(requirement.name, requirement.added_after)

    @property
    def tool_images(self) -> list[str]:
        """The images that the check itself needs."""
        if release.uses_registry in self.goals:
            return ["busybox", release.REGISTRY_IMAGE]
        return (
            ["busybox", route.GATEWAY_IMAGE] if route.routes_requests in self.goals else ["busybox"]
        )


def adapted(requirements: Iterable[Requirement], application: Application) -> list[Requirement]:
    """Return the requirements that are for an application, in the form that it must meet."""
    if application.requirements == POLL_REQUIREMENTS:
        return [poll.VARIANTS.get(item, item) for item in requirements]
    return [item for item in requirements if item not in poll.ADDITIONS]


def _has_data_directory(trial: Trial) -> None:
    if not trial.app.data_directory:
        ledger_of(trial)
        where = "keeps its data in {store}, and none in its own container. Milestone 4 checks that"
        raise NotApplicable(trial.say("{service} " + where))


def _is_not_kustomized(trial: Trial) -> None:
    assert isinstance(trial, ChartTrial)
    is_kustomized = trial.is_kustomization(trial.app.manifests[0]) and not trial.has_chart
    if is_kustomized and not trial.app.requirements:  # those prescribe a chart's values
        raise NotApplicable("the project is packaged with Kustomize, and needs no chart")


_WORKS = (service.reads_back, service.all_run)
_IMAGE = (image.builds, image.serves)
_COMPOSE = (image.builds, service.has_compose_file, service.publishes, *_WORKS)
_STACK = (image.builds, service.has_stack_file, service.publishes, *_WORKS)
_MANIFESTS = (image.builds, kube.has_manifests, kube.service_answers, *_WORKS)
_CHART = (image.builds, chart.has_chart, kube.service_answers, *_WORKS)
_SHIPPED = (image.builds, survival.is_described, survival.starts, *_WORKS)

_GOOD_IMAGE = (image.is_not_root, image.stops, image.caches_dependencies, image.has_no_secret)
_VOLUME = (image.writes_to_volume, image.volume_keeps_data)
_STORE = (service.is_store_private, service.keeps_data, service.has_no_bound_data)
_HEALTH = (
    *(service.waits_for_store, service.tests_store, service.restarts),
    service.tests_service,
)
_UPDATE = (service.is_replicated, service.updates_stack, service.keeps_data)
_ROLLOUT = (rollout.survives_deletion, rollout.rolls_out, rollout.holds_back_silent_release)
_ROUTE = (route.routes_requests, route.routes_one_host)
_CONFINEMENT = (
    *(image.is_not_root, kube.is_read_only, kube.is_unprivileged, kube.has_no_token),
    *(kube.is_store_isolated, service.keeps_data),
)
_VALUES = (chart.can_set_replicas, poll.has_greeting_value, chart.can_set_image)
_PIPELINE = (
    *(release.releases_commit, service.all_run, release.releases_revert),
    *(release.uses_registry, release.holds_back_broken_commit),
)

MILESTONES = (
    Milestone(1, "00", "Your first image", image_trial, (), (*_IMAGE, poll.has_own_greeting)),
    Milestone(2, "05", "A good Dockerfile", image_trial, _IMAGE, _GOOD_IMAGE),
    Milestone(
        3,
        "07",
        "Data that survives",
        Trial,
        (*_IMAGE, image.is_not_root),
        _VOLUME,
        premise=_has_data_directory,
    ),
    Milestone(
        4,
        "09",
        "Compose",
        ComposeTrial,
        _COMPOSE,
        (*_COMPOSE[1:], *_STORE),
        added_after={service.has_no_bound_data.name: "0.9.0"},
    ),
    Milestone(
        5,
        "10",
        "Health",
        ComposeTrial,
        _COMPOSE,
        _HEALTH,
        added_after={service.tests_store.name: "0.9.0"},
    ),
    Milestone(6, "14", "A stack", StackTrial, _STACK, (*_STACK[1:], *_UPDATE)),
    Milestone(
        7, "16", "Manifests", KubeTrial, _MANIFESTS, (*_MANIFESTS[1:], service.is_replicated)
    ),
    Milestone(
        8,
        "16",
        "A rollout without failed requests",
        KubeTrial,
        _MANIFESTS,
        _ROLLOUT,
        premise=service.require_shared_data,
    ),
    Milestone(9, "17", "A route", KubeTrial, _MANIFESTS, _ROUTE),
    Milestone(10, "18", "A claim", KubeTrial, _MANIFESTS, (service.keeps_data,), premise=ledger_of),
    Milestone(
        11,
        "21",
        "Least privilege",
        KubeTrial,
        _MANIFESTS,
        _CONFINEMENT,
        added_after={service.keeps_data.name: "0.9.0"},
    ),
    Milestone(
        12, "23", "A chart", ChartTrial, _CHART, (*_CHART[1:], *_VALUES), premise=_is_not_kustomized
    ),
    Milestone(
        13,
        "26",
        "Shipping with Git",
        release.ReleaseTrial,
        (image.builds,),
        _PIPELINE,
        added_after={release.uses_registry.name: "0.10.0"},
    ),
    Milestone(
        14,
        "26",
        "What it survives",
        survival.shipped_trial,
        _SHIPPED,
        (survival.survives, survival.outlasts_outage),
    ),
)
