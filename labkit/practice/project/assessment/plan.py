"""Which requirements apply to a project, and the deployments and labs that they share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import LabkitError
from labkit.load.application import Application
from labkit.practice.project import chart_checks as chart
from labkit.practice.project import image_checks as image
from labkit.practice.project import kubernetes_checks as kube
from labkit.practice.project import poll
from labkit.practice.project import rollout_checks as rollout
from labkit.practice.project import route_checks as route
from labkit.practice.project import service_checks as service
from labkit.practice.project import survival_checks as survival
from labkit.practice.project.assessment.results import Outcome, Result
from labkit.practice.project.assessment.traits import TRAITS
from labkit.practice.project.assessment.version_checks import replaces_earlier_version
from labkit.practice.project.compose import ComposeTrial, StackTrial
from labkit.practice.project.kubernetes import ChartTrial, KubeTrial
from labkit.practice.project.manifests import of_kind
from labkit.practice.project.milestones import MILESTONES, Milestone, adapted
from labkit.practice.project.release import HOOK
from labkit.practice.project.requirement import Requirement
from labkit.practice.project.trial import Trial


class Area(NamedTuple):
    """A heading of the report, and the milestones that have its requirements."""

    title: str
    milestones: tuple[int, ...]


IMAGE = Area("Image", (2, 1, 3))
COMPOSE = Area("Compose", (4, 5))
SWARM = Area("Swarm", (6,))
KUBERNETES = Area("Kubernetes", (7, 8, 9, 10, 12))
PRIVILEGES = Area("Privileges", (11,))
SURVIVAL = Area("Survival", (14,))
RELEASE = Area("Release", (13,))
AREAS = (IMAGE, COMPOSE, SWARM, KUBERNETES, PRIVILEGES, SURVIVAL, RELEASE)


class Step(NamedTuple):
    """A requirement of the milestones, in an area."""

    area: Area
    general: Requirement

    @property
    def key(self) -> tuple[str, str]:
        return self.area.title, self.general.name

    @property
    def milestone(self) -> Milestone:
        """The milestone that teaches it."""
        milestones = [MILESTONES[number - 1] for number in self.area.milestones]
        return next((item for item in milestones if self.general in item.goals), milestones[0])

    def requirement(self, application: Application) -> Requirement:
        """Return it in the form that an application must meet."""
        return adapted([self.general], application)[0]

    def result(self, application: Application, outcome: Outcome, reason: str = "") -> Result:
        """Return a result without evidence."""
        return Result(
            area=self.area.title,
            name=self.general.name,
            title=self.requirement(application).title_for(application),
            outcome=outcome,
            harm=TRAITS[self.general].harm,
            chapter=self.milestone.chapter,
            reason=reason,
        )


BUILD = Step(IMAGE, image.builds)


@dataclass(frozen=True)
class Deployment:
    """One run of the application. Each of its `gates` must pass before any later step runs."""

    trial: Trial
    gates: list[Step]
    steps: list[Step]
    """Those that leave the application broken come last."""

    @property
    def is_started(self) -> bool:
        """Whether its last gate starts the application."""
        return bool(self.gates) and self.gates[-1] != BUILD


@dataclass
class Plan:
    """The deployments of each lab, in their order, and the results of what none can test."""

    application: Application
    labs: list[list[Deployment]] = field(default_factory=list)
    omissions: list[Result] = field(default_factory=list)

    def steps(self, area: Area, *requirements: Requirement) -> list[Step]:
        """Return the steps for those requirements that are for the application."""
        return [Step(area, item) for item in requirements if adapted([item], self.application)]

    def omit(self, area: Area, name: str, title: str, reason: str) -> None:
        """List something that no deployment tests."""
        chapter = MILESTONES[area.milestones[0] - 1].chapter
        result = Result(
            area=area.title,
            name=name,
            title=title,
            outcome="untested",
            chapter=chapter,
            reason=reason,
        )
        self.omissions.append(result)

    def omit_steps(self, steps: list[Step], reason: str) -> None:
        self.omissions += [step.result(self.application, "untested", reason) for step in steps]


def steps_of(lab: list[Deployment]) -> list[Step]:
    """Return the steps of a lab's deployments, each once."""
    return list(dict.fromkeys(step for item in lab for step in (*item.gates, *item.steps)))


def plan_of(directory: Path, application: Application, no_release: str) -> Plan:
    """Return the plan for a project. `no_release` says why there is no earlier version, if so."""
    plan = Plan(application)
    compose = ComposeTrial(directory, application)
    has_compose = compose.runs_service
    no_cluster = _why_no_cluster(_cluster_trial(directory, application))
    has_objects = not no_cluster
    containers = list(_image_alone(plan, directory, has_compose=has_compose))
    if has_compose:
        containers.append(_compose(plan, compose, is_shipped=not has_objects))
    else:
        reason = f"the project has no Compose file with the service {application.service}"
        plan.omit(COMPOSE, "compose", "The application under Compose", reason)
    if (stack := StackTrial(directory, application)).has_file:
        containers.append(_stack(plan, stack))
    plan.labs.append(containers)
    if has_objects:
        plan.labs.append([_cluster(plan, _cluster_trial(directory, application))])
    else:
        plan.omit(KUBERNETES, "kubernetes", "The application in a cluster", no_cluster)
        reason = "they are judged only in a cluster"
        plan.omit(PRIVILEGES, "privileges", "Capabilities, tokens and network policies", reason)
    release = plan.steps(RELEASE, replaces_earlier_version)
    if not (has_objects or has_compose):
        reason = "that takes a Compose file, manifests or a chart"
        plan.omit_steps([*_disturbances(plan), *release], reason)
    elif no_release:
        plan.omit_steps(release, no_release)
    else:
        trial = _cluster_trial(directory, application) if has_objects else compose
        plan.labs.append([Deployment(trial, [], release)])
    if (directory / HOOK).exists():
        reason = "it makes deployments of its own; `labkit project check 13` pushes through it"
        plan.omit(RELEASE, "hook", f"The pipeline in {HOOK}", reason)
    return plan


def _cluster_trial(directory: Path, application: Application) -> KubeTrial:
    trial = ChartTrial(directory, application)
    return trial if trial.has_chart else KubeTrial(directory, application)


def _why_no_cluster(trial: KubeTrial) -> str:
    """Return why the application cannot be tried in a cluster, or "" if it can."""
    if not (trial.has_chart or trial.has_manifests):
        return (
            f"there are no manifests in {trial.app.manifests[0]}/ and no chart in "
            f"{trial.app.chart}/; `manifests` or `chart` in labkit.toml names another place"
        )
    with suppress(LabkitError):  # the first gate reports it
        if stores := " and ".join(trial.external_stores()):
            files = "chart has" if trial.has_chart else "manifests have"
            return (
                f"the {files} no workload with the name or the image of {stores}, and the "
                "check's cluster can reach no store outside it"
            )
    return ""


def _runs_alone(application: Application, *, has_compose: bool) -> bool:
    return application.standalone or not (has_compose or application.stores)


def _image_alone(plan: Plan, directory: Path, *, has_compose: bool) -> Iterator[Deployment]:
    """Yield what needs no other service. An image that does is started by Compose."""
    application = plan.application
    layers = plan.steps(IMAGE, image.caches_dependencies, image.has_no_secret)
    yield Deployment(Trial(directory, application), [BUILD], layers)
    running = plan.steps(IMAGE, poll.has_own_greeting, image.is_not_root, image.stops)
    if _runs_alone(application, has_compose=has_compose):
        yield Deployment(Trial(directory, application), [BUILD, Step(IMAGE, image.serves)], running)
        if application.data_directory:
            volume = plan.steps(IMAGE, image.writes_to_volume, image.volume_keeps_data)
            yield Deployment(Trial(directory, application), [BUILD], volume)
    elif not has_compose:
        stores = " and ".join(application.stores)
        plan.omit_steps(running, f"the image needs {stores}, and no Compose file starts both")


def _disturbances(plan: Plan) -> list[Step]:
    return plan.steps(SURVIVAL, survival.survives, survival.outlasts_outage, survival.outlasts_hang)


def _compose(plan: Plan, trial: ComposeTrial, *, is_shipped: bool) -> Deployment:
    gates = [Step(COMPOSE, survival.is_described), BUILD, Step(COMPOSE, service.publishes)]
    has_image = not _runs_alone(plan.application, has_compose=True)
    steps = [
        *plan.steps(COMPOSE, service.reads_back, service.all_run, service.is_store_private),
        *(plan.steps(IMAGE, image.is_not_root) if has_image else ()),
        *plan.steps(COMPOSE, service.waits_for_store, service.tests_store, service.restarts),
        *plan.steps(COMPOSE, service.keeps_data, service.has_no_bound_data),
        *(_disturbances(plan) if is_shipped else ()),
        *plan.steps(COMPOSE, service.tests_service),
        *(plan.steps(IMAGE, image.stops) if has_image else ()),
    ]
    return Deployment(trial, gates, steps)


def _stack(plan: Plan, trial: StackTrial) -> Deployment:
    gates = [Step(SWARM, service.has_stack_file), BUILD, Step(SWARM, service.publishes)]
    steps = plan.steps(SWARM, service.reads_back, service.all_run, service.is_replicated)
    steps += plan.steps(SWARM, service.updates_stack, service.keeps_data)
    return Deployment(trial, gates, steps)


def _cluster(plan: Plan, trial: KubeTrial) -> Deployment:
    files = chart.has_chart if trial.has_chart else kube.has_manifests
    gates = [Step(KUBERNETES, files), BUILD, Step(KUBERNETES, kube.service_answers)]
    steps = plan.steps(KUBERNETES, service.reads_back, service.all_run, service.is_replicated)
    steps += plan.steps(PRIVILEGES, image.is_not_root, kube.is_read_only, kube.is_unprivileged)
    steps += plan.steps(PRIVILEGES, kube.has_no_token, kube.is_store_isolated)
    if _lacks_route(trial):
        reason = "the project has no HTTPRoute and no Ingress"
        plan.omit(KUBERNETES, "route", "A route from outside the cluster", reason)
    else:
        steps += plan.steps(KUBERNETES, route.routes_requests, route.routes_one_host)
    if trial.has_chart:
        values = chart.can_set_replicas, chart.can_set_image, poll.has_greeting_value
        steps += plan.steps(KUBERNETES, *values)
    if trial.has_chart and trial.has_manifests:
        title = f"The manifests in {', '.join(plan.application.manifests)}"
        reason = "the chart was deployed instead; `labkit project check 7` deploys them"
        plan.omit(KUBERNETES, "manifests", title, reason)
    steps += plan.steps(
        KUBERNETES, rollout.survives_deletion, service.keeps_data, rollout.rolls_out
    )
    steps += [*_disturbances(plan), Step(KUBERNETES, rollout.holds_back_silent_release)]
    reason = "the check's cluster has one node; in your lab, run `labkit load --disturb node,drain`"
    plan.omit(SURVIVAL, "nodes", "The failure of a node, and a drain", reason)
    return Deployment(trial, gates, steps)


def _lacks_route(trial: KubeTrial) -> bool:
    try:
        return not of_kind(trial.stated_objects(), "HTTPRoute", "Ingress")
    except LabkitError:  # the first gate reports it
        return False
